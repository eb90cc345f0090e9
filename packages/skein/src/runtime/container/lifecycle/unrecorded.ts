/** Containers that have a directory but no usable record. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Damage, DamagedState } from '../../../base/state/index.ts';
import { unlessNotFound } from '../../containerd/client.ts';
import { Status } from '../../containerd/gen/task_types_pb.js';
import type { Context } from '../context.ts';
import { discardContainer, removeRunDirectory } from './prepare.ts';
import { signalNumber } from './signals.ts';

/** Removes those that the user gave up, and empty directories. @throws DamagedState if containerd knows another one. */
export async function settleUnrecorded(context: Context): Promise<void> {
  const { store, containerd, logger } = context;
  const damages: Damage[] = [];
  for (const id of store.ids().filter((each) => store.isGivenUp(each) || !existsSync(store.pathOf(each)))) {
    const path = store.pathOf(id);
    if (store.isGivenUp(id)) {
      await remove(context, id).catch((error: unknown) =>
        logger.error({ err: error, id }, 'could not remove a container that was given up; the next start will retry'),
      );
    } else if (await unlessNotFound(containerd.containers.get({ id }))) {
      const remedy = `run "touch ${store.givenUpPath(id)}" to give up the container (its volumes stay)`;
      damages.push({ path, problem: 'is missing', remedy });
    } else if (store.isVacant(id)) await store.remove(id);
  }
  if (damages.length > 0) throw new DamagedState(damages);
}

async function remove(context: Context, containerId: string): Promise<void> {
  const { tasks } = context.containerd;
  const task = await unlessNotFound(tasks.get({ containerId }));
  if (task) {
    await unlessNotFound(tasks.kill({ containerId, signal: signalNumber('KILL'), all: true }));
    if (task.process?.status === Status.PAUSED) await tasks.resume({ containerId });
    await tasks.wait({ containerId });
    await tasks.delete({ containerId });
  }
  await discardContainer(context, containerId);
  await removeRunDirectory(join(context.runDirectory, containerId));
  await context.store.remove(containerId);
}
