/** Decides which objects belong to the stacks of a `deploy` role. */
import type { Annotations } from '../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import { type DeployRole, refusal } from './roles.ts';

export const stackLabel = 'com.docker.stack.namespace';

type Labels = Readonly<Record<string, string>> | null | undefined;

export const isOwn = ({ Stacks }: DeployRole, labels: Labels): boolean => Stacks.includes(labels?.[stackLabel] ?? '');

/** @throws SkeinError PermissionDenied */
export function requireOwn(role: DeployRole, kind: string, annotations: Annotations | undefined): void {
  if (!isOwn(role, annotations?.labels))
    throw refusal(role, `use the ${kind} ${annotations?.name}: it has only the stacks ${role.Stacks.join(', ')}`);
}

/** `shop_eu_data` begins like a name of the stack `shop`, but belongs to `shop_eu` if that exists. */
export function isNameOf(tx: ReadTransaction, stack: string, name: string): boolean {
  const others = [...tx.list('service'), ...tx.list('network')].map(
    ({ spec }) => spec?.annotations?.labels[stackLabel] ?? '',
  );
  return (
    name.startsWith(`${stack}_`) && !others.some((other) => other.length > stack.length && name.startsWith(`${other}_`))
  );
}

/** Checks the name and the stack of a new or changed object. @returns the stack. @throws SkeinError PermissionDenied */
export function requireOwnName(
  tx: ReadTransaction,
  role: DeployRole,
  kind: string,
  name: string,
  labels: Labels,
): string {
  const stack = labels?.[stackLabel] ?? '';
  if (!isOwn(role, labels))
    throw refusal(
      role,
      `write the ${kind} ${name} outside its stacks: deploy it as one of ${role.Stacks.join(', ')}, or give it the label ${stackLabel}=${role.Stacks[0]}`,
    );
  if (!isNameOf(tx, stack, name))
    throw refusal(
      role,
      `give a ${kind} the name ${name}: it has to begin with ${stack}_, and not with the name of another stack`,
    );
  return stack;
}

/** @returns whether the role's services may have a secret or config. */
export const isUsable = (role: DeployRole, kind: 'secret' | 'config', name: string, labels: Labels): boolean =>
  isOwn(role, labels) || (role[kind === 'secret' ? 'Secrets' : 'Configs']?.includes(name) ?? false);

/** @throws SkeinError PermissionDenied */
export function requireUsable(role: DeployRole, kind: 'secret' | 'config', annotations: Annotations | undefined): void {
  const { name = '', labels } = annotations ?? {};
  if (!isUsable(role, kind, name, labels))
    throw refusal(role, `use the ${kind} ${name}, which belongs to none of its stacks: grant it with --${kind}`);
}
