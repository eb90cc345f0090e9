/** Gives slots the anonymous volumes of the tasks that a manager names. */
import { hasCode, type Logger } from '../../base/index.ts';
import { DamagedState } from '../../base/state/index.ts';
import type { Donor } from '../../swarm/rpc/index.ts';
import { adoptVolumes, containerIdOf } from '../executor/index.ts';
import type { VolumeRuntime } from './inventory.ts';

export async function adoptAll(runtime: VolumeRuntime, donors: readonly Donor[], logger: Logger): Promise<void> {
  const all = donors.length === 0 ? [] : await runtime.volumes.list();
  for (const donor of donors) {
    await adoptVolumes(runtime, containerIdOf(donor.task), donor, all).catch((error: unknown) => {
      // One damaged record must not hide the node's other volumes from the manager.
      if (error instanceof DamagedState)
        logger.error({ err: error, task: donor.task }, 'cannot keep an anonymous volume');
      // Somebody has removed the container.
      else if (!hasCode(error, 'NotFound')) throw error;
    });
  }
}
