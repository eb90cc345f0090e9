/** The roles of limited clients. docs/operations/access.md describes them. */
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import { domainOf } from '../../base/labels/index.ts';
import { egressProblem, mostAddresses } from '../../base/policy/index.ts';

export const roleName = z.string().regex(/^\w[\w.@-]{0,127}$/, { error: 'must be letters, digits and "_.@-"' });
/** These would be the host's own networks. */
const network = roleName.refine((each) => !['host', 'bridge', 'ingress'].includes(each), {
  error: 'cannot be granted',
});

const domain = z.string().refine((each) => domainOf(each) === each, { error: 'must be a domain name in lower case' });

const names = z.array(roleName).min(1).max(100);

const egress = z.string().check((context) => {
  const message = egressProblem(context.value);
  if (message !== undefined) context.issues.push({ code: 'custom', input: context.value, message });
});

export const fingerprint = z
  .string()
  .regex(/^SHA256:[A-Za-z0-9+/]{43}$/, { error: 'must be a fingerprint as "ssh-keygen -l" prints it' });

export const roleShape = z.discriminatedUnion('Role', [
  z.strictObject({ Role: z.literal('read'), Name: roleName, Logs: z.boolean().default(false) }),
  z.strictObject({
    Role: z.literal('deploy'),
    Name: roleName,
    Stacks: z.array(roleName).min(1).max(100),
    Networks: z.array(network).max(100).default([]),
    Domains: z.array(domain).min(1).max(100).exactOptional(),
    Volumes: names.exactOptional(),
    Secrets: names.exactOptional(),
    Configs: names.exactOptional(),
    Egress: egress.exactOptional(),
    Addresses: z.int().min(1).max(mostAddresses).exactOptional(),
  }),
]);

/** A limited client. `Name` is for the audit log. */
export type Role = z.output<typeof roleShape>;
export type DeployRole = Extract<Role, { Role: 'deploy' }>;

/** A forced command describes its client with a claim. If a user or 0.4.0 wrote the command, the claim has its own role. */
export const claimShape = z.object({ name: roleName, key: fingerprint.optional(), role: roleShape.optional() });
export type Claim = z.output<typeof claimShape>;

export interface Admission {
  readonly claim: Claim;
  readonly role: Role;
}

export const refusal = ({ Role, Name }: Role, what: string): SkeinError =>
  new SkeinError('PermissionDenied', `${Name} has the role ${Role}, which may not ${what}`);
