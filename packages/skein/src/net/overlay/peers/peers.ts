/**
 * The peer records of one network, and the neighbour and forwarding rows that follow from them. Pure: `vxlan/peer-rows.ts`
 * writes the rows to the kernel.
 */
import { isIP, isIPv4, isIPv6 } from 'node:net';
import { normalizeAddress } from '@skein/netlink';
import type { Member } from '../../../base/policy/index.ts';
import { plainAddress } from '../../links/index.ts';
import type { PeerRecord } from '../gen/overlay_pb.js';

/** An endpoint on another host. */
export interface Peer {
  /** Plain address of the endpoint. */
  readonly address: string;
  readonly ipv6Address?: string | undefined;
  readonly mac: string;
  /** Plain address of its host's VTEP. */
  readonly vtep: string;
  /** Its host accepts tunnel packets of more than 64 KB, whose length fields are 0. */
  readonly takesLargeSegments?: true;
  /** Load balancers have none, and hosts of dockerd publish none. */
  readonly member?: Member;
}

/** This host's own addresses and MACs. They need no rows, and override records of other hosts. */
export interface LocalView {
  readonly vtep: string;
  readonly addresses: ReadonlySet<string>;
  readonly macs: ReadonlySet<string>;
}

/** The rows of a network's VXLAN devices. */
export interface PeerRows {
  /** Neighbour table: endpoint address → MAC. It answers ARP and neighbour discovery. */
  readonly neighbours: ReadonlyMap<string, string>;
  /** Forwarding database: MAC → VTEP. */
  readonly forwarding: ReadonlyMap<string, string>;
}

/** @returns the peer that a record describes, or undefined if the record is malformed. Other nodes write the records. */
export function peerOfRecord(
  record: Pick<PeerRecord, 'endpointIp' | 'endpointMac' | 'tunnelEndpointIp'> &
    Partial<Pick<PeerRecord, 'endpointIpv6' | 'takesLargeSegments' | 'memberName' | 'memberStack' | 'isStandalone'>>,
): Peer | undefined {
  const address = plainAddress(record.endpointIp);
  const mac = record.endpointMac.toLowerCase();
  const vtep = canonicalAddress(record.tunnelEndpointIp);
  if (!isIPv4(address) || !isUnicastMac(mac) || vtep === undefined) return undefined;
  const ipv6 = plainAddress(record.endpointIpv6 ?? '');
  const ipv6Address = isIPv6(ipv6) ? canonicalAddress(ipv6) : undefined;
  const { takesLargeSegments, memberName: name, memberStack: stack = '', isStandalone: standalone = false } = record;
  return {
    address,
    ...(ipv6Address && { ipv6Address }),
    mac,
    vtep,
    ...(takesLargeSegments && { takesLargeSegments }),
    ...(name && { member: { name, stack, standalone } }),
  };
}

/** @returns undefined for an invalid address or one with a zone, which has no meaning on another host. */
export function canonicalAddress(text: string): string | undefined {
  return isIP(text) !== 0 && !text.includes('%') ? normalizeAddress(text) : undefined;
}

const addressesOf = ({ address, ipv6Address }: Peer): string[] =>
  ipv6Address === undefined ? [address] : [address, ipv6Address];

function isSamePeer(left: Peer | undefined, right: Peer): boolean {
  const textOf = (peer: Peer): string =>
    [peer.mac, peer.vtep, peer.takesLargeSegments === true, JSON.stringify(peer.member), ...addressesOf(peer)].join(
      ' ',
    );
  return left !== undefined && textOf(left) === textOf(right);
}

/** Addresses and MAC: only one peer can have each. */
const claimsOf = (peer: Peer): string[] => [...addressesOf(peer), peer.mac];

function isUnicastMac(mac: string): boolean {
  if (!/^[0-9a-f]{2}(:[0-9a-f]{2}){5}$/.test(mac)) return false;
  return (Number.parseInt(mac.slice(0, 2), 16) & 1) === 0 && mac !== '00:00:00:00:00:00';
}

interface KnownPeer {
  readonly peer: Peer;
  /** Sequence number. The newest record has the highest. */
  readonly order: number;
  /** Clock time in ms when the record expires. Set only after its host was lost. */
  readonly expires: number | undefined;
}

/** The current rows of some addresses and MACs. A key without a row has lost it. */
export interface ChangedRows {
  readonly keys: ReadonlySet<string>;
  readonly rows: PeerRows;
}

/** The peer records of one network by endpoint ID. */
export class PeerTable {
  /** BOUNDED by the endpoints of the cluster on this network. */
  readonly #records = new Map<string, KnownPeer>();
  /** Address or MAC → endpoint IDs of the records that claim it. BOUNDED by the records. */
  readonly #claims = new Map<string, Set<string>>();
  /** Endpoint IDs of the records that expire. BOUNDED by the records. */
  readonly #expiring = new Set<string>();
  /** Addresses and MACs whose rows may have changed. BOUNDED by the changes between two calls of `takeChanges`. */
  readonly #touched = new Set<string>();
  /** VTEPs of hosts that accept large segments, according to their newest records. BOUNDED by the hosts of the cluster. */
  readonly #acceptsLarge = new Set<string>();
  #nextOrder = 0;

  /** Adds or replaces a record. A changed record becomes the newest. @returns whether anything changed. */
  set(endpointId: string, peer: Peer): boolean {
    const known = this.#records.get(endpointId);
    if (isSamePeer(known?.peer, peer) && known?.expires === undefined) return false;
    this.delete(endpointId);
    for (const id of claimsOf(peer).flatMap((key) => [...(this.#claims.get(key) ?? [])])) {
      if (this.#expiring.has(id)) this.delete(id);
    }
    this.#records.set(endpointId, { peer, order: this.#nextOrder++, expires: undefined });
    if (peer.takesLargeSegments) this.#acceptsLarge.add(peer.vtep);
    else this.#acceptsLarge.delete(peer.vtep);
    for (const key of claimsOf(peer)) {
      this.#claims.set(key, (this.#claims.get(key) ?? new Set()).add(endpointId));
      this.#touched.add(key);
    }
    return true;
  }

  /** @returns whether the host with this VTEP accepts segments of more than 64 KB. */
  takesLargeSegments(vtep: string): boolean {
    return this.#acceptsLarge.has(vtep);
  }

  /** @returns whether the record existed. */
  delete(endpointId: string): boolean {
    const known = this.#records.get(endpointId);
    if (known === undefined) return false;
    for (const key of claimsOf(known.peer)) {
      const claimants = this.#claims.get(key);
      claimants?.delete(endpointId);
      if (claimants?.size === 0) this.#claims.delete(key);
      this.#touched.add(key);
    }
    this.#expiring.delete(endpointId);
    return this.#records.delete(endpointId);
  }

  /**
   * Marks a record whose host was lost to the gossip. Its container may still be running, so the record stays until
   * `expires` (clock time in ms), or until another record claims its address or MAC.
   */
  orphan(endpointId: string, expires: number): void {
    const known = this.#records.get(endpointId);
    if (known === undefined) return;
    this.#expiring.add(endpointId);
    this.#records.set(endpointId, { ...known, expires });
  }

  /** Like `orphan`, for all records. */
  orphanAll(expires: number): void {
    for (const id of this.#records.keys()) this.orphan(id, expires);
  }

  /** Gives each record another VTEP, or removes it for undefined. Its age and its expiry stay. */
  readdress(vtepFor: (vtep: string) => string | undefined): void {
    for (const [id, known] of this.#records) {
      const vtep = vtepFor(known.peer.vtep);
      if (vtep === undefined) this.delete(id);
      if (vtep === undefined || vtep === known.peer.vtep) continue;
      this.#records.set(id, { ...known, peer: { ...known.peer, vtep } });
      if (known.peer.takesLargeSegments) this.#acceptsLarge.add(vtep);
      for (const key of claimsOf(known.peer)) this.#touched.add(key);
    }
  }

  /** Removes expired records, and those of lost hosts that have left the swarm. */
  expire(now: number, isMember: (vtep: string) => boolean = () => true): void {
    for (const id of this.#expiring) {
      const known = this.#records.get(id);
      if (known?.expires !== undefined && (known.expires <= now || !isMember(known.peer.vtep))) this.delete(id);
    }
  }

  /** @returns the VTEPs of all records. */
  vteps(): ReadonlySet<string> {
    return new Set([...this.#records.values()].map(({ peer }) => peer.vtep));
  }

  /**
   * @returns all rows for the kernel. If two records claim an address or MAC, the newest wins. That happens when a task has
   * moved and its old record is not removed yet.
   */
  desiredRows(local: LocalView): PeerRows {
    this.#touched.clear();
    return this.rows(local);
  }

  /** @returns the same rows for diagnosis, without marking them as written. */
  rows(local: LocalView): PeerRows {
    return rowsOf([...this.#records.values()], local);
  }

  /** @returns the addresses that have a row, each with the member that the row's record names. */
  members(local: LocalView): { address: string; mac: string; member: Member | undefined }[] {
    return [...this.rows(local).neighbours].map(([address, mac]) => {
      const claims = [...(this.#claims.get(address) ?? [])].flatMap((id) => this.#records.get(id) ?? []);
      const newest = claims.findLast(({ peer }) => peer.mac === mac && peer.vtep !== local.vtep);
      return { address, mac, member: newest?.peer.member };
    });
  }

  /** Marks the rows of these addresses and MACs as changed, because this host's own endpoints changed. */
  touch(keys: Iterable<string>): void {
    for (const key of keys) this.#touched.add(key);
  }

  /** @returns the rows that may have changed since the last call, and those that compete with them. */
  takeChanges(local: LocalView): ChangedRows {
    const keys = new Set(this.#touched);
    this.#touched.clear();
    const competing = new Map<string, KnownPeer>();
    // The loop also visits keys that it adds.
    for (const key of keys) {
      for (const id of this.#claims.get(key) ?? []) {
        const known = this.#records.get(id);
        if (known === undefined || competing.has(id)) continue;
        competing.set(id, known);
        for (const each of claimsOf(known.peer)) keys.add(each);
      }
    }
    return { keys, rows: rowsOf([...competing.values()], local) };
  }
}

function rowsOf(records: readonly KnownPeer[], local: LocalView): PeerRows {
  const neighbours = new Map<string, string>();
  const forwarding = new Map<string, string>();
  const newestFirst = records.toSorted((left, right) => right.order - left.order);
  for (const { peer } of newestFirst) {
    const addresses = addressesOf(peer).filter((address) => !local.addresses.has(address) && !neighbours.has(address));
    if (peer.vtep === local.vtep || !addresses.includes(peer.address) || local.macs.has(peer.mac)) continue;
    const claimed = forwarding.get(peer.mac);
    if (claimed !== undefined && claimed !== peer.vtep) continue;
    for (const address of addresses) neighbours.set(address, peer.mac);
    forwarding.set(peer.mac, peer.vtep);
  }
  return { neighbours, forwarding };
}

export interface RowChanges {
  /** Rows to write. They replace existing rows with the same key. */
  readonly replace: readonly (readonly [key: string, value: string])[];
  /** Keys of rows to remove. */
  readonly remove: readonly string[];
}

/** @returns the changes from `actual` to `desired`. Without `prune`, no rows are removed. */
export function diffRows(
  desired: ReadonlyMap<string, string>,
  actual: ReadonlyMap<string, string>,
  prune: boolean,
): RowChanges {
  return {
    replace: [...desired].filter(([key, value]) => actual.get(key) !== value),
    remove: prune ? [...actual.keys()].filter((key) => !desired.has(key)) : [],
  };
}
