import {
  type Address,
  contains,
  earlier,
  type Family,
  familyOf,
  formatAddress,
  formatSubnet,
  lastAddress,
  later,
  parseAddress,
  parseSubnet,
  type Subnet,
} from '../../../base/network/subnet.ts';
import type { Network, NetworkAttachment } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { isAlive } from '../model/tasks.ts';
import { networkName } from './networks.ts';
import { addressSpace, type Quarantine } from './quarantine.ts';

/** Kinds of objects that hold addresses, as named in the error for a full network. */
const holders = ['gateway', 'reserved address', 'virtual IP', 'task', "node's load balancer"] as const;
type Holder = (typeof holders)[number];

/** Options for taking addresses on a network. */
export interface TakeOptions {
  /**
   * Specific addresses, at most one per family. They may be in quarantine. A virtual IP may also use a reserved address
   * of the network.
   */
  readonly wanted?: readonly string[];
  /** Take nothing unless more than this many IPv4 addresses are free. */
  readonly spare?: number;
}

/**
 * The addresses in use, read from the objects that hold them: networks (gateways), services (virtual IPs), tasks that
 * have not ended, and nodes (load balancers). A book lives as long as one transaction. Nothing is freed explicitly: an
 * address is free when no object holds it.
 */
export class AddressBook {
  /** By network: the addresses that objects hold, read on first use. */
  readonly #held = new Map<string, Map<Address, Holder>>();
  /** By network: the last answer of `free`. The scheduler asks for each task. */
  readonly #free = new Map<string, { readonly network: Network; readonly ranges: AddressRange[]; count: bigint }>();
  /** Addresses allocated by this book, in order. */
  readonly #given: { readonly networkId: string; readonly address: Address }[] = [];
  readonly #tx: ReadTransaction;
  readonly #quarantine: Quarantine;

  constructor(tx: ReadTransaction, quarantine: Quarantine) {
    this.#tx = tx;
    this.#quarantine = quarantine;
  }

  /**
   * Call it before an object gives up an address. The quarantine only learns of that with the commit, so the address has
   * to count as held until then.
   */
  freeze(networkId: string): void {
    this.#heldOn(networkId);
  }

  /**
   * Allocates one address, or one per family on a network with IPv6. Both are in subnets that share a VXLAN. They have
   * prefix lengths, as in `10.0.1.2/24`, and IPv4 comes first.
   * @returns undefined if none is free, or if a wanted address is in use or outside the network. Nothing is allocated
   * then.
   */
  take(network: Network, holder: Holder, { wanted = [], spare = 0 }: TakeOptions = {}): readonly string[] | undefined {
    if (spare > 0 && this.free(network) <= BigInt(spare)) return undefined;
    const wishes = wanted.map((text) => parseAddress(text.split('/')[0] ?? ''));
    const wish = (family: Family) => wishes.find((address) => address !== undefined && familyOf(address) === family);
    if (wishes.some((address) => address === undefined || !this.#isFree(network, address, holder))) return undefined;
    const ipv4 = addressRanges(network, 'IPv4');
    const ipv6 = addressRanges(network, 'IPv6');
    const [wantedIpv4, wantedIpv6] = [wish('IPv4'), wish('IPv6')];
    const hasRoomInTwin = (place: number): boolean => {
      const twin = ipv6[place];
      if (wantedIpv6 !== undefined) return twin !== undefined && contains(twin.subnet, wantedIpv6);
      return twin === undefined || this.#hasRoom(network, twin);
    };
    const offered = ipv4.filter((_, place) => hasRoomInTwin(place));
    const first = wantedIpv4 ?? this.#next(network, offered);
    const place = ipv4.findIndex(({ subnet }) => first !== undefined && contains(subnet, first));
    if (first === undefined || !hasRoomInTwin(place)) return undefined;
    if (ipv6.length === 0) return [this.#give(network, ipv4[place], first, holder)];
    const second = wantedIpv6 ?? this.#next(network, ipv6.slice(place, place + 1));
    if (second === undefined) return undefined;
    return [this.#give(network, ipv4[place], first, holder), this.#give(network, ipv6[place], second, holder)];
  }

  /**
   * Allocates an IPv4 address for a node's load balancer: the last free one. Users give containers the first ones
   * (`--ip`), and the load balancer of a node that has just joined the network must not be in their way.
   */
  takeForNode(network: Network): string | undefined {
    const ranges = addressRanges(network, 'IPv4');
    const address = this.#last(network, ranges) ?? this.#next(network, ranges);
    const range = ranges.find(({ subnet }) => address !== undefined && contains(subnet, address));
    return address === undefined ? undefined : this.#hand(network, range, address, "node's load balancer");
  }

  /** Runs `work`, and undoes its allocations if it throws. */
  allOrNothing<R>(work: () => R): R {
    const before = this.#given.length;
    try {
      return work();
    } catch (error) {
      for (const { networkId, address } of this.#given.splice(before)) this.#heldOn(networkId).delete(address);
      this.#free.clear();
      throw error;
    }
  }

  /** @returns the number of free IPv4 addresses of a network. */
  free(network: Network): bigint {
    const known = this.#free.get(network.id);
    if (known?.network === network) return known.count;
    const held = [...this.#heldOn(network.id).keys()];
    const ranges = addressRanges(network, 'IPv4');
    const count = ranges.reduce(
      (sum, { first, last }) =>
        sum + (last - first + 1n) - BigInt(held.filter((address) => address >= first && address <= last).length),
      0n,
    );
    this.#free.set(network.id, { network, ranges, count });
    return count;
  }

  /** @returns a sentence for the user that says what uses up a full network. */
  describeFull(network: Network): string {
    const ipv4 = addressRanges(network, 'IPv4');
    const besideRoom = addressRanges(network, 'IPv6').filter((_, place) => this.#hasRoom(network, ipv4[place]));
    const isIpv6Full = besideRoom.length > 0 && !besideRoom.some((range) => this.#hasRoom(network, range));
    const ranges = isIpv6Full ? besideRoom : ipv4;
    const usable = ranges.reduce((sum, { first, last }) => sum + last - first + 1n, 0n);
    const inRanges = [...this.#heldOn(network.id)].filter(([address]) =>
      ranges.some(({ first, last }) => address >= first && address <= last),
    );
    const counts = holders.flatMap((holder) => {
      const count = inRanges.filter(([, held]) => held === holder).length;
      return count === 0 ? [] : [`${count} ${count === 1 ? holder : plural(holder)}`];
    });
    // Load balancers only have an IPv4 address.
    const free = isIpv6Full ? 0n : this.free(network);
    if (free > 0n) counts.push(`${free} kept for a node's load balancer`);
    const subnets = ranges.map(({ subnet }) => formatSubnet(subnet)).join(', ');
    return `no addresses left on network ${networkName(network)} (${subnets}): ${[`${usable} usable`, ...counts].join(', ')}`;
  }

  #hasRoom(network: Network, range: AddressRange | undefined): boolean {
    return range !== undefined && this.#next(network, [range]) !== undefined;
  }

  #isFree(network: Network, address: Address, holder: Holder): boolean {
    const present = this.#heldOn(network.id).get(address);
    if (present !== undefined && !(present === 'reserved address' && holder === 'virtual IP')) return false;
    return addressRanges(network, familyOf(address)).some(({ subnet }) => contains(subnet, address));
  }

  /**
   * @returns the next free address after the last one allocated. If all free addresses are in quarantine, the one that
   * was freed first. The ranges must be of one family.
   */
  #next(network: Network, ranges: readonly AddressRange[]): Address | undefined {
    const [some] = ranges;
    if (!some) return undefined;
    const space = addressSpace(network.id, formatAddress(some.first));
    const given = parseAddress(this.#quarantine.last(space) ?? '');
    const [held, resting] = [this.#heldOn(network.id), this.#quarantine.resting(space)];
    for (const { first, last } of walk(ranges, given))
      for (let address = first; address <= last; address++)
        if (!held.has(address) && !resting.has(formatAddress(address))) return address;
    const rested = [...resting.keys()].flatMap((text) => parseAddress(text) ?? []);
    return rested.find(
      (address) => !held.has(address) && ranges.some(({ first, last }) => address >= first && address <= last),
    );
  }

  /** @returns the last address that is free and not in quarantine. */
  #last(network: Network, ranges: readonly AddressRange[]): Address | undefined {
    const [held, resting] = [this.#heldOn(network.id), this.#quarantine.resting(network.id)];
    for (const { first, last } of ranges.toReversed())
      for (let address = last; address >= first; address--)
        if (!held.has(address) && !resting.has(formatAddress(address))) return address;
    return undefined;
  }

  /** Hands out an address. The next search continues after it. */
  #give(network: Network, range: AddressRange | undefined, address: Address, holder: Holder): string {
    this.#quarantine.give(addressSpace(network.id, formatAddress(address)), formatAddress(address));
    return this.#hand(network, range, address, holder);
  }

  #hand(network: Network, range: AddressRange | undefined, address: Address, holder: Holder): string {
    const [held, free] = [this.#heldOn(network.id), this.#free.get(network.id)];
    if (!held.has(address) && free?.ranges.some(({ first, last }) => address >= first && address <= last)) free.count--;
    held.set(address, holder);
    this.#given.push({ networkId: network.id, address });
    return `${formatAddress(address)}/${range?.subnet.prefix}`;
  }

  #heldOn(networkId: string): Map<Address, Holder> {
    const known = this.#held.get(networkId);
    if (known) return known;
    const held = new Map<Address, Holder>();
    for (const [text, holder] of heldAddresses(this.#tx, networkId)) {
      const address = parseAddress(text.split('/')[0] ?? '');
      if (address !== undefined) held.set(address, holder);
    }
    this.#held.set(networkId, held);
    return held;
  }
}

/** @returns the addresses that objects hold on a network, as text. */
function* heldAddresses(tx: ReadTransaction, id: string): Iterable<readonly [string, Holder]> {
  const on = (attachments: readonly NetworkAttachment[]): string[] =>
    attachments.filter(({ network }) => network?.id === id).flatMap(({ addresses }) => addresses);
  for (const { gateway, reserved } of tx.get('network', id)?.ipam?.configs ?? []) {
    yield [gateway, 'gateway'];
    for (const text of Object.values(reserved)) yield [text, 'reserved address'];
  }
  for (const { endpoint } of tx.onNetwork('service', id))
    for (const { networkId, addr } of endpoint?.virtualIps ?? []) if (networkId === id) yield [addr, 'virtual IP'];
  for (const task of tx.onNetwork('task', id))
    if (isAlive(task)) for (const text of on(task.networks)) yield [text, 'task'];
  for (const node of tx.onNetwork('node', id))
    for (const text of on(node.attachments)) yield [text, "node's load balancer"];
}

function plural(holder: Holder): string {
  if (holder === "node's load balancer") return "nodes' load balancers";
  return holder === 'reserved address' ? 'reserved addresses' : `${holder}s`;
}

/** An inclusive range of addresses that can be allocated. */
interface AddressRange {
  readonly subnet: Subnet;
  readonly first: Address;
  readonly last: Address;
}

/** @returns the host addresses of a network's subnets of one family, limited to the ranges that the user chose. */
function addressRanges(network: Network, family: Family): AddressRange[] {
  return (network.ipam?.configs ?? []).flatMap((config) => {
    const subnet = parseSubnet(config.subnet);
    if (!subnet || familyOf(subnet.base) !== family) return [];
    const range = parseSubnet(config.range) ?? subnet;
    const { first, last } = hosts(subnet);
    return [{ subnet, first: later(range.base, first), last: earlier(lastAddress(range), last) }];
  });
}

/** @returns the ranges in search order: from after the last allocated address, around to that address. */
function walk(ranges: readonly AddressRange[], last: Address | undefined): AddressRange[] {
  const place = ranges.findIndex((range) => last !== undefined && last >= range.first && last <= range.last);
  const current = ranges[place];
  if (!current || last === undefined) return [...ranges];
  const rest = [...ranges.slice(place + 1), ...ranges.slice(0, place)];
  return [{ ...current, first: last + 1n }, ...rest, { ...current, last }];
}

/**
 * @returns the host addresses of a subnet: without its first one (in IPv6 the subnet-router anycast address, RFC 4291
 * section 2.6.1) and without the IPv4 broadcast address.
 */
function hosts(subnet: Subnet): { first: Address; last: Address } {
  const last = lastAddress(subnet);
  return { first: subnet.base + 1n, last: familyOf(subnet.base) === 'IPv4' ? last - 1n : last };
}

/** @returns the number of IPv4 addresses that the cluster can allocate on a network. */
export const addressCount = (network: Network): number =>
  Number(addressRanges(network, 'IPv4').reduce((sum, { first, last }) => sum + last - first + 1n, 0n));
