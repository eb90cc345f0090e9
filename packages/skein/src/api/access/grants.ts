/** Decides by the swarm's grants which role a connection has. Pure. */
import { isDeepStrictEqual } from 'node:util';
import { create } from '@bufbuild/protobuf';
import * as z from 'zod';
import { withValues } from '../../base/policy/index.ts';
import { type Grant, GrantSchema } from '../../base/swarmkit/gen/objects_pb.js';
import type { Grants } from '../../swarm/manager/control/types.ts';
import { type Claim, type Role, roleShape } from './roles.ts';

export const verdictShape = z.union([z.object({ role: roleShape }), z.object({ refusal: z.string() })]);
export type Verdict = z.output<typeof verdictShape>;

export const grantOf = (key: string, role: Role): Grant =>
  create(GrantSchema, {
    key,
    name: role.Name,
    role: role.Role,
    ...(role.Role === 'read'
      ? { logs: role.Logs }
      : {
          stacks: role.Stacks,
          networks: role.Networks,
          domains: role.Domains ?? [],
          volumes: role.Volumes ?? [],
          secrets: role.Secrets ?? [],
          configs: role.Configs ?? [],
          egress: role.Egress ?? '',
          addresses: role.Addresses ?? 0,
        }),
  });

/** @throws ZodError for a role of a later release. */
export function roleOf({ name: Name, role: Role, logs, stacks, networks, ...terms }: Grant): Role {
  const { domains: Domains, volumes: Volumes, secrets: Secrets, configs: Configs } = terms;
  const given = withValues({ Domains, Volumes, Secrets, Configs, Egress: terms.egress, Addresses: terms.addresses });
  const ofDeploy = { Stacks: stacks, Networks: networks, ...given };
  return roleShape.parse({ Role, Name, ...(Role === 'read' ? { Logs: logs } : ofDeploy) });
}

export function judge({ grants, revokedNames, revokedKeys }: Grants, { name, key, role }: Claim): Verdict {
  const refused = (reason: string): Verdict => ({
    refusal: `${reason}: an administrator can run "skein cluster grant", with the command of the managers' release`,
  });
  const granted = grants.find((grant) => grant.key === key);
  if (granted)
    // An earlier `skein` changes only the line, and may have narrowed the role there.
    return role === undefined || isDeepStrictEqual(role, roleOf(granted))
      ? { role: roleOf(granted) }
      : refused(`this host's line for ${name} differs from the swarm's grant`);
  if (grants.some((grant) => grant.name === name)) return refused(`the name ${name} was granted to another key`);
  if (revokedNames.includes(name) || (key !== undefined && revokedKeys.includes(key)))
    return refused(`the access of ${name} was revoked`);
  return role ? { role } : refused(`the swarm has no grant for the key ${key}`);
}
