/** The roles of limited clients. docs/operations/access.md describes them. */
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';

const name = z.string().regex(/^\w[\w.@-]{0,127}$/, { error: 'must be letters, digits and "_.@-"' });
/** These would be the host's own networks. */
const network = name.refine((each) => !['host', 'bridge', 'ingress'].includes(each), { error: 'cannot be granted' });

export const roleShape = z.discriminatedUnion('Role', [
  z.strictObject({ Role: z.literal('read'), Name: name, Logs: z.boolean().default(false) }),
  z.strictObject({
    Role: z.literal('deploy'),
    Name: name,
    Stacks: z.array(name).min(1).max(100),
    Networks: z.array(network).max(100).default([]),
  }),
]);

/** A limited client. `Name` is for the audit log. */
export type Role = z.output<typeof roleShape>;
export type DeployRole = Extract<Role, { Role: 'deploy' }>;

export const refusal = ({ Role, Name }: Role, what: string): SkeinError =>
  new SkeinError('PermissionDenied', `${Name} has the role ${Role}, which may not ${what}`);
