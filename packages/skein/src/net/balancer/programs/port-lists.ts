/** The tasks of published ports, in the maps of entrance.bpf.c. */
import { type BpfMap, Prefix } from '@skein/netlink';
import { readSubnets } from '../services/masqueraded-subnets.ts';
import type { Backends, ReturningTasks } from '../services/service-table.ts';
import { isBuckets } from '../services/steering.ts';
import { roundRobinOffset } from '../tables/rules.ts';
import { parsePortKey } from '../tables/tables.ts';
import type { IngressEntrance } from '../types.ts';
import { addressBytes, placeKey, portBytes, serviceValue } from './records.ts';

/** The ports of a range share one. */
interface TaskList {
  readonly tasks: readonly string[];
  readonly hidden: readonly Prefix[];
  readonly turn: number;
  readonly ports: number[];
}

/** @returns the TCP ports whose tasks all see their clients' addresses, grouped by a text of their settings. */
export function portsForPrograms(
  { gatewaySubnet, ingressSubnet = gatewaySubnet, networkNamespace }: IngressEntrance,
  ports: Backends,
  returning: ReturningTasks,
): ReadonlyMap<string, TaskList> {
  const tcp = [...ports].filter(([key, tasks]) => tasks.length > 0 && parsePortKey(key).protocol === 'tcp');
  const lists = new Map<string, TaskList>();
  for (const [text, alike] of Map.groupBy(tcp, ([, tasks]) => tasks.join())) {
    const tasks = alike[0]?.[1] ?? [];
    const distinct = [...new Set(tasks)];
    if (!distinct.every((task) => returning.has(task))) continue;
    const subnets = readSubnets([...new Set(distinct.flatMap((task) => returning.get(task) ?? []))], 'ipv4');
    const hidden = [gatewaySubnet, ingressSubnet, ...(subnets ?? [])].map((subnet) => Prefix.parse(subnet));
    // A mask of 0 would end the program's list.
    if (subnets === undefined || hidden.some(({ length }) => length === 0)) continue;
    const turn = roundRobinOffset(networkNamespace) % tasks.length;
    lists.set(`${text} ${hidden}`, { tasks, hidden, turn, ports: alike.map(([key]) => parsePortKey(key).port) });
  }
  return lists;
}

export class PortLists {
  readonly #services: BpfMap;
  readonly #lists: BpfMap;
  /** Text of a list → its number and length. BOUNDED by the published ports. */
  readonly #written = new Map<string, { readonly list: number; readonly count: number }>();
  /** Port → number of its list. BOUNDED likewise. */
  readonly #ports = new Map<number, number>();
  #nextList = 0;

  constructor(services: BpfMap, lists: BpfMap) {
    this.#services = services;
    this.#lists = lists;
  }

  /** While a port or its list is missing, the kernel takes its new connections. So do ports for which the maps have no room. */
  write(wanted: ReadonlyMap<string, TaskList>): void {
    const listOf = new Map(
      [...wanted].flatMap(([text, { ports }]) => ports.map((port) => [port, this.#written.get(text)?.list] as const)),
    );
    for (const [port, list] of this.#ports) {
      if (listOf.get(port) === list) continue;
      this.#services.delete(portBytes(port));
      this.#ports.delete(port);
    }
    for (const [text, { list, count }] of this.#written) {
      if (wanted.has(text)) continue;
      for (let index = 0; index < count; index++) this.#lists.delete(placeKey(list, index));
      this.#written.delete(text);
    }
    for (const [text, each] of wanted) this.#add(text, each);
  }

  #add(text: string, { tasks, hidden, turn, ports }: TaskList): void {
    const list = this.#written.get(text)?.list ?? this.#addList(text, tasks);
    const room = this.#services.spec.maximumEntries - this.#ports.size;
    const added = ports.filter((port) => !this.#ports.has(port)).slice(0, room);
    if (list === undefined || added.length === 0) return;
    const value = serviceValue({ list, count: tasks.length, isSticky: isBuckets(tasks), turn, hidden });
    for (const port of added) this.#ports.set(port, list);
    this.#services.setAll(added.map((port) => [portBytes(port), value]));
  }

  #addList(text: string, tasks: readonly string[]): number | undefined {
    const used = this.#written.values().reduce((sum, { count }) => sum + count, 0);
    if (used + tasks.length > this.#lists.spec.maximumEntries) return undefined;
    const list = this.#nextList++;
    this.#written.set(text, { list, count: tasks.length });
    this.#lists.setAll(tasks.map((task, index) => [placeKey(list, index), addressBytes(task)]));
    return list;
  }
}
