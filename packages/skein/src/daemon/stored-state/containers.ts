import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { keysIn, type Loss } from '../../base/state/index.ts';
import { type ContainerRecord, ContainerStore } from '../../runtime/container/state.ts';
import { standaloneRecords } from '../../runtime/standalone/index.ts';
import { taskLabel } from '../../tasks/executor/index.ts';
import type { AuditContext } from './context.ts';

/** Checks the records of all containers. @returns the valid ones, and those of them that belong to the swarm's tasks. */
export function auditContainers({ audit, layout, execRoot, givesUp }: AuditContext): {
  containers: ContainerRecord[];
  tasks: ContainerRecord[];
} {
  const store = new ContainerStore(layout.containers);
  const standalone = keysIn(standaloneRecords(layout.standalone).directory);
  const containers = [...new Set([...store.ids(), ...standalone, ...keysIn(layout.sandboxes)])].flatMap((id) => {
    if (store.isGivenUp(id)) return [];
    const loss: Loss = {
      remedy: `give up container ${id.slice(0, 12)} (its volumes stay)`,
      accept: () => store.giveUp(id),
    };
    // The run directory is created after the record and removed before it. Without one, the runtime asks containerd.
    if (givesUp || existsSync(join(execRoot, 'containers', id))) audit.require(store.pathOf(id), loss);
    return audit.attempt(() => store.read(id), loss) ?? [];
  });
  // A standalone container inherits the label from an image that was made from a task.
  const tasks = containers.filter(({ id, config }) => config.Labels?.[taskLabel.taskId] && !standalone.includes(id));
  return { containers, tasks };
}
