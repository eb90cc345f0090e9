/** The endpoints on this host's networks, from the records in gossip. */
import { fromBinary } from '@bufbuild/protobuf';
import { normalizeAddress } from '@skein/netlink';
import type { Member } from '../../base/policy/index.ts';
import { peerTable, readSubnets } from '../../net/balancer/index.ts';
import { decodeRecord, endpointTable } from '../../net/discovery/records.ts';
import { plainAddress } from '../../net/links/index.ts';
import { PeerRecordSchema } from '../../net/overlay/gen/overlay_pb.js';
import { decodePeer } from '../../net/overlay/index.ts';
import type { Family } from '../model/trace.ts';

/** Reads the records of a network from gossip. */
export type ReadRecords = (
  table: string,
  networkId: string,
) => Iterable<{ readonly key: string; readonly value: Uint8Array; readonly owner: string }>;

/** A task or container that others can reach. */
export interface Destination {
  /** Task name, `<service>.<slot>.<task ID>`, or the name of a container. */
  readonly name: string;
  /** '' for a standalone container. */
  readonly service: string;
  readonly networkId: string;
  /** Plain addresses; '' if it has none in this family. */
  readonly addresses: Readonly<Record<Family, string>>;
  readonly virtualIps: Readonly<Record<Family, string>>;
  readonly publishedPorts: readonly { readonly published: number; readonly target: number }[];
  /** Published ports that are open on some addresses or nodes only. */
  readonly scopedPorts?: readonly number[];
  /** Its service has near or sticky balancing. */
  readonly isSteered?: boolean;
  /** It is new and does not listen yet, so its virtual IP and published ports do not lead to it. */
  readonly warmsUp?: boolean;
  /** IPv4 subnets of the mesh's clients that the task does not see. Undefined if it sees no client. */
  readonly masqueradedSubnets?: readonly string[] | undefined;
  /** Name in gossip of the node that wrote the record. */
  readonly owner: string;
}

/** An endpoint, as its peer record describes it. */
export interface PeerFact {
  readonly addresses: readonly string[];
  readonly mac: string;
  readonly vtep: string;
  readonly owner: string;
}

/** @returns the endpoints that take traffic. */
export function destinationsOn(records: ReadRecords, networkId: string): Destination[] {
  const all = [...records(endpointTable, networkId)].flatMap(({ value, owner }) => {
    const record = decodeRecord(value);
    return record === undefined || record.name === '' || record.serviceDisabled ? [] : { record, owner };
  });
  const served = new Set(all.flatMap(({ record }) => (record.warmsUp || record.isLastResort ? [] : record.serviceId)));
  return all.flatMap(({ record, owner }): Destination[] => {
    const { virtualIp, virtualIpv6, endpointIp, endpointIpv6 } = record;
    return [
      {
        name: record.name,
        service: record.serviceName,
        networkId,
        addresses: { ipv4: endpointIp, ipv6: normalized(endpointIpv6) },
        virtualIps: { ipv4: virtualIp === '<nil>' ? '' : virtualIp, ipv6: normalized(virtualIpv6) },
        publishedPorts: record.ingressPorts.map((port) => ({ published: port.publishedPort, target: port.targetPort })),
        scopedPorts: record.scopedPorts.flatMap(({ ports }) => ports.map(({ publishedPort }) => publishedPort)),
        isSteered: record.balancing !== undefined,
        warmsUp: record.warmsUp || (record.isLastResort && served.has(record.serviceId)),
        masqueradedSubnets: record.returnsToEntrance ? readSubnets(record.masqueradedSubnets, 'ipv4') : undefined,
        owner,
      },
    ];
  });
}

/** @returns the endpoints of a network with the VTEPs of their hosts. */
export function peersOn(records: ReadRecords, networkId: string): PeerFact[] {
  return [...records(peerTable, networkId)].flatMap(({ value, owner }): PeerFact[] => {
    try {
      const { endpointIp, endpointIpv6, endpointMac, tunnelEndpointIp } = fromBinary(PeerRecordSchema, value);
      const addresses = [plainAddress(endpointIp), normalized(plainAddress(endpointIpv6))].filter(Boolean);
      return [{ addresses, mac: endpointMac.toLowerCase(), vtep: normalized(tunnelEndpointIp), owner }];
    } catch {
      // Another node wrote it. The overlay driver logs unreadable records.
      return [];
    }
  });
}

/** @returns who the endpoints of a network are in policy rules, by IPv4 address. */
export function membersOn(records: ReadRecords, networkId: string): Map<string, Member | undefined> {
  const peers = [...records(peerTable, networkId)].flatMap(({ value }) => decodePeer(value) ?? []);
  return new Map(peers.map(({ address, member }) => [address, member]));
}

/** `web.1.k3jd…` → `web.1`. Names of containers stay. */
export const shortName = (name: string): string => /^(.+\.[^.]+)\.[0-9a-z]{25}$/.exec(name)?.[1] ?? name;

function normalized(address: string): string {
  try {
    return address === '' ? '' : normalizeAddress(address);
  } catch {
    return '';
  }
}
