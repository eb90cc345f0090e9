/**
 * Routes a task's answers back through the entrance that forwarded the request. Marked packets (tables/entrance-mark.ts) use a
 * separate routing table, whose single gateway stands for all entrances. Everything is in the container's namespace and
 * is deleted with it.
 */
import { type NetworkNamespace, Prefix, RouteSocket, type Rule, readSysctl, writeSysctl } from '@skein/netlink';
import { ignoring } from '../../../base/index.ts';
import { macOfAddress } from '../../links/index.ts';
import { ManagedTable } from '../../nftables/index.ts';
import { type DispatchTable, dispatchShape } from '../tables/dispatch.ts';
import { answerTable, entranceMarks } from '../tables/entrance-mark.ts';
import { namespaceTable } from '../tables/tables.ts';
import type { ReturnPathSpec } from '../types.ts';

/** An arbitrary number: 'SK' in ASCII. */
const routingTable = 0x534b;
/** RT_TABLE_MAIN, linux/rtnetlink.h */
const mainTable = 254;
/** Before the rule for the main table. */
const rulePriority = 100;
/**
 * Link-local gateways (RFC 3927, RFC 4291) that no node has. Their MAC address is written to the neighbour table, so
 * they are never resolved.
 */
const ipv4Way = { family: 'ipv4', everywhere: '0.0.0.0/0', anyEntrance: '169.254.0.1' } as const;
const ipv6Way = { family: 'ipv6', everywhere: '::/0', anyEntrance: 'fe80::534b' } as const;

export class ReturnPath implements Disposable {
  readonly #table: ManagedTable<DispatchTable>;

  private constructor(table: ManagedTable<DispatchTable>) {
    this.#table = table;
  }

  /** Adds what is missing. @throws Error if the kernel does not support egress hooks (before Linux 5.16). */
  static open(namespace: NetworkNamespace, spec: ReturnPathSpec): ReturnPath {
    ensureRoute(namespace, spec, ipv4Way);
    if (spec.ipv6 !== undefined) ensureRoute(namespace, spec, ipv6Way);
    // Reverse path filtering must consider the mark, and an accepted TCP socket must inherit it.
    writeSetting(namespace, `net/ipv4/conf/${spec.interfaceName}/src_valid_mark`);
    writeSetting(namespace, 'net/ipv4/tcp_fwmark_accept');
    const table = ManagedTable.open(namespace, dispatchShape({ family: 'netdev', name: namespaceTable.name }));
    try {
      table.apply(answerTable(namespaceTable.name, spec));
      return new ReturnPath(table);
    } catch (error) {
      table[Symbol.dispose]();
      throw error;
    }
  }

  /** @returns whether the routes for answers exist. Nothing restores them, because only the container's host can delete them. */
  static isWhole(namespace: NetworkNamespace, { ipv6 }: ReturnPathSpec): boolean {
    using route = RouteSocket.open(namespace);
    // A container that turns IPv6 off loses its IPv6 routes on purpose.
    const hasIpv6 = ipv6 !== undefined && readSysctl(namespace, 'net/ipv6/conf/all/disable_ipv6') === '0';
    const ways = hasIpv6 ? [ipv4Way, ipv6Way] : [ipv4Way];
    return ways.every(({ family }) => {
      const routes = route.routes.list({ family, table: routingTable });
      return routes.length > 0 && route.rules.list({ family }).some(({ table }) => table === routingTable);
    });
  }

  /** Restores the table if another program changed it. @returns whether that was necessary. */
  repair(): boolean {
    return this.#table.repair();
  }

  /** Stops managing the table, which stays. */
  [Symbol.dispose](): void {
    this.#table[Symbol.dispose]();
  }
}

/** For a task whose BPF programs mark no packets (programs/task.bpf.c). Everything from this address takes the same way. */
export function routeBySource(namespace: NetworkNamespace, address: string, { subnet }: ReturnPathSpec): void {
  using route = RouteSocket.open(namespace);
  const from = { family: 'ipv4', source: `${address}/32` } as const;
  const rules: Rule[] = [
    { ...from, priority: rulePriority + 1, table: mainTable, destination: `${Prefix.parse(subnet)}` },
    { ...from, priority: rulePriority + 2, table: routingTable },
  ];
  for (const rule of rules) ignoring(['EEXIST'], () => route.rules.add(rule));
}

function ensureRoute(
  namespace: NetworkNamespace,
  { interfaceName, subnet }: ReturnPathSpec,
  { family, everywhere, anyEntrance }: typeof ipv4Way | typeof ipv6Way,
): void {
  using route = RouteSocket.open(namespace);
  const link = route.links.get(interfaceName);
  if (link === undefined) throw new Error(`the container has no interface ${interfaceName} on the ingress network`);
  route.neighbours.replace({ index: link.index, ip: anyEntrance, mac: macOfAddress(Prefix.parse(subnet).network) });
  route.routes.replace({
    destination: everywhere,
    gateway: anyEntrance,
    index: link.index,
    onLink: true,
    table: routingTable,
  });
  const rule: Rule = { family, priority: rulePriority, table: routingTable, ...entranceMarks(subnet) };
  const isThere = route.rules
    .list({ family })
    .some(({ table, mark, mask }) => table === routingTable && mark === rule.mark && mask === rule.mask);
  if (!isThere) route.rules.add(rule);
}

function writeSetting(namespace: NetworkNamespace, name: string): void {
  if (readSysctl(namespace, name) !== '1') writeSysctl(namespace, name, 1);
}
