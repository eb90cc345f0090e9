import type { Clock } from '../../../base/index.ts';
import { formatSubnet, parseSubnet } from '../../../base/network/subnet.ts';
import type { Network, NetworkAttachment, Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Note, ReadTransaction, Store, StoreEvent, TableName, Tables } from '../../store/index.ts';
import { isSwarmkitTable } from '../../store/tables.ts';
import { createdMs, isAlive } from '../model/tasks.ts';
import { parseVxlanIds, vxlanIdsOption } from './vxlan.ts';

/**
 * How long a freed address, subnet or VXLAN ID is not used again. That is longer than others may remember it: two of
 * gossip's bulk syncs (60 s), or a UDP flow in conntrack (120 s; linux nf_conntrack_udp_timeout_stream).
 */
export const quarantineMs = 5 * 60_000;
/** Most expired notes that one commit deletes. */
const forgottenTogether = 500;

/** The spaces of subnets and VXLAN IDs. Addresses have one space per network and family. */
export const subnetSpace = 'subnet';
export const ipv6SubnetSpace = 'IPv6 subnet';
export const vxlanSpace = 'vxlan';
const ipv6SpaceOf = (networkId: string): string => `${networkId} IPv6`;

/** @returns the space of an address: one per network and family. */
export function addressSpace(networkId: string, address: string): string {
  return address.includes(':') ? ipv6SpaceOf(networkId) : networkId;
}

/** An allocated value as text: an address without its prefix length, a subnet, or a VXLAN ID. */
interface AllocatedValue {
  readonly space: string;
  readonly value: string;
}

/** The key of the store's note of when a value was freed. */
const notePrefix = 'rests';
const noteKey = ({ space, value }: AllocatedValue): string => [notePrefix, space, value].join('\t');

/**
 * Remembers the last allocated value of each space, and recently freed ones. As in Docker, a search continues after the
 * last allocated value. Values freed within the quarantine are skipped. The quarantine watches the store, so it sees
 * everything that is freed.
 *
 * Freed values are noted in the store, in the same commit, so the quarantine survives a restart. After a restart, the
 * search continues after the values of the newest object.
 */
export class Quarantine implements Disposable {
  readonly #clock: Clock;
  readonly #stops = new DisposableStack();
  /** By space: the last allocated value. BOUNDED by the networks. */
  readonly #last = new Map<string, string>();
  /** By space: when each value was freed, in the clock's elapsed time, oldest first. BOUNDED by what is freed within the quarantine. */
  readonly #freed = new Map<string, Map<string, number>>();
  /**
   * Notes that are older than the quarantine. BOUNDED by what was in it at once: the next commits that free something
   * delete them.
   */
  #expiredNotes: string[] = [];

  constructor(store: Store, clock: Clock) {
    this.#clock = clock;
    store.view((tx) => this.#resume(tx));
    this.#restore(store.notes());
    this.#stops.defer(store.annotate((events) => this.#note(events)));
    this.#stops.defer(store.watch((events) => this.#notice(events)));
  }

  [Symbol.dispose](): void {
    this.#stops.dispose();
  }

  /** @returns the last allocated value of a space. The next search begins after it. */
  last(space: string): string | undefined {
    return this.#last.get(space);
  }

  give(space: string, value: string): void {
    this.#last.set(space, value);
  }

  /** @returns the values in quarantine with the times when they were freed, oldest first. */
  resting(space: string): ReadonlyMap<string, number> {
    const freed = this.#freed.get(space);
    if (!freed) return new Map();
    this.#expire(space, freed);
    return freed;
  }

  #free({ space, value }: AllocatedValue, at: number): void {
    const freed = this.#freed.getOrInsertComputed(space, () => new Map<string, number>());
    // Inserted last, to keep the order by time.
    freed.delete(value);
    freed.set(value, at);
  }

  #expire(space: string, freed: Map<string, number>): void {
    const limit = this.#clock.elapsed() - quarantineMs;
    for (const [value, at] of freed) {
      if (at > limit) break;
      freed.delete(value);
      this.#expiredNotes.push(noteKey({ space, value }));
    }
    if (freed.size === 0) this.#freed.delete(space);
  }

  /** @returns the store's notes for a commit: new ones for freed values, and expired ones to delete. */
  #note(events: readonly StoreEvent[]): Note[] {
    const freed = events.flatMap(freedValues);
    if (freed.length === 0) return [];
    for (const [space, values] of this.#freed) this.#expire(space, values);
    const value = String(this.#clock.date());
    const over = this.#expiredNotes.splice(0, forgottenTogether).map((key) => ({ key, value: undefined }));
    return [...over, ...freed.map((allocated) => ({ key: noteKey(allocated), value }))];
  }

  #notice(events: readonly StoreEvent[]): void {
    const now = this.#clock.elapsed();
    for (const allocated of events.flatMap(freedValues)) this.#free(allocated, now);
    for (const { action, table, object } of events) {
      if (action !== 'delete' || table !== 'network') continue;
      for (const space of [object.id, ipv6SpaceOf(object.id)]) this.#last.delete(space);
    }
  }

  #restore(notes: ReadonlyMap<string, string>): void {
    const now = this.#clock.date();
    const values = [...notes].flatMap(([key, value]) => {
      const [prefix, space = '', text = ''] = key.split('\t');
      // A clock that was set back must not prolong the quarantine.
      const at = this.#clock.elapsed() - Math.max(0, now - Number(value));
      return prefix === notePrefix ? [{ space, value: text, at }] : [];
    });
    for (const { at, ...allocated } of values.sort((a, b) => a.at - b.at)) this.#free(allocated, at);
  }

  #resume(tx: ReadTransaction): void {
    const byAge = <T extends 'network' | 'service' | 'task'>(table: T) =>
      tx.list(table).sort((a, b) => createdMs(a) - createdMs(b));
    for (const network of byAge('network'))
      for (const { space, value } of chosenValues(network)) this.give(space, value);
    const holders = [
      ...byAge('service').map((service) => ({ at: createdMs(service), values: valuesOf('service', service) })),
      ...byAge('task').map((task) => ({ at: createdMs(task), values: attachmentValues(task.networks) })),
    ].sort((a, b) => a.at - b.at);
    const spaces = new Set(tx.list('network').flatMap(({ id }) => [id, ipv6SpaceOf(id)]));
    for (const { space, value } of holders.flatMap(({ values }) => values))
      if (spaces.has(space)) this.give(space, value);
  }
}

/** @returns the values that an object lost in a commit. */
function freedValues(event: StoreEvent): AllocatedValue[] {
  const { action, table, object, previous } = event as StoreEvent<TableName>;
  if (!previous || !isSwarmkitTable(table)) return [];
  if (action === 'update' && table === 'node' && keepsAttachments(previous as Node, object as Node)) return [];
  const kept = new Set(action === 'delete' ? [] : valuesOf(table, object).map(noteKey));
  return valuesOf(table, previous).filter((allocated) => !kept.has(noteKey(allocated)));
}

/** @returns true if a node's update has at most added attachments. The store shares those that stay. */
export const keepsAttachments = (before: Node, after: Node): boolean =>
  before.attachments.every((attachment, place) => attachment === after.attachments[place]);

/** @returns the values that an object holds. */
function valuesOf<T extends TableName>(table: T, object: Tables[T]): AllocatedValue[] {
  switch (table) {
    case 'network':
      return networkValues(object as Network);
    case 'service':
      return ((object as Service).endpoint?.virtualIps ?? []).map(({ networkId, addr }) =>
        addressValue(networkId, addr),
      );
    case 'task':
      return isAlive(object as Task) ? attachmentValues((object as Task).networks) : [];
    case 'node':
      return attachmentValues((object as Node).attachments);
    default:
      return [];
  }
}

function addressValue(networkId: string, address: string): AllocatedValue {
  return { space: addressSpace(networkId, address), value: address.split('/')[0] ?? '' };
}

function attachmentValues(attachments: readonly NetworkAttachment[]): AllocatedValue[] {
  return attachments.flatMap(({ network, addresses }) =>
    network ? addresses.map((address) => addressValue(network.id, address)) : [],
  );
}

function networkValues({ ipam, driverState }: Network): AllocatedValue[] {
  const vxlanIds = parseVxlanIds(driverState?.options[vxlanIdsOption]).map(String);
  return [
    ...(ipam?.configs ?? []).map(({ subnet }) => ({
      space: subnet.includes(':') ? ipv6SubnetSpace : subnetSpace,
      value: subnet,
    })),
    ...vxlanIds.map((value) => ({ space: vxlanSpace, value })),
  ];
}

/** @returns a network's subnets and VXLAN IDs that the manager chose. */
function chosenValues(network: Network): AllocatedValue[] {
  const { spec } = network;
  const asked = new Set([
    ...(spec?.ipam?.configs ?? []).flatMap(({ subnet }) => parseSubnet(subnet) ?? []).map(formatSubnet),
    ...(spec?.driverConfig?.options[vxlanIdsOption] ?? '').split(','),
  ]);
  return networkValues(network).filter(({ value }) => !asked.has(value));
}
