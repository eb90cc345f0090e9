/** Asks a dockerd without objects whether it accepts Skein's. */
import { Readable } from 'node:stream';
import { type Finding, refusal as obstacle } from '../findings.ts';
import { type GapKind, keyOf } from '../gaps.ts';
import { containerRequest, inOrder } from './container-request.ts';
import { findContainer } from './departure.ts';
import { type Engine, refusal } from './engine.ts';
import { readMessages } from './image-archives.ts';
import type { Container, Inventory } from './inventory.ts';
import type { Move } from './move.ts';
import { createNetwork, gatewayName, userNetworks } from './networks.ts';
import { isElsewhere, isEmpty, isOfPlugin, placesOf } from './volumes.ts';

/** It has no files, so dockerd mounts no volume to fill it. */
const emptyImage = 'empty:latest';

export interface ReturnFinding extends Finding {
  readonly key: string;
}

/** @param trial a dockerd that is thrown away afterwards; undefined if there is none. */
export async function checkReturn(
  move: Move,
  inventory: Inventory,
  trial: Engine | undefined,
): Promise<ReturnFinding[]> {
  const findings: ReturnFinding[] = [];
  const refuse = (kind: GapKind, name: string, why: string): undefined => {
    const key = keyOf(kind, name);
    findings.push({ key, ...obstacle(`${kind} ${name}: ${why}. Correct that, or add --abandon ${key}`) });
  };
  const ask = <T>(kind: GapKind, name: string, answer: Promise<T>): Promise<T | undefined> =>
    answer.catch((error: unknown) => refuse(kind, name, `dockerd refuses it: ${refusal(error)}`));
  for (const volume of inventory.volumes) {
    const { Name, Labels, Options: DriverOpts } = volume;
    const { isAtDockerd, dockerData } = placesOf(move, Name);
    if (!isElsewhere(volume) && isAtDockerd && !isEmpty(dockerData))
      refuse('volume', Name, `dockerd has other data of this name in ${dockerData}`);
    else if (trial && isElsewhere(volume) && !isOfPlugin(volume))
      await ask('volume', Name, trial.post('/volumes/create', { body: { Name, Labels, DriverOpts } }));
  }
  if (!trial) return findings;
  for (const network of userNetworks(inventory.networks).filter(({ Name }) => Name !== gatewayName))
    await ask('network', network.Name, createNetwork(trial, network));
  const stream = Readable.from([Buffer.alloc(1024)]);
  const imported = await trial.call('POST', '/images/create', { query: { fromSrc: '-', repo: emptyImage }, stream });
  await readMessages(imported.body);
  const earlier: Container[] = [];
  for (const container of inOrder(inventory.containers)) {
    const id = await ask('container', container.Name, create(trial, container, earlier));
    if (id === undefined) continue;
    earlier.push(container);
    // dockerd ignores fields that it does not know. Without this one, the container would get the whole volume.
    if (hasSubpath(container) && !hasSubpath(await findContainer(trial, id)))
      refuse('container', container.Name, 'this dockerd cannot mount a subpath');
  }
  return findings;
}

const hasSubpath = (container: Container | undefined): boolean =>
  /"Subpath":"[^"]/.test(JSON.stringify(container?.HostConfig.Mounts ?? []));

function create(trial: Engine, container: Container, earlier: readonly Container[]): Promise<string> {
  const { HostConfig } = container;
  const Mounts = HostConfig.Mounts.map((mount) => {
    if (mount.Type === 'image') return { ...mount, Source: emptyImage };
    // This dockerd has no plugins, and the options of local volumes are tried above.
    return mount.VolumeOptions ? { ...mount, VolumeOptions: { ...mount.VolumeOptions, DriverConfig: null } } : mount;
  });
  const tried = { ...container, HostConfig: { ...HostConfig, Mounts, VolumeDriver: '' } };
  const { body, endpoints } = containerRequest(tried, earlier);
  const NetworkingConfig = { EndpointsConfig: Object.fromEntries(endpoints.slice(0, 1)) };
  const query = { name: container.Name };
  return trial.create('/containers/create', { query, body: { ...body, Image: emptyImage, NetworkingConfig } });
}
