/** Shared by the parts of this folder: the connection, directories, events and the logger. */

import { join } from 'node:path';
import type { EventBus, Logger, RepeatedMessages } from '../../base/index.ts';
import type { Containerd } from '../containerd/client.ts';
import type { RootMounts } from '../containerd/root-mounts.ts';
import type { ShimGroups } from '../containerd/shim-groups.ts';
import type { LogResources } from '../logs/log-file.ts';
import type { ContainerDefaults } from './defaults.ts';
import type { VolumeStore } from './mounts/volume-store.ts';
import type { KernelLimits } from './oci/supported-limits.ts';
import type { OpenDatagrams } from './remote-logs/index.ts';
import type { ContainerRecord, ContainerStore } from './state.ts';
import type { OwnedPlugins } from './types.ts';

export interface Context {
  readonly containerd: Containerd;
  readonly shims: ShimGroups;
  readonly roots: RootMounts;
  readonly store: ContainerStore;
  readonly events: EventBus;
  readonly logger: Logger;
  readonly logs: LogResources;
  readonly defaults: () => ContainerDefaults;
  /** Opens unix sockets for datagrams, for logs. */
  readonly openDatagrams: OpenDatagrams;
  /** Problems with log servers, which repeat. */
  readonly logProblems: RepeatedMessages;
  /** Pipes of processes, secrets and configs. Lost on reboot. */
  readonly runDirectory: string;
  readonly volumes: VolumeStore;
  readonly plugins: OwnedPlugins;
  /** One directory per volume. */
  readonly volumeDirectory: string;
  /** Parent of the containers' cgroups, such as `/skein`. */
  readonly cgroupParent: string;
  readonly cgroupVersion: '1' | '2';
  readonly kernel: KernelLimits;
  /** Aborted when the runtime is closed. Ends waiting and watching, never containers. */
  readonly closed: AbortSignal;
}

/** @returns the path of a container's cgroup below the hierarchies. */
export function cgroupOf(
  { cgroupParent }: Context,
  { id, hostConfig }: Pick<ContainerRecord, 'id' | 'hostConfig'>,
): string {
  return join('/', hostConfig.CgroupParent || cgroupParent, hostConfig.hasDockerCgroup ? `docker-${id}` : id);
}
