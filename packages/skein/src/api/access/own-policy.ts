/** Tells a policy that a key has written from one that an administrator has set. The key cannot change the latter. */
import { createHash } from 'node:crypto';
import { isPolicyLabel, type Labels, ownPolicyLabel, withGrantedEgress } from '../../base/policy/index.ts';
import type { Network } from '../../base/swarmkit/gen/objects_pb.js';
import { labelsOf, nameOf } from '../../swarm/manager/index.ts';
import { type DeployRole, refusal } from './roles.ts';

const policyLabelsOf = (labels: Labels): [string, string][] =>
  Object.entries(withGrantedEgress(labels, undefined))
    .filter(([key]) => isPolicyLabel(key))
    .sort(([left], [right]) => (left < right ? -1 : 1));

/** @returns '' without a policy. */
function hashOf(labels: Labels): string {
  const policy = policyLabelsOf(labels);
  return policy.length === 0 ? '' : createHash('sha256').update(JSON.stringify(policy)).digest('hex').slice(0, 16);
}

const hasOthersPolicy = (labels: Labels): boolean => !['', labels[ownPolicyLabel]].includes(hashOf(labels));

const textOf = (labels: Labels): string =>
  policyLabelsOf(labels)
    .map((label) => label.join('='))
    .join(' and ');

/** The next deployment would create the object without its policy. @throws SkeinError PermissionDenied */
export function checkRemoval(role: DeployRole, object: string, labels: Labels): void {
  if (hasOthersPolicy(labels))
    throw refusal(
      role,
      `remove the ${object}, which has an administrator's policy: an administrator has to remove it, or ${textOf(labels)}`,
    );
}

/**
 * @param object such as `service shop_web`.
 * @returns the labels to store, without a grant's egress, and a warning if the wanted policy is not among them.
 * @throws SkeinError PermissionDenied
 */
export function withOwnPolicy(
  role: DeployRole,
  object: string,
  wanted: Labels,
  stored: Labels = {},
): { labels: Labels; warnings: string[] } {
  const [asked, present, written] = [hashOf(wanted), hashOf(stored), stored[ownPolicyLabel] ?? ''];
  const others = Object.entries(withGrantedEgress(wanted, undefined)).filter(
    ([key]) => !isPolicyLabel(key) && key !== ownPolicyLabel,
  );
  const labelsWith = (source: Labels, hash: string): Labels => ({
    ...Object.fromEntries([...others, ...policyLabelsOf(source)]),
    ...(hash !== '' && { [ownPolicyLabel]: hash }),
  });
  if (!hasOthersPolicy(stored)) return { labels: labelsWith(wanted, asked), warnings: [] };
  const policy = textOf(stored);
  // An unchanged file has no policy, or the one from before the administrator's change.
  if (!['', written, present].includes(asked))
    throw refusal(role, `change the policy of the ${object}: an administrator has to change or remove ${policy}`);
  const warnings = asked === present ? [] : [`${object} keeps ${policy}, which only an administrator can change`];
  return { labels: labelsWith(stored, written), warnings };
}

interface LabelChange {
  readonly Add: Labels;
  readonly Remove: readonly string[];
}

/** @returns the change of a network's labels that a key's request comes to. @throws SkeinError PermissionDenied */
export function ownChange(role: DeployRole, network: Network, { Add, Remove }: LabelChange): LabelChange {
  const stored = labelsOf(network);
  const wanted = { ...Object.fromEntries(Object.entries(stored).filter(([key]) => !Remove.includes(key))), ...Add };
  const { labels } = withOwnPolicy(role, `network ${nameOf(network)}`, wanted, stored);
  return { Add: labels, Remove: Object.keys(stored).filter((key) => !(key in labels)) };
}
