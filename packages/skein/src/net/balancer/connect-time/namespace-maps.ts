/** The entries of one network namespace in the BPF maps. */
import { type BpfMap, normalizeAddress } from '@skein/netlink';
import type { ServiceKey } from '../services/service-table.ts';
import type { WrongBalance } from '../types.ts';
import {
  addressOfValue,
  addressValue,
  serviceKey,
  serviceOfKey,
  serviceValue,
  taskCount,
  taskKey,
  taskKeyOf,
} from './records.ts';

/** The maps with services and tasks. */
export interface ServiceMaps {
  readonly services: BpfMap;
  readonly tasks: BpfMap;
}

/** Virtual IP → addresses of its tasks. */
export type Services = ReadonlyMap<ServiceKey, readonly string[]>;

/** @returns what the maps contain, by the cookie of the namespace. */
export function servicesInMaps(maps: ServiceMaps): Map<bigint, Services> {
  const found = new Map<bigint, Map<ServiceKey, readonly string[]>>();
  for (const [key, value] of maps.services.entries()) {
    const { namespace, virtualIp } = serviceOfKey(key);
    const services = found.get(namespace) ?? new Map<ServiceKey, readonly string[]>();
    found.set(namespace, services.set(virtualIp, readTasks(maps, namespace, virtualIp, taskCount(value))));
  }
  return found;
}

export class NamespaceMaps {
  /** Cookie of the network namespace. */
  readonly cookie: bigint;
  readonly #maps: ServiceMaps;
  /** Virtual IP → entries in the maps. `tasks` is undefined if a write may have failed. BOUNDED by the maps. */
  readonly #written: Map<ServiceKey, { tasks: readonly string[] | undefined; count: number }>;

  /** @param present what an earlier daemon wrote. */
  constructor(cookie: bigint, maps: ServiceMaps, present: Services = new Map()) {
    this.cookie = cookie;
    this.#maps = maps;
    this.#written = new Map([...present].map(([virtualIp, tasks]) => [virtualIp, { tasks, count: tasks.length }]));
  }

  /**
   * Updates the maps to these services. At any moment, they contain only tasks of the old or the new list.
   * @returns virtual IPs that had no tasks before.
   * @throws SystemError E2BIG if a map is full.
   */
  reconcile(services: Services, offset: number): string[] {
    for (const virtualIp of [...this.#written.keys()]) if (!services.has(virtualIp)) this.#remove(virtualIp);
    const changed = [...services].filter(([virtualIp, tasks]) => !isSame(this.#written.get(virtualIp)?.tasks, tasks));
    const revived = changed.flatMap(([virtualIp]) => (this.#written.get(virtualIp)?.count === 0 ? [virtualIp] : []));
    for (const [virtualIp, { length }] of changed) {
      const count = Math.max(length, this.#written.get(virtualIp)?.count ?? 0);
      this.#written.set(virtualIp, { tasks: undefined, count });
    }
    const { cookie } = this;
    this.#maps.tasks.setAll(
      changed.flatMap(([virtualIp, tasks]) => {
        const service = serviceKey(cookie, virtualIp);
        return valuesOf(tasks).map((value, index) => [taskKeyOf(service, index), value] as const);
      }),
    );
    this.#maps.services.setAll(
      changed.map(([virtualIp, { length }]) => [
        serviceKey(cookie, virtualIp),
        serviceValue(length, length === 0 ? 0 : offset % length),
      ]),
    );
    for (const [virtualIp, tasks] of changed) {
      this.#removeTasks(virtualIp, tasks.length);
      this.#written.set(virtualIp, { tasks, count: tasks.length });
    }
    return revived;
  }

  /** Compares the maps with what was written last. */
  wrong(): WrongBalance[] {
    return [...this.#written].flatMap(([virtualIp, { tasks: expected }]) => {
      if (expected === undefined) return [];
      const service = this.#maps.services.get(serviceKey(this.cookie, virtualIp));
      const actual = readTasks(this.#maps, this.cookie, virtualIp, service === undefined ? 0 : taskCount(service));
      return isSame(actual, expected.map(normalizeAddress)) ? [] : [{ virtualIp, expected, actual }];
    });
  }

  /** Deletes all entries of the namespace. */
  clear(): void {
    for (const virtualIp of [...this.#written.keys()]) this.#remove(virtualIp);
  }

  #remove(virtualIp: ServiceKey): void {
    this.#maps.services.delete(serviceKey(this.cookie, virtualIp));
    this.#removeTasks(virtualIp, 0);
    this.#written.delete(virtualIp);
  }

  /** Deletes the tasks from index `first` on. */
  #removeTasks(virtualIp: ServiceKey, first: number): void {
    const count = this.#written.get(virtualIp)?.count ?? 0;
    for (let index = first; index < count; index++) this.#maps.tasks.delete(taskKey(this.cookie, virtualIp, index));
  }
}

/** The containers of a network usually get the same list, so it is encoded once. */
const encodedTasks = new WeakMap<readonly string[], readonly Buffer[]>();

function valuesOf(tasks: readonly string[]): readonly Buffer[] {
  const values = encodedTasks.get(tasks) ?? tasks.map(addressValue);
  encodedTasks.set(tasks, values);
  return values;
}

function readTasks({ tasks }: ServiceMaps, namespace: bigint, virtualIp: ServiceKey, count: number): string[] {
  return Array.from({ length: count }, (_, index) => tasks.get(taskKey(namespace, virtualIp, index))).flatMap((task) =>
    task === undefined ? [] : [addressOfValue(task)],
  );
}

function isSame(left: readonly string[] | undefined, right: readonly string[]): boolean {
  return left?.length === right.length && left.every((address, index) => address === right[index]);
}
