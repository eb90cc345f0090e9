/** Removes what Skein has made on this host, when it leaves the swarm or is uninstalled. */
import { readdirSync, rmdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { errorText, ignoring, type Logger, SkeinError } from '../base/index.ts';
import { dataNames, layoutOf } from '../base/state/index.ts';
import { type ContainerRuntime, isMountPoint, mountsBelow, unmount } from '../runtime/container/index.ts';
import type { StandaloneContainers } from '../runtime/standalone/index.ts';
import type { SwarmNode } from '../swarm/node/index.ts';
import { containerIdOf, taskLabel } from '../tasks/executor/index.ts';
import type { Networking } from './networking.ts';

interface Parts extends Networking {
  readonly swarm: SwarmNode;
  readonly runtime: ContainerRuntime;
  readonly standalone: StandaloneContainers;
  readonly logger: Logger;
}

/** Leaves the swarm, and removes all containers and networks. */
export async function removeObjects(parts: Parts): Promise<void> {
  const { swarm, runtime, standalone, network, nodeNetworks, overlay, logger } = parts;
  logger.info('removing all containers and networks');
  if (swarm.status().localNodeState !== 'inactive') await swarm.leave(true);
  for (const { Id } of await runtime.list()) {
    if (standalone.has(Id)) await standalone.remove(Id, { force: true, volumes: true });
    else {
      await runtime.remove(Id, { force: true, volumes: true });
      await network.down(Id);
    }
  }
  // The data that they keep elsewhere stays.
  for (const { Id } of runtime.plugins.list()) await runtime.plugins.remove(Id, { force: true });
  // Tasks have used the gateway until now.
  await overlay.leaveCluster({ removeGateway: true });
  await overlay.removeGateway();
  for (const each of nodeNetworks.list()) nodeNetworks.remove(each);
}

/** Outside a swarm, nothing else would ever stop a task's container. @throws SkeinError that names those that stay. */
export async function removeTaskContainers(
  runtime: Pick<ContainerRuntime, 'list' | 'stop' | 'remove'>,
  network: Pick<Networking['network'], 'down'>,
): Promise<void> {
  // A standalone container inherits the label from an image that was made from a task, but has another ID.
  const left = (await runtime.list()).filter(
    ({ Id, Config }) => Id === containerIdOf(Config.Labels[taskLabel.taskId] ?? ''),
  );
  const unlessDone = (error: unknown): void => {
    if (!(error instanceof SkeinError && ['NotFound', 'NotModified'].includes(error.code))) throw error;
  };
  const failures: string[] = [];
  const removals = left.map(async ({ Id, Name }) => {
    try {
      // The task keeps its grace period, however long that is.
      await runtime.stop(Id).catch(unlessDone);
      await runtime.remove(Id, { force: true }).catch(unlessDone);
      await network.down(Id);
    } catch (error) {
      failures.push(`${Name.slice(1)}: ${errorText(error)}`);
    }
  });
  await Promise.all(removals);
  if (failures.length === 0) return;
  const what =
    'this node has left the swarm, but these containers of its tasks remain: remove them with "docker rm -f"';
  throw new SkeinError('Internal', [what, ...failures].join('\n'));
}

/** Removes the daemon's files after it has stopped. */
export async function removeDirectories(paths: {
  readonly dataRoot: string;
  readonly execRoot: string;
}): Promise<void> {
  const { dataRoot, execRoot } = paths;
  for (const path of [...dataNames.map((name) => join(dataRoot, name)), execRoot]) {
    // The files of an NFS server, for example, are not ours.
    for (const place of await mountsBelow(path)) await unmount(place);
    rmSync(path, { recursive: true, force: true, maxRetries: 10 });
  }
  const { layerFiles } = layoutOf(dataRoot);
  rmSync(layerFiles, { recursive: true, force: true });
  ignoring(['ENOENT', 'ENOTEMPTY', 'ENOTDIR'], () => rmdirSync(dirname(layerFiles)));
  if (readdirSync(dataRoot).length === 0 && !(await isMountPoint(dataRoot))) rmdirSync(dataRoot);
}
