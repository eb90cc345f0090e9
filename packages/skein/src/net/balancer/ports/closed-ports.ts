/** An nft table of the host that refuses IPv6 clients at the ports which the user's firewall limits for IPv4. */
import { isIPv6 } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { type NetworkNamespace, type NftObject, RouteSocket } from '@skein/netlink';
import type { Logger } from '../../../base/index.ts';
import { bridgeGroup } from '../../local/index.ts';
import { ManagedTable } from '../../nftables/index.ts';
import { drop, equals, link, priority, TableBuilder } from '../../nftables/statements.ts';
import type { Firewall, UserRules } from '../../user-rules/index.ts';
import { portKey } from '../services/service-table.ts';
import { isNew, isTranslated, notFromLoopback, refuse, transport } from '../tables/rules.ts';
import type { Publication } from '../tables/tables.ts';
import type { ClosedPort } from '../types.ts';
import { type ClientLink, type Closure, closureFinder, type Ipv6Port } from './ipv6-closures.ts';
import { anyAddress, anyIpv6Address, ipv6Loopback, type PortPlace } from './port-place.ts';
import { type PortRange, rangesOf } from './port-ranges.ts';
import type { Reservations } from './reservations.ts';

interface Closed extends PortRange, Closure {
  readonly address: string;
  /** It includes links that appear later. */
  readonly isEverywhere: boolean;
  /** Clients from other hosts take this way now. */
  readonly isInUse: boolean;
}

export interface ClosedPortsParts {
  readonly host: NetworkNamespace;
  readonly userRules: UserRules;
  readonly reservations: Reservations;
  readonly logger: Logger;
}

export class ClosedPorts implements Disposable {
  readonly #parts: ClosedPortsParts;
  readonly #table: ManagedTable<readonly Closed[]>;
  readonly #unwatch: () => void;
  /** Undefined until the first `apply`. The table of an earlier daemon stays until then. */
  #ports: readonly Ipv6Port[] | undefined;
  #inputs: { firewall: Firewall; links: readonly ClientLink[]; ports: readonly Ipv6Port[] } | undefined;
  #closed: readonly Closed[] = [];

  /** @param owner the name of the tables that publish the ports. */
  constructor(owner: string, parts: ClosedPortsParts) {
    const name = `${owner}-closed`;
    this.#parts = parts;
    this.#table = ManagedTable.open(parts.host, {
      table: { family: 'ip6', name },
      objects: (closed) => tableObjects(new TableBuilder('ip6', name), closed),
    });
    this.#unwatch = parts.userRules.onChange(() => this.#update());
  }

  /** Call it before these publications take effect. @param places all that the owner has reserved. */
  apply(places: readonly PortPlace[], ipv4: readonly Publication[], ipv6: readonly Publication[]): void {
    const { reservations } = this.#parts;
    const byPort = (all: readonly Publication[]) =>
      Map.groupBy(all, ({ protocol, publishedPort }) => portKey(protocol, publishedPort));
    const [twins, forwards] = [byPort(ipv4), byPort(ipv6)];
    this.#ports = places.flatMap((place) => {
      const key = portKey(place.protocol, place.port);
      const address = place.address === anyAddress ? anyIpv6Address : place.address;
      // Another program may have the port on IPv6. One that a restarted daemon has yet to reserve stays closed.
      const isForeign = reservations.holds(place) && !reservations.holdsIpv6(place);
      const twin = twins.get(key);
      if (!twin || isForeign || !isIPv6(address) || address === ipv6Loopback) return [];
      const forwarded = forwards.get(key)?.find(({ hostAddress = anyIpv6Address }) => hostAddress === address);
      return { ...place, address, ipv4: twin, forwarded };
    });
    this.#update();
  }

  /** @returns the ports that refuse clients from beyond their link. */
  inspect(): ClosedPort[] {
    const reachable = this.#inputs?.links.filter(
      ({ group, ipv6 }) => group !== bridgeGroup && ipv6.some((address) => !address.startsWith('fe80:')),
    );
    return this.#closed.flatMap(({ protocol, first, last, rule, isInUse, ...closed }) => {
      const links = closed.links.filter((name) => reachable?.some((each) => each.name === name));
      return isInUse && links.length > 0 ? { protocol, first, last, links, rule } : [];
    });
  }

  /** Restores the table if another program changed it. @returns whether that was necessary. */
  repair(): boolean {
    return this.#table.repair();
  }

  /** The rules stay. */
  [Symbol.dispose](): void {
    this.#unwatch();
    this.#table[Symbol.dispose]();
  }

  #update(): void {
    if (this.#ports === undefined) return;
    const before = this.#closed;
    this.#closed = this.#find(this.#ports);
    const rules = new Set(this.#closed.map(({ rule }) => rule)).difference(new Set(before.map(({ rule }) => rule)));
    for (const rule of rules)
      this.#parts.logger.info({ rule }, 'published ports refuse IPv6 clients, because a rule limits them for IPv4');
    if (this.#closed.length > 0) this.#table.apply(this.#closed);
    else if (before.length > 0 || this.#table.exists()) this.#table.remove();
  }

  #find(ports: readonly Ipv6Port[]): readonly Closed[] {
    if (ports.length === 0) {
      this.#inputs = undefined;
      return [];
    }
    const [firewall, links] = [this.#parts.userRules.current(), clientLinks(this.#parts.host)];
    const before = this.#inputs;
    if (before?.firewall === firewall && isDeepStrictEqual([before.links, before.ports], [links, ports]))
      return this.#closed;
    const closuresOf = closureFinder(firewall, links);
    const found = ports.flatMap((port) =>
      closuresOf(port).map((closure) => {
        const isInUse = (closure.way === 'forward') === (port.forwarded !== undefined);
        const isEverywhere = closure.links.length === links.length;
        return { ...port, value: { ...closure, address: port.address, isEverywhere, isInUse } };
      }),
    );
    this.#inputs = { firewall, links, ports };
    const groups = Map.groupBy(found, ({ value }) => `${value.way} ${value.address}`);
    return [...groups.values()].flatMap(rangesOf).map(({ value, ...range }) => ({ ...range, ...value }));
  }
}

function clientLinks(host: NetworkNamespace): ClientLink[] {
  using route = RouteSocket.open(host);
  const addresses = Map.groupBy(route.addresses.list(), ({ index }) => index);
  return [...addresses].flatMap(([index, own]) => {
    const found = route.links.get(index);
    if (found === undefined || found.loopback || found.master) return [];
    const of = (wanted: string) => own.flatMap(({ family, address }) => (family === wanted ? address : []));
    return { name: found.name, group: found.deviceGroup, ipv4: of('ipv4'), ipv6: of('ipv6') };
  });
}

function tableObjects(table: TableBuilder, closed: readonly Closed[]): NftObject[] {
  const original = (key: string) => ({ ct: { key, dir: 'original' } });
  const rules = closed.flatMap(({ way, links, isEverywhere, protocol, first, last, address }) =>
    (isEverywhere ? [notFromLoopback] : links.map((name) => link('iifname', name))).map((from) =>
      table.rule(
        way,
        'limited for IPv4',
        from,
        ...(way === 'forward' ? [link('oifgroup', bridgeGroup), isTranslated] : []),
        transport(protocol),
        equals({ ct: { key: 'direction' } }, 'original'),
        ...(address === anyIpv6Address ? [] : [equals(original('ip6 daddr'), address)]),
        equals(original('proto-dst'), first === last ? first : { range: [first, last] }),
        { goto: { target: 'closed' } },
      ),
    ),
  );
  return [
    // After the user's rules, which may prefer to drop without an answer.
    table.chain('input', 'filter', priority.filter + 20),
    table.chain('forward', 'filter', priority.filter + 20),
    table.target('closed'),
    // A client that may use IPv4 then tries that at once. An open connection survives the reload of a firewall.
    ...refuse('ip6').map((statements) => table.rule('closed', 'new connection', isNew, ...statements)),
    table.rule('closed', 'open connection', drop),
    ...rules,
  ];
}
