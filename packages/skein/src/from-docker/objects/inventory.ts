/** The objects of an engine, in the API's own words. The journal stores them in these shapes. Reading them changes nothing. */

import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { kindRefusal } from '../../runtime/container/index.ts';
import type { Engine } from './engine.ts';

const list = <T>(item: z.ZodType<T>) =>
  z
    .array(item)
    .nullish()
    .transform((items) => items ?? []);
const map = <T>(item: z.ZodType<T>) =>
  z
    .record(z.string(), item)
    .nullish()
    .transform((items) => items ?? {});
const text = z.string().default('');
const texts = list(z.string());
const flag = z.boolean().default(false);
/** Older APIs list an image without names as `<none>:<none>`. */
const names = texts.transform((all) => all.filter((name) => !name.startsWith('<none>')));

export const imageShape = z.object({ Id: z.string(), RepoTags: names, RepoDigests: names, Size: z.number() });

export const volumeShape = z.object({
  Name: z.string(),
  Driver: z.string().default('local'),
  Scope: z.string().optional(),
  CreatedAt: z.string().optional(),
  Labels: map(z.string()),
  Options: map(z.string()),
});

export const pluginShape = z.object({
  Name: text,
  Enabled: flag,
  Config: z.object({ Interface: z.object({ Types: texts }) }),
});

export const networkShape = z.object({
  Id: z.string(),
  Name: z.string(),
  Driver: z.string(),
  Scope: z.string(),
  EnableIPv4: z.boolean().default(true),
  EnableIPv6: flag,
  Internal: flag,
  Attachable: flag,
  ConfigOnly: flag,
  ConfigFrom: z.object({ Network: text }).nullish(),
  IPAM: z.object({
    Driver: text,
    Options: map(z.string()),
    Config: list(z.object({ Subnet: text, IPRange: text, Gateway: text, AuxiliaryAddresses: map(z.string()) })),
  }),
  Options: map(z.string()),
  Labels: map(z.string()),
});

const endpointShape = z.object({
  NetworkID: text,
  IPAMConfig: z.looseObject({ IPv4Address: z.string().optional() }).nullish(),
  IPAddress: text,
  MacAddress: text,
  Aliases: texts,
  Links: texts,
  DriverOpts: map(z.string()),
  GwPriority: z.number().default(0),
});

/** Journals store a hash of the parsed settings (`fingerprint`), so the members must keep their order. */
export const containerShape = z.object({
  Id: z.string(),
  Name: z.string().transform((name) => name.replace(/^\//, '')),
  Created: z.string(),
  Image: z.string(),
  State: z.object({ Running: z.boolean(), Paused: flag, Restarting: flag }),
  Config: z.looseObject({ Image: z.string(), Hostname: text, MacAddress: text, Labels: map(z.string()) }),
  HostConfig: z.looseObject({
    NetworkMode: text,
    PidMode: text,
    IpcMode: text,
    UTSMode: text,
    AutoRemove: flag,
    PublishAllPorts: flag,
    PortBindings: map(list(z.looseObject({ HostPort: text }))),
    RestartPolicy: z.looseObject({ Name: text }),
    LogConfig: z.looseObject({ Type: text }),
    Binds: texts,
    Links: texts,
    VolumesFrom: texts,
    Tmpfs: map(z.string()),
    Mounts: list(z.looseObject({ Type: z.string(), Source: text, Target: z.string() })),
  }),
  Mounts: list(z.object({ Type: z.string(), Name: text, Source: text, Destination: z.string(), RW: z.boolean() })),
  NetworkSettings: z.object({ Networks: map(endpointShape) }),
  /** Size of its changed files in bytes. */
  SizeRw: z.number().default(0),
});

/** It contains the containers' environments, so files with it must be private. */
export const inventoryShape = z.object({
  dataRoot: z.string(),
  /** With containerd's image store, images get other IDs when they are saved. */
  usesContainerdStore: z.boolean(),
  /** The enabled ones that Skein cannot run. */
  plugins: z.array(z.string()),
  volumePlugins: texts,
  images: z.array(imageShape),
  volumes: z.array(volumeShape),
  /** Those of this host only, with `bridge` and `docker_gwbridge`. */
  networks: z.array(networkShape),
  /** Standalone ones only. */
  containers: z.array(containerShape.extend({ hasChangedFiles: flag })),
  /** Size of all images in bytes. Shared layers count once. */
  layerBytes: z.number(),
});

export type Inventory = z.infer<typeof inventoryShape>;
export type Image = z.infer<typeof imageShape>;
export type Volume = z.infer<typeof volumeShape>;
export type Network = z.infer<typeof networkShape>;
export type Container = z.infer<typeof containerShape>;

export const taskLabel = 'com.docker.swarm.task.id';
/** Label of the containers that keep the anonymous volumes of a `--rm` container while it stops. */
export const holderLabel = skeinLabels.holder.key;

export const infoShape = z.object({
  Name: z.string(),
  ServerVersion: z.string(),
  DockerRootDir: z.string(),
  DriverStatus: list(texts),
  SecurityOptions: texts,
  Swarm: z.object({ LocalNodeState: z.string(), ControlAvailable: flag, NodeID: text, NodeAddr: text, Error: text }),
});

/** Docker 29 leaves out a size of 0. */
const usageShape = z.object({ LayersSize: z.number().default(0) });

/** @param options.sizes false leaves the sizes at 0, because measuring them can take minutes. */
export async function readInventory(engine: Engine, { sizes = true } = {}): Promise<Inventory> {
  const info = await engine.get('/info', infoShape);
  const isDockerd = engine.name === 'dockerd';
  const plugins = await engine.get('/plugins', list(pluginShape));
  const { own = [], other = [] } = Object.groupBy(plugins, ({ Config }) =>
    kindRefusal(Config.Interface.Types) ? 'other' : 'own',
  );
  const containers = await readContainers(engine, sizes);
  const usage = sizes ? await engine.get('/system/df', usageShape, { query: { type: 'image' } }) : null;
  return {
    dataRoot: info.DockerRootDir,
    usesContainerdStore: isDockerd && info.DriverStatus.some(([, type]) => type === 'io.containerd.snapshotter.v1'),
    plugins: other.filter(({ Enabled }) => Enabled).map(({ Name }) => Name),
    volumePlugins: own.map(({ Name }) => Name),
    images: await readImages(engine, containers),
    volumes: await readVolumes(engine),
    networks: await readNetworks(engine),
    containers,
    layerBytes: usage?.LayersSize ?? 0,
  };
}

/** @throws SkeinError Unavailable if the list is incomplete, because a driver does not answer. */
export async function readVolumes(engine: Engine): Promise<Volume[]> {
  const { Volumes, Warnings } = await engine.get('/volumes', z.object({ Volumes: list(volumeShape), Warnings: texts }));
  if (Warnings.length === 0) return Volumes;
  throw new SkeinError('Unavailable', `${engine.name} cannot list all volumes: ${Warnings.join('; ')}`);
}

export async function readNetworks(engine: Engine): Promise<Network[]> {
  const networks = await engine.get('/networks', list(networkShape));
  return networks.filter(({ Scope, Name }) => Scope === 'local' && !['host', 'none'].includes(Name));
}

async function readImages(engine: Engine, containers: readonly Container[]): Promise<Image[]> {
  const images = await engine.get('/images/json', list(imageShape), { query: { digests: true } });
  // The list leaves out an image without a name that another image is built on.
  for (const id of new Set(containers.map(({ Image }) => Image))) {
    const hidden = images.some(({ Id }) => Id === id) ? undefined : await engine.find(`/images/${id}/json`, imageShape);
    if (hidden) images.push(hidden);
  }
  return images;
}

const summaryShape = z.object({
  Id: z.string(),
  Names: texts,
  State: z.string(),
  Labels: map(z.string()),
  Mounts: list(z.object({ Type: z.string(), Name: text, Source: text })),
});

/** @returns all containers, also stopped ones and those of tasks. */
export const listContainers = (engine: Engine, filters?: object): Promise<z.infer<typeof summaryShape>[]> =>
  engine.get('/containers/json', z.array(summaryShape), { query: { all: true, filters: JSON.stringify(filters) } });

async function readContainers(engine: Engine, size: boolean): Promise<Inventory['containers']> {
  const containers: Inventory['containers'] = [];
  for (const { Id, Labels } of await listContainers(engine)) {
    if (taskLabel in Labels || holderLabel in Labels) continue;
    const container = await engine.find(`/containers/${Id}/json`, containerShape, { query: { size } });
    if (container) containers.push({ ...container, hasChangedFiles: size && (await hasChanges(engine, container)) });
  }
  return containers.sort((a, b) => Date.parse(a.Created) - Date.parse(b.Created));
}

/** dockerd also lists the mount points that it has created as changes. */
export async function hasChanges(engine: Engine, { Id, Mounts, HostConfig }: Container): Promise<boolean> {
  const changes = await engine.find(`/containers/${Id}/changes`, list(z.object({ Path: z.string() })));
  const points = [...Mounts.map(({ Destination }) => Destination), ...Object.keys(HostConfig.Tmpfs)];
  if (HostConfig.Init) points.push('/sbin/docker-init', '/usr/sbin/docker-init');
  return (changes ?? []).some(({ Path }) => !points.some((point) => `${point}/`.startsWith(`${Path}/`)));
}

/** @returns the keys of `daemon.json` that keep the default network's addresses, also if dockerd has chosen them. */
export function bridgeSettings({ networks }: Inventory): { bip?: string } {
  const subnets = networks.find(({ Name }) => Name === 'bridge')?.IPAM.Config ?? [];
  const { Subnet = '', Gateway = '' } = subnets.find((each) => !each.Subnet.includes(':')) ?? {};
  const [address = '', prefix] = Subnet.split('/');
  if (prefix === undefined) return {};
  // After its very first start, dockerd shows no gateway. It has the first address then.
  return { bip: `${Gateway || address.replace(/\d+$/, (last) => String(Number(last) + 1))}/${prefix}` };
}
