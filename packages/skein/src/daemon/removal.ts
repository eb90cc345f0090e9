/** Removes everything that Skein has made on this host, before it is uninstalled. */
import { readdirSync, rmdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '../common/index.ts';
import { type ContainerRuntime, isMountPoint, mountsBelow, unmount } from '../container/index.ts';
import type { StandaloneContainers } from '../standalone/index.ts';
import { dataNames } from '../state/index.ts';
import type { SwarmNode } from '../swarm/node/index.ts';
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
  // Tasks have used the gateway until now.
  await overlay.leaveCluster({ removeGateway: true });
  await overlay.removeGateway();
  for (const each of nodeNetworks.list()) nodeNetworks.remove(each);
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
  if (readdirSync(dataRoot).length === 0 && !(await isMountPoint(dataRoot))) rmdirSync(dataRoot);
}
