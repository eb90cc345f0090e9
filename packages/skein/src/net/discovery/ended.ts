import type { ServiceList } from './types.ts';

/** @param record has no name if it is from the rules of an earlier daemon, which are older than any list. */
export function isListedAsEnded(
  ended: ServiceList['endedTasks'],
  networkId: string,
  address: string,
  { name, taskAliases = [] }: { readonly name?: string | undefined; readonly taskAliases?: readonly string[] },
): boolean {
  const id = ended.get(`${networkId} ${address}`);
  if (id === undefined) return false;
  // A node without a session keeps its last list, and another task may have the address by now.
  return id === '' || name === undefined || name.endsWith(`.${id}`) || taskAliases.includes(id);
}
