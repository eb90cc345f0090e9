/** Finds the volume plugins that do not work. */
import type { ContainerRuntime } from '../../runtime/container/index.ts';
import type { HostFacts } from '../model/facts.ts';

const patienceMs = 3_000;
const namedVolumes = 5;

export async function pluginFaults({ volumes, plugins }: ContainerRuntime): Promise<NonNullable<HostFacts['plugins']>> {
  const states = await volumes.pluginStates(patienceMs);
  const all = states.length > 0 ? await volumes.list() : [];
  const faults = states.flatMap(({ name, fault, isMissing }) => {
    const own = all.filter(({ Driver }) => Driver === name).map(({ Name }) => Name);
    // Users may disable a plugin that no container needs.
    const isNeeded = isMissing && own.some((volume) => volumes.users(volume).length > 0);
    const why = fault ?? (isNeeded ? 'it is disabled, or not installed' : undefined);
    return why === undefined ? [] : { name, fault: why, volumes: own.slice(0, namedVolumes) };
  });
  return [...faults, ...plugins.damages.map((fault) => ({ name: 'with a damaged record', fault, volumes: [] }))];
}
