/** Opens the container runtime, and the standalone containers on it. */
import { hostname } from 'node:os';
import { join } from 'node:path';
import { UnixDatagramClient } from '@skein/netlink';
import { predefinedId } from '../api/index.ts';
import { type ContainerRuntime, openContainerRuntime } from '../runtime/container/index.ts';
import { openStandalone, type StandaloneContainers } from '../runtime/standalone/index.ts';
import { stopWithHost } from './host-shutdown.ts';
import { keepLayerFiles } from './layer-files.ts';
import type { Networking } from './networking.ts';
import { managedContainerd } from './paths.ts';
import type { DaemonProcess } from './process.ts';
import type { SwarmParts } from './swarm.ts';
import { registrySettings } from './translate.ts';

export async function openRuntime({ parts, paths, layout, live, use, events, log }: DaemonProcess) {
  const { containerd, 'cgroup-parent': cgroupParent } = live.current;
  const runtime = await openContainerRuntime({
    stateDirectory: layout.containers,
    volumeDirectory: layout.volumes,
    runDirectory: join(paths.execRoot, 'containers'),
    containerd: containerd ? { address: containerd } : { managed: managedContainerd(paths) },
    events,
    logger: log('container'),
    ...(cgroupParent ? { cgroupParent } : {}),
    defaults: () => live.defaults,
    registries: () => registrySettings(live.current),
    openDatagrams: (path) => new UnixDatagramClient(path),
  });
  parts.use(runtime);
  use?.begin();
  parts.defer(async () => use?.end((await runtime.list()).filter(({ State }) => State.Running)));
  parts.defer(() => stopWithHost(runtime, live.defaults.stopTimeout, log('daemon')));
  let layerFiles: Disposable | undefined;
  parts.defer(() => layerFiles?.[Symbol.dispose]());
  const followReport = async (): Promise<void> => {
    const ids = live.current['report-as-docker'] ? (await runtime.list()).map(({ Id }) => Id) : undefined;
    layerFiles?.[Symbol.dispose]();
    layerFiles = ids && keepLayerFiles(paths.dataRoot, ids, events, log('container'));
  };
  parts.use(await live.follow(followReport));
  return runtime;
}

export function openStandaloneContainers(
  { parts, layout, stored, events, log }: DaemonProcess,
  { runtime, network, swarm, attachments }: { runtime: ContainerRuntime } & Networking & SwarmParts,
): StandaloneContainers {
  const standalone = openStandalone({
    stateDirectory: layout.standalone,
    predefinedId: (name) => predefinedId({ host: { id: stored.engineId } }, name),
    runtime,
    network,
    attacher: {
      attach: (request) => attachments.attach(swarm, request),
      detach: (attachmentId) => swarm.detachNetwork(attachmentId),
      held: () => attachments.held(),
    },
    hostname: hostname(),
    events,
    logger: log('standalone'),
  });
  return parts.use(standalone);
}
