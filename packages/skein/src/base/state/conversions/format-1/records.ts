/** Reads the records of format 1. The shapes name only the fields that the conversion needs; all others are kept. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { hasCode } from '@skein/netlink';
import * as z from 'zod';
import type { ConversionContext } from '../../convert.ts';
import { json, namesIn, readStored } from '../../reader.ts';

const endpoint = z.looseObject({
  network: z.looseObject({ id: z.string() }),
  address: z.string(),
  position: z.number().optional(),
});

const overlay = z.looseObject({
  /** Only in format 1, where it names the namespace. */
  sandboxId: z.hex().length(64).optional(),
  spec: z.looseObject({ endpoints: z.array(endpoint), gateway: z.boolean(), gatewayPosition: z.number().optional() }),
});

const livePlace = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('bridge'), networkId: z.string(), endpoint: z.looseObject({}) }),
  z.looseObject({ kind: z.literal('overlay'), attachmentId: z.string() }),
]);

const standalone = z.looseObject({
  /** Only in format 1, like `ports`, `position` and `live`. */
  up: z.boolean().optional(),
  ports: z.array(z.looseObject({})).optional(),
  mode: z.looseObject({ kind: z.string() }),
  networks: z.array(
    z.looseObject({ request: z.looseObject({}), position: z.number().optional(), live: livePlace.optional() }),
  ),
});

const container = z.looseObject({
  version: z.literal(1),
  id: z.string(),
  name: z.string(),
  networkNamespace: z.string(),
  anonymousVolumes: z.array(z.string()),
  config: z.looseObject({
    Labels: z.record(z.string(), z.string()),
    ExposedPorts: z.record(z.string(), z.unknown()).nullish(),
  }),
  hostConfig: z.looseObject({ CapAdd: z.array(z.string()), Runtime: z.string().optional() }),
  state: z.looseObject({ Running: z.boolean(), Pid: z.number() }),
});

const network = z.looseObject({ id: z.string(), name: z.string(), subnet: z.string() });

export type OverlayRecord = z.infer<typeof overlay>;
export type StandaloneRecord = z.infer<typeof standalone>;
export type ContainerRecord = z.infer<typeof container>;
export type Source = ReturnType<typeof readSource>;

const remedy = 'move it out of the data root to give up what it describes';

/** @returns each kind of record by ID. @throws DamagedState */
export function readNetworkRecords(dataRoot: string) {
  const read = <T>(folder: string, shape: z.ZodType<T>): Map<string, T> => {
    const ids = namesIn(join(dataRoot, folder)).flatMap((name) => /^(.+)\.json$/.exec(name)?.[1] ?? []);
    return readEach(ids, (id) => join(dataRoot, folder, `${id}.json`), shape);
  };
  return {
    overlays: read('network/sandboxes', overlay),
    standalone: read('local/containers', standalone),
    gateways: read('network/gateway', z.looseObject({ turnedForwardingOn: z.boolean().optional() })),
    bridges: read('local/networks', network.extend({ bridge: z.string() })),
    /** Of format 2. */
    laterNetworks: read('network/bridges', network),
  };
}

/** @returns all records that the conversion reads. @throws DamagedState */
export function readSource(context: ConversionContext) {
  const { dataRoot } = context;
  const ids = namesIn(join(dataRoot, 'containers')).filter((name) => /^[0-9a-f]{64}$/.test(name));
  return {
    ...context,
    ...readNetworkRecords(dataRoot),
    containers: readEach(ids, (id) => join(dataRoot, 'containers', id, 'config.json'), container),
    /** The containers whose overlay record commit 6ed207d could not read. */
    dropped: new Set(ids.filter((id) => existsSync(join(dataRoot, `network/sandboxes/${id}.json.unreadable`)))),
  };
}

function readEach<T>(ids: readonly string[], pathOf: (id: string) => string, shape: z.ZodType<T>): Map<string, T> {
  return new Map(
    ids.flatMap((id) => {
      const record = readStored(pathOf(id), json(shape), remedy);
      return record === undefined ? [] : [[id, record]];
    }),
  );
}

/** @returns whether the container runs in a network namespace that it shares with neither the host nor an owner. */
export function runsInOwnNamespace({ id, state, networkNamespace }: ContainerRecord, records: Source): boolean {
  return state.Running && networkNamespace !== '' && records.standalone.get(id)?.mode.kind !== 'container';
}

/** @returns '' for a standalone container. */
export const taskIdOf = ({ config }: ContainerRecord): string => config.Labels['com.docker.swarm.task.id'] ?? '';

/** The stored process ID may belong to another process by now. */
export function hasProcess({ id, state }: ContainerRecord): boolean {
  try {
    return readFileSync(`/proc/${state.Pid}/cgroup`, 'utf8').includes(id);
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'ESRCH')) return false;
    throw error;
  }
}
