/** Near and sticky balancing: narrows the tasks of services for one container, or for the mesh's entrance. Pure. */
import { crc32 } from 'node:zlib';
import type { ThisNode } from '../types.ts';
import type { Backends, ServiceKey, SteeredNetwork, SteeredTask } from './service-table.ts';

/** The entrance hashes clients' addresses into this many buckets. All nodes must agree on it. */
const bucketCount = 1024;

/** @returns whether the list has a task for each bucket. Other lists repeat no address. */
export const isBuckets = (addresses: readonly string[]): boolean =>
  addresses.length === bucketCount && new Set(addresses).size < bucketCount;

export class Steering {
  readonly #client: number | undefined;
  /** The last result for each service. BOUNDED by the services of the networks. */
  #last: Backends;

  /**
   * @param client the container's ID. Undefined for the entrance, which has many clients.
   * @param inherited what an earlier daemon has written.
   */
  constructor(client: string | undefined, inherited: Backends = new Map()) {
    this.#client = client === undefined ? undefined : crc32(client);
    this.#last = inherited;
  }

  /** @returns the tasks that get new flows, for each service of these networks. */
  steer(networks: readonly (readonly [Backends, SteeredNetwork])[], node: ThisNode | undefined): Backends {
    const result = new Map<ServiceKey, readonly string[]>();
    // The ports of a range have the same tasks.
    const chosen = new Map<string, readonly string[]>();
    for (const [services, network] of networks) {
      for (const [key, addresses] of services) {
        const last = this.#last.get(key) ?? [];
        if (isWorthKeeping(last, addresses, network)) result.set(key, last);
        else if (isSteered(addresses, network)) {
          const id = addresses.join();
          const tasks = addresses.flatMap((address) => network.tasks.get(address) ?? []);
          const list = chosen.get(id) ?? this.#choose(tasks, node);
          chosen.set(id, list);
          result.set(key, list);
        } else result.set(key, addresses);
      }
    }
    this.#last = result;
    return result;
  }

  #choose(tasks: readonly SteeredTask[], node: ThisNode | undefined): readonly string[] {
    // Tasks on nodes of dockerd do not repeat the labels.
    const { prefer = '', isSticky = false } = tasks.find(({ balancing }) => balancing)?.balancing ?? {};
    const place = prefer === '' ? '' : (node?.property(prefer) ?? '');
    const near =
      place === '' ? [] : tasks.filter(({ balancing }) => balancing?.prefer === prefer && balancing.place === place);
    const candidates = near.length > 0 ? near : tasks;
    if (!isSticky || candidates.length === 1) return candidates.map(({ address }) => address);
    // Sorted by name, so that all nodes and both families decide alike between two tasks of a slot.
    const slots = candidates
      .toSorted((a, b) => Number(a.name > b.name) - Number(a.name < b.name))
      .map(({ address, name }) => ({ address, hash: crc32(slotOf(name)) }));
    if (this.#client !== undefined) return [winner(slots, this.#client)];
    return Array.from({ length: bucketCount }, (_, bucket) => winner(slots, bucket));
  }
}

const isSteered = (addresses: readonly string[], { tasks }: SteeredNetwork): boolean =>
  tasks.size > 0 && addresses.some((address) => tasks.get(address)?.balancing);

/** While a daemon restarts, its tasks have no records for a moment. Their clients should not move away and back. */
function isWorthKeeping(last: readonly string[], present: readonly string[], network: SteeredNetwork): boolean {
  const { doubtful, adopted } = network;
  if (doubtful.size === 0 || !last.some((task) => doubtful.has(task))) return false;
  const tasks = new Set(last);
  // The rules of an earlier daemon have no labels, but show their effect.
  const wasNarrowed = present.some((task) => adopted.has(task) && !tasks.has(task));
  if (!(wasNarrowed || isBuckets(last) || isSteered([...tasks, ...present], network))) return false;
  return [...tasks].every((task) => doubtful.has(task) || present.includes(task));
}

/** `web.3.ID` → `web.3`. A task's replacement takes over its clients. */
const slotOf = (taskName: string): string => taskName.replace(/\.[^.]*$/, '');

/** Rendezvous hashing: a slot that comes or goes moves only its own clients. */
function winner(slots: readonly { readonly address: string; readonly hash: number }[], client: number): string {
  const seed = mix(client + 1);
  let [best, highest] = ['', -1];
  for (const { address, hash } of slots) {
    const score = mix(mix(hash) ^ seed);
    if (score > highest) [best, highest] = [address, score];
  }
  return best;
}

/** The finalizer of MurmurHash3. A CRC alone is linear, and would favour some slots. */
function mix(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
