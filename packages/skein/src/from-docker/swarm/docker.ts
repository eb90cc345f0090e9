/** dockerd's directory `swarm` (moby daemon/cluster, swarmkit node/node.go). */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { clone } from '@bufbuild/protobuf';
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import { removeDurably, writeDurablySync } from '../../base/state/index.ts';
import { ClusterSchema, NodeSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { managerRole, writeIdentity } from '../../swarm/identity/index.ts';
import { keyBytes } from '../../swarm/keys/index.ts';
import {
  addressTowards,
  certificateDirectory,
  dataPathHost,
  defaultSwarmPort,
  formatHostPort,
  listensEverywhere,
  type NodeAddresses,
  parseHostPort,
} from '../../swarm/node/index.ts';
import { tableNames } from '../../swarm/store/index.ts';
import { fipsRefusal } from './envelope.ts';
import { formatKeyFile, parseKeyFile } from './key-file.ts';
import { decodeObjects, encodeObjects } from './objects.ts';
import { type RaftContent, readingFile, readRaft, writeRaft } from './raft-files.ts';
import type { Replay } from './replay.ts';
import { nodeOf, type SwarmObjects, type SwarmState, writeWhole } from './state.ts';

const settingsFile = 'docker-state.json';
const managersFile = 'state.json';

const text = z.string().default('');
const settingsShape = z.object({
  LocalAddr: text,
  RemoteAddr: text,
  ListenAddr: text,
  AdvertiseAddr: text,
  DataPathAddr: text,
});
const managersShape = z.array(z.object({ node_id: text, addr: text })).nullable();

export interface DockerSwarmOptions {
  /** `SWMKEY-1-…`, for a locked manager. */
  readonly unlockKey?: string | undefined;
  /** `NodeAddr` of `docker info`. After a plain join, the files have no address of this node. */
  readonly nodeAddress?: string | undefined;
}

/**
 * Changes no file, and works while dockerd runs.
 * @throws SkeinError Unauthenticated for a missing or wrong unlock key, FailedPrecondition for a damaged or missing file.
 */
export async function readDockerSwarm(directory: string, options: DockerSwarmOptions = {}): Promise<SwarmState> {
  const read = <T>(name: string, parse: (content: string) => T): T =>
    readingFile(join(directory, name), () => parse(readFileSync(join(directory, name), 'utf8')));
  const settings = read(settingsFile, (content) => settingsShape.parse(JSON.parse(content)));
  const known = existsSync(join(directory, managersFile))
    ? read(managersFile, (content) => managersShape.parse(JSON.parse(content)))
    : [];
  const managers = (known ?? []).map(({ node_id, addr }) => ({ nodeId: node_id, address: addr }));
  if (managers.length === 0 && settings.RemoteAddr) managers.push({ nodeId: '', address: settings.RemoteAddr });
  const rootCa = read('certificates/swarm-root-ca.crt', String);
  const { certificate, ...node } = read('certificates/swarm-node.crt', (pem) => ({ certificate: pem, ...nodeOf(pem) }));
  const { key, dataKeys, unlockKey } = read('certificates/swarm-node.key', (pem) =>
    parseKeyFile(pem, options.unlockKey),
  );
  const state: SwarmState = {
    ...node,
    isLocked: unlockKey !== undefined,
    addresses: await addressesOf(settings, options.nodeAddress, managers[0]?.address),
    choosesAddress: settings.AdvertiseAddr === '',
    managers,
    members: [],
    version: 0n,
    unsupported: [],
    identity: { rootCa, certificate, key },
    unlockKey,
  };
  if (node.role === 'worker') return state;
  const raft = join(directory, 'raft');
  const replay = readRaft(raft, dataKeys);
  const objects = readingFile(raft, () => {
    const decoded = decodeObjects((table) => replay.objects(table));
    if (decoded.clusters.length !== 1 || !decoded.nodes.some(({ id }) => id === node.nodeId))
      throw new Error('it lacks the swarm or this node');
    return decoded;
  });
  const members = replay.members.map(({ nodeId, addr }) => ({ nodeId, address: addr }));
  return { ...state, members, objects, version: replay.index, unsupported: unsupportedBySkein(replay, objects) };
}

async function addressesOf(
  settings: z.infer<typeof settingsShape>,
  nodeAddress: string | undefined,
  manager: string | undefined,
): Promise<NodeAddresses> {
  const listen = parseHostPort(settings.ListenAddr || '0.0.0.0', defaultSwarmPort);
  const given = settings.AdvertiseAddr || nodeAddress || settings.LocalAddr;
  const own =
    given || (listensEverywhere(settings.ListenAddr) ? manager && (await addressTowards(manager)) : listen.host);
  if (!own)
    throw new SkeinError('FailedPrecondition', "dockerd's files do not name this node's address: start dockerd first");
  const advertise = parseHostPort(own, listen.port);
  return { listen, advertise, dataPath: settings.DataPathAddr || advertise.host };
}

function unsupportedBySkein(replay: Replay, { clusters }: SwarmObjects): string[] {
  const found: string[] = [];
  if (clusters.some(({ fips }) => fips)) found.push(fipsRefusal);
  if (replay.objects('volume').length > 0)
    found.push('Skein has no cluster volumes: remove those that "docker volume ls --cluster" shows');
  if (replay.objects('extension').length + replay.objects('resource').length > 0)
    found.push("Skein cannot store swarmkit's extensions and resources: remove them with the program that made them");
  return found;
}

/** @throws SkeinError FailedPrecondition if the state cannot move, or the directory has files. Nothing is written then. */
export function writeDockerSwarm(state: SwarmState, directory: string): Promise<void> {
  const { nodeId, objects, addresses, identity } = state;
  const advertise = formatHostPort(addresses.advertise);
  const own = { nodeId, address: advertise };
  const managers = objects ? [own] : state.managers;
  return writeWhole(state, directory, async (unfinished) => {
    const dataKey = objects && randomBytes(keyBytes);
    const key = formatKeyFile(identity.key, dataKey, objects && state.unlockKey);
    await writeIdentity(certificateDirectory(unfinished), { ...identity, key });
    const settings: z.infer<typeof settingsShape> = {
      LocalAddr: '',
      // dockerd takes its local address from the route to this one.
      RemoteAddr: managers[0]?.address ?? '',
      ListenAddr: formatHostPort(addresses.listen),
      AdvertiseAddr: state.choosesAddress && !objects ? '' : advertise,
      DataPathAddr: dataPathHost(addresses),
    };
    writeDurablySync(join(unfinished, settingsFile), JSON.stringify(settings));
    const known = managers.map((manager) => ({ node_id: manager.nodeId, addr: manager.address }));
    writeDurablySync(join(unfinished, managersFile), JSON.stringify(known));
    if (objects && dataKey)
      writeRaft(join(unfinished, 'raft'), { member: own, index: state.version + 1n, store: storeOf(objects) }, dataKey);
  });
}

/**
 * Makes a manager's agent wait for its own manager (swarmkit node/node.go: runAgent). With a known address, it gets its tasks
 * before dockerd counts as a member, and rejects them: "swarm is not active". dockerd writes the file again.
 */
export function holdBackAgent(directory: string): void {
  if (existsSync(join(directory, 'raft'))) removeDurably(join(directory, managersFile));
}

function storeOf(objects: SwarmObjects): RaftContent['store'] {
  const nodes = objects.nodes.map((stored) => {
    const node = clone(NodeSchema, stored);
    // dockerd asks raft for it, and would show a stored one permanently.
    delete node.managerStatus;
    return node;
  });
  const clusters = objects.clusters.map((stored) => {
    const cluster = clone(ClusterSchema, stored);
    cluster.unlockKeys = cluster.unlockKeys.filter(({ subsystem }) => subsystem === managerRole);
    return cluster;
  });
  const encoded = Map.groupBy(encodeObjects({ ...objects, nodes, clusters }), ({ table }) => table);
  return Object.fromEntries(tableNames.map((table) => [table, encoded.get(table)?.map(({ body }) => body) ?? []]));
}
