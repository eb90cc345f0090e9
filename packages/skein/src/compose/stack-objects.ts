/** Finds the objects of stacks in the swarm. */
import { CommandError } from '../base/command-error.ts';
import type { Annotations, EngineClient, ListRoutes, Query } from '../base/engine-api/index.ts';
import { filterQuery } from '../base/engine-client/filters.ts';
import { stackLabel } from '../base/policy/index.ts';
import { naturalOrder } from '../base/text/natural-order.ts';

type Named = Annotations & { readonly Spec?: Annotations | null };

/** @returns the name of a network, or of an object with a spec. */
export const nameOf = (item: Named): string => item.Spec?.Name || item.Name || '';
export const byName = (left: Named, right: Named): number => naturalOrder(nameOf(left), nameOf(right));
export const stackOf = (item: Named): string => item.Spec?.Labels?.[stackLabel] ?? '';

/** @returns the objects of a stack, or of all stacks if `stack` is undefined. */
export async function labelled<Path extends keyof ListRoutes>(
  client: EngineClient,
  path: Path,
  stack?: string,
  filters: readonly string[] = [],
  query: Query = {},
): Promise<ListRoutes[Path][]> {
  const label = stack === undefined ? stackLabel : `${stackLabel}=${stack}`;
  return await client.list(path, { query: { filters: filterQuery(filters, { label: [label] }), ...query } });
}

/** @returns the names of all networks by ID. */
export async function networkNames(client: EngineClient): Promise<ReadonlyMap<string, string>> {
  return new Map((await client.list('/networks')).map((network) => [network.Id ?? '', nameOf(network)]));
}

/** @throws CommandError in docker's words for an invalid stack name. */
export function checkedName(name: string): string {
  if (name.trim() !== '' && !/['"`\s]/.test(name)) return name;
  throw new CommandError(`invalid stack name: "${name}"`);
}
