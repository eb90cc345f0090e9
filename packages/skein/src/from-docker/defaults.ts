/** Skein's defaults that differ from dockerd's, each with the way to turn it off. The plan names them. */
import { skeinLabels } from '../base/labels/index.ts';
import type { Settings } from '../daemon/configuration/index.ts';
import { followsVolumesDefault, serviceName } from '../swarm/manager/index.ts';
import type { SwarmObjects } from './swarm/index.ts';
import { storeWith } from './swarm-checks.ts';

const ofHost = {
  'log-rotation': "a new container's log keeps 5 files of 20 MB. The logs that move stay whole",
  'disk-cleanup': 'an almost full disk loses its build cache, and unused images that a registry has',
} as const;

export const hostDefaults = (settings: Settings): string[] =>
  (['log-rotation', 'disk-cleanup'] as const)
    .filter((key) => settings[key])
    .map((key) => `${ofHost[key]} (key "${key}" of daemon.json)`);

export function swarmDefaults(objects: SwarmObjects): string[] {
  using store = storeWith(objects);
  const tied = store.view((tx) => tx.list('service').filter((service) => followsVolumesDefault(tx, service)));
  const names = tied.map(serviceName).sort().join(', ');
  const { volumes, wait, imageFirst } = skeinLabels;
  return [
    `a task waits for the node of its data, and no further one writes there${names && `: ${names}`} (label ${volumes.key}=follow, as for a path that all nodes share)`,
    `new connections wait up to 30 s for a task that listens (label ${wait.key}=0)`,
    `a task stops only when a node has the image of its successor (label ${imageFirst.key}=false)`,
    "nodes get a service's image from each other, and a host that shuts down first moves its tasks without data",
  ];
}
