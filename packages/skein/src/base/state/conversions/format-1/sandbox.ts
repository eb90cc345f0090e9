/** Format 2 describes a container's whole network in one record. Format 1 had its parts in four places. */
import type { Task } from '../../../swarmkit/gen/objects_pb.js';
import type { ContainerRecord, OverlayRecord, StandaloneRecord } from './records.ts';
import { openPortsOf, serviceOf } from './tasks.ts';

interface Parts {
  readonly container: ContainerRecord;
  readonly overlay: OverlayRecord | undefined;
  readonly standalone: StandaloneRecord | undefined;
  readonly task: Task | undefined;
}

/** @param bridges the IDs of the converted bridge networks. @returns the content of `sandbox/ID.json`. */
export function sandboxRecord({ container, overlay, standalone, task }: Parts, bridges: ReadonlySet<string>): object {
  const { config, hostConfig } = container;
  const { endpoints = [], gateway = false, gatewayPosition = endpoints.length } = overlay?.spec ?? {};
  const onOverlays = endpoints.map(({ position, ...place }, index) => ({
    id: place.network.id,
    position: position ?? index,
    place: { kind: 'overlay', ...place },
  }));
  const onBridges = (standalone?.networks ?? []).flatMap(({ live, position = 0, request }) => {
    if (live?.kind !== 'bridge' || !bridges.has(live.networkId)) return [];
    const { networkId, endpoint } = live;
    return [{ id: networkId, position, endpoint, place: { kind: 'bridge', networkId, request } }];
  });
  const all = [...onOverlays, ...onBridges];
  return {
    spec: {
      containerId: container.id,
      containerName: container.name,
      hostname: config.Hostname,
      networks: all.map(({ place }) => place),
      settings: hostConfig,
      exposedPorts: standalone ? Object.keys(config.ExposedPorts ?? {}) : [],
      filtersPackets:
        hostConfig.Privileged === true || hostConfig.CapAdd.some((name) => /^(CAP_)?(NET_ADMIN|ALL)$/i.test(name)),
      service: task && serviceOf(task),
    },
    positions: {
      ...Object.fromEntries(all.map(({ id, position }) => [id, position])),
      ...(gateway && { gateway: gatewayPosition }),
    },
    bridgeEndpoints: Object.fromEntries(onBridges.map(({ id, endpoint }) => [id, endpoint])),
    ports: task ? openPortsOf(task) : (standalone?.ports ?? []),
  };
}
