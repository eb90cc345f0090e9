/** Turns a container's `inspect` into the request that creates it in another engine. */
import { createHash } from 'node:crypto';
import { posix } from 'node:path';
import type { ContainerCreate, EndpointSettings, HostConfig } from '../../base/engine-api/index.ts';
import { type Link, parseLink } from '../../base/index.ts';
import { shortId } from './images.ts';
import type { Container } from './inventory.ts';
import { predefinedNetworks } from './networks.ts';

const joined = (mode: string): string | undefined => /^container:(.+)$/.exec(mode)?.[1];
const cleanPath = (path: string): string => posix.resolve('/', path);

const findIn = (all: readonly Container[], reference: string): Container | undefined =>
  all.find(({ Name }) => Name === reference.replace(/^\//, '')) ?? all.find(({ Id }) => Id.startsWith(reference));

function linksOf({ HostConfig, NetworkSettings }: Container): Link[] {
  return [...HostConfig.Links, ...Object.values(NetworkSettings.Networks).flatMap(({ Links }) => Links)].map(parseLink);
}

/** @returns the references to containers whose namespaces it joins. */
export const joinedBy = ({ HostConfig: host }: Container): string[] =>
  [host.NetworkMode, host.PidMode, host.IpcMode].flatMap((mode) => joined(mode) ?? []);

/** @returns the references in `joinedBy` that name none of the containers. */
export const missingOwners = (container: Container, all: readonly Container[]): string[] =>
  joinedBy(container).filter((reference) => !findIn(all, reference));

/** @returns the containers that must exist before it. */
export function dependenciesOf(container: Container, all: readonly Container[]): Container[] {
  const donors = container.HostConfig.VolumesFrom.map((donor) => donor.split(':')[0] ?? '');
  const references = [...joinedBy(container), ...donors, ...linksOf(container).map(({ target }) => target)];
  return references.flatMap((reference) => findIn(all, reference) ?? []);
}

/** @returns the containers, each after its dependencies. Of containers that link to each other, the older is first. */
export function inOrder(all: readonly Container[]): Container[] {
  const ordered: Container[] = [];
  const left = [...all];
  while (left.length > 0) {
    const ready = left.findIndex((each) => dependenciesOf(each, all).every((other) => !left.includes(other)));
    ordered.push(...left.splice(Math.max(ready, 0), 1));
  }
  return ordered;
}

export interface ContainerRequest {
  /** The body of POST /containers/create, without networks. */
  readonly body: ContainerCreate;
  /** By network. The first one is the container's network mode. */
  readonly endpoints: readonly (readonly [string, EndpointSettings])[];
}

/** @param earlier the containers that exist already, with the same names. */
export function containerRequest(container: Container, earlier: readonly Container[]): ContainerRequest {
  const { Config, HostConfig: host } = container;
  const byName = (mode: string): string => {
    const owner = findIn(earlier, joined(mode) ?? '/');
    return joined(mode) && owner ? `container:${owner.Name}` : mode;
  };
  const pairs = linksOf(container).map(({ target, alias }) => [findIn(earlier, target)?.Name, alias]);
  const Links = [...new Set(pairs.filter(([name]) => name !== undefined).map((pair) => pair.join(':')))];
  const joinsNetwork = joined(host.NetworkMode) !== undefined;
  const endpoints = joinsNetwork ? [] : endpointsOf(container, Links);
  const [first = 'none'] = endpoints[0] ?? [];
  const isDefault = first === 'bridge' && host.NetworkMode === 'default';
  const body: ContainerCreate = {
    ...Config,
    // With null, the container would get the image's entrypoint, which `--entrypoint ""` has removed.
    Entrypoint: Array.isArray(Config.Entrypoint) ? Config.Entrypoint : [],
    MacAddress: Config.MacAddress || (endpoints[0]?.[1].MacAddress ?? ''),
    // dockerd shows these, but rejects them in a request.
    ...((joinsNetwork || host.UTSMode === 'host') && { Hostname: '' }),
    ...(joinsNetwork && { Domainname: '', ExposedPorts: {} }),
    HostConfig: {
      ...host,
      ...mountsOf(container, earlier),
      NetworkMode: joinsNetwork ? byName(host.NetworkMode) : isDefault ? 'default' : first,
      PidMode: byName(host.PidMode),
      IpcMode: byName(host.IpcMode),
      Links: endpoints.some(([name]) => name === 'bridge') ? Links : [],
    },
  };
  return { body, endpoints: endpoints.filter(([name]) => !['host', 'none'].includes(name)) };
}

function endpointsOf({ Id, State, HostConfig, NetworkSettings }: Container, Links: readonly string[]) {
  const mode = HostConfig.NetworkMode === 'default' ? 'bridge' : HostConfig.NetworkMode;
  const rank = ([name, { NetworkID }]: [string, { NetworkID: string }]): number =>
    name === mode ? 0 : NetworkID.startsWith(mode) ? 1 : 2;
  const networks = Object.entries(NetworkSettings.Networks).sort((a, b) => rank(a) - rank(b));
  return networks.map(([name, { IPAMConfig, IPAddress, MacAddress, Aliases, DriverOpts, GwPriority }]) => {
    const named = { IPAMConfig, Links, Aliases: Aliases.filter((alias) => alias !== shortId(Id)) };
    // An endpoint that is up shows its MAC address also if the engine has chosen it.
    const isChosen = State.Running && IPAddress !== '';
    const settings = { MacAddress: isChosen ? '' : MacAddress, DriverOpts, GwPriority };
    return [name, predefinedNetworks.includes(name) ? settings : { ...settings, ...named }] as const;
  });
}

/** Names each volume, so that anonymous ones keep their data. */
function mountsOf({ HostConfig: host, Mounts: present }: Container, earlier: readonly Container[]): HostConfig {
  const volumeAt = (path: string) => present.find(({ Destination }) => cleanPath(Destination) === cleanPath(path));
  const Binds = host.Binds.filter((bind) => bind.includes(':'));
  const given = host.Mounts.map((mount) =>
    mount.Type === 'volume' && mount.Source === '' ? { ...mount, Source: volumeAt(mount.Target)?.Name ?? '' } : mount,
  );
  const donors = host.VolumesFrom.flatMap((text) => {
    const [reference = '', ...mode] = text.split(':');
    const donor = findIn(earlier, reference);
    return donor ? [{ donor, text: [donor.Name, ...mode].join(':') }] : [];
  });
  const donated = donors.flatMap(({ donor }) => donor.Mounts);
  const targets = [...Binds.map((bind) => bind.split(':')[1] ?? ''), ...given.map(({ Target }) => Target)];
  const covered = new Set([...targets, ...Object.keys(host.Tmpfs)].map(cleanPath));
  const others = present
    .filter(({ Type, Destination }) => ['volume', 'bind'].includes(Type) && !covered.has(cleanPath(Destination)))
    .filter((own) => !donated.some((each) => each.Destination === own.Destination && each.Source === own.Source))
    .map(({ Type, Name, Source, Destination, RW }) => ({
      Type,
      Source: Type === 'volume' ? Name : Source,
      Target: Destination,
      ReadOnly: !RW,
    }));
  return { Binds, Mounts: [...given, ...others], VolumesFrom: donors.map(({ text }) => text) };
}

/** @returns a text that changes with the name, the settings or the networks of a stopped container. */
export function fingerprint({ Name, Config, HostConfig, NetworkSettings }: Container): string {
  const networks = Object.entries(NetworkSettings.Networks).map(([name, each]) => [
    name,
    each.IPAMConfig,
    each.Aliases,
  ]);
  return createHash('sha256')
    .update(JSON.stringify([Name, Config, HostConfig, networks]))
    .digest('hex');
}
