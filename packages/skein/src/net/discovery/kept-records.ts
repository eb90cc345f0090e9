/**
 * The names of a host without an agent, as its keeper publishes them. Nobody reports on these tasks, and the managers
 * may have replaced them. So they are a last resort: the keeper gives up whatever a host with a daemon offers, too.
 */
import { createHash, randomBytes } from 'node:crypto';
import { isIPv4 } from 'node:net';
import { create } from '@bufbuild/protobuf';
import { type NetworkDB, parseAddress } from '@skein/gossip';
import { type EndpointRecord, EndpointRecordSchema } from './gen/agent_pb.js';
import { decodeRecord, endpointTable, writeRecord } from './records.ts';

const keeperPrefix = 'keeper-';

/** Why a daemon that runs does the keeper's job. `docker info` shows the same word. */
export type IdleState = (typeof idleStates)[number];
const idleStates = ['locked', 'error'] as const;

/** @returns a name in gossip by which others know a keeper from a daemon. */
export const newKeeperName = (state?: IdleState): string =>
  `${keeperPrefix}${state ? `${state}-` : ''}${randomBytes(6).toString('hex')}`;
export const idleStateIn = (nodeName: string): IdleState | undefined =>
  idleStates.find((state) => nodeName.startsWith(`${keeperPrefix}${state}-`));
export const isKeeperName = (nodeName: string): boolean => nodeName.startsWith(keeperPrefix);

/** A record that the daemon has published last. */
export interface KeptRecord {
  readonly endpointId: string;
  readonly record: EndpointRecord;
}

const nameClaim = (name: string): string => `name ${name.toLowerCase()}`;

/** @returns what leads clients to a task's service. */
function serviceClaims({ serviceName, virtualIp, ingressPorts, scopedPorts }: EndpointRecord): string[] {
  const ports = [...ingressPorts, ...scopedPorts.flatMap((scoped) => scoped.ports)];
  return [
    ...(serviceName === '' ? [] : [nameClaim(serviceName)]),
    ...(isIPv4(virtualIp) ? [`address ${virtualIp}`] : []),
    ...ports.map(({ protocol, publishedPort }) => `port ${protocol} ${publishedPort}`),
  ];
}

const claimsOf = (record: EndpointRecord): string[] => [
  ...serviceClaims(record),
  ...[record.name, ...record.aliases, ...record.taskAliases].map(nameClaim),
];

/** @returns the records to publish on one network by key, given the records of hosts with a daemon. */
export function lastResort(own: readonly KeptRecord[], others: readonly EndpointRecord[]): Map<string, EndpointRecord> {
  const taken = new Set(others.filter(({ serviceDisabled }) => !serviceDisabled).flatMap(claimsOf));
  const isFree = (name: string): boolean => !taken.has(nameClaim(name));
  const records = new Map<string, EndpointRecord>();
  for (const { endpointId, record } of own) {
    const { name, endpointIp, endpointIpv6, stack } = record;
    if (!isFree(name)) continue;
    const [aliases, taskAliases] = [record.aliases.filter(isFree), record.taskAliases.filter(isFree)];
    const isReplaced = !record.serviceDisabled && serviceClaims(record).some((claim) => taken.has(claim));
    const serviceDisabled = record.serviceDisabled || isReplaced;
    // Nobody would tell the others when a new task begins to listen.
    const notReady = { warmsUp: false, isLastResort: record.warmsUp || record.isLastResort };
    records.set(endpointId, { ...record, aliases, taskAliases, serviceDisabled, ...notReady });
    if (!isReplaced) continue;
    // A disabled task keeps its connections, but has no names. The members of a database find each other by those.
    const key = createHash('sha256').update(endpointId).digest('hex');
    records.set(key, create(EndpointRecordSchema, { name, endpointIp, endpointIpv6, taskAliases, stack }));
  }
  return records;
}

/** The records of this host's dead daemon may arrive late, when other hosts have already dropped them for the keeper's. */
function otherDaemons(gossip: NetworkDB): string[] {
  const { host, port } = gossip.address;
  const others = gossip.peers().filter(({ address }) => parseAddress(address, port).host !== host);
  return others.map(({ name }) => name).filter((name) => !isKeeperName(name));
}

/**
 * Makes this node's records on a network match its containers.
 * @param yields false while the daemon only restarts. Its tasks then keep their share of the traffic.
 */
export function publishKept(gossip: NetworkDB, networkId: string, own: readonly KeptRecord[], yields: boolean): void {
  const entries = [...gossip.entries(endpointTable, networkId)];
  const rivals = new Set(yields ? otherDaemons(gossip) : []);
  const others = entries.filter(({ owner }) => rivals.has(owner)).flatMap(({ value }) => decodeRecord(value) ?? []);
  const wanted = lastResort(own, others);
  for (const [key, record] of wanted) writeRecord(gossip, networkId, key, record);
  for (const { key, owner } of entries)
    if (owner === gossip.nodeName && !wanted.has(key)) gossip.deleteEntry(endpointTable, networkId, key);
}
