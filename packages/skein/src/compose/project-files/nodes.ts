/** Asks the manager what the nodes have at the project's paths. */
import type { EngineClient, PathCheck } from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import type { Stack } from '../read/load.ts';
import { mapValues } from '../read/values.ts';
import type { ProjectMount } from './mounts.ts';

export type NodeView = PathCheck['Nodes'][number];

/** A role or a proxy refuses the question, or the manager lacks the route. */
const unserved = [403, 404, 405];

/** @returns undefined for a manager of an earlier release, or a dockerd. */
export async function askNodes(
  client: EngineClient,
  stack: Stack,
  mounts: readonly ProjectMount[],
): Promise<NodeView[] | undefined> {
  const Constraints = mapValues(stack.services, ({ deploy }) => deploy?.placement?.constraints ?? []);
  const ask = (Paths: string[]) =>
    client.post('/skein/volumes/paths', { body: { Paths, Constraints } }).then(
      ({ Nodes }) => Nodes,
      (error: unknown) => {
        if (error instanceof EngineError && unserved.includes(error.status)) return undefined;
        throw error;
      },
    );
  const paths = [...new Set(mounts.flatMap(({ source, former }) => [source, former?.source ?? source]))];
  const asked = paths.filter((path) => path.startsWith('/'));
  const answer = await ask(asked);
  // No node has a path of Windows. A limited role may not ask, and can only have paths that an administrator has mounted.
  const isMounted = (path: string): boolean => mounts.some(({ former }) => former?.source === path);
  const useless = paths.filter((path) => !asked.includes(path) || (!answer && !isMounted(path)));
  const missing = Object.fromEntries(useless.map((path) => [path, 'missing' as const]));
  return (answer ?? (await ask([])))?.map((node) => ({ ...node, Paths: { ...node.Paths, ...missing } }));
}

/** @returns the nodes that may run a service. While there is none, any may become one. */
export function nodesFor(key: string, nodes: readonly NodeView[]): readonly NodeView[] {
  const fitting = nodes.filter(({ Services }) => Services.includes(key));
  return fitting.length > 0 ? fitting : nodes;
}

export const namesOf = (nodes: readonly NodeView[]): string =>
  nodes
    .map(({ Name }) => Name)
    .sort()
    .join(', ');
