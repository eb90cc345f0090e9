/** Finds the objects of stacks in the swarm. */

import { CommandError } from '../base/command-error.ts';
import { filterQuery } from '../base/engine-client/filters.ts';
import { asList, asObject, asText, at, type JsonObject } from '../base/json.ts';
import type { Context } from '../cli/command/command.ts';

/** Label of every object in a stack (docker/cli: LabelNamespace). */
export const namespaceLabel = 'com.docker.stack.namespace';

/** @returns the name of a network, or of an object with a spec. */
export const nameOf = (item: JsonObject): string => asText(at(item, 'Spec', 'Name')) || asText(item.Name);

/** @returns the objects of a stack, or of all stacks if `stack` is undefined. */
export async function labelled(
  context: Context,
  path: string,
  stack?: string,
  filters: readonly string[] = [],
  query: Record<string, string> = {},
): Promise<JsonObject[]> {
  const label = stack === undefined ? namespaceLabel : `${namespaceLabel}=${stack}`;
  const found = await context.client.json('GET', path, {
    query: { filters: filterQuery(filters, { label: [label] }), ...query },
  });
  return asList(found).map(asObject);
}

/** @returns the names of all networks by ID. */
export async function networkNames(context: Context): Promise<ReadonlyMap<string, string>> {
  const networks = asList(await context.client.json('GET', '/networks')).map(asObject);
  return new Map(networks.map((network) => [asText(network.Id), nameOf(network)]));
}

/** @throws CommandError in docker's words for an invalid stack name. */
export function checkedName(name: string): string {
  if (name.trim() !== '' && !/['"`\s]/.test(name)) return name;
  throw new CommandError(`invalid stack name: "${name}"`);
}
