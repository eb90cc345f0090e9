/**
 * The nft tables of bridge networks in the host's namespace, one per address family. They masquerade packets to the outside,
 * and let packets in only through published ports. Other programs' tables can still drop packets.
 */
import type { NetworkNamespace, NftObject } from '@skein/netlink';
import { ManagedTable } from '../../nftables/index.ts';
import {
  accept,
  connection,
  drop,
  header,
  isDiscovery,
  link,
  masquerade,
  priority,
  TableBuilder,
  type TableFamily,
  translateSource,
  within,
} from '../../nftables/statements.ts';
import type { NodeSubnet, OpenPort } from '../node/types.ts';
import type { GatewayMode } from './options.ts';

/** A bridge network, as the rules see it. */
export interface FilteredNetwork extends Pick<NodeSubnet, 'subnet'> {
  readonly ipv6?: Pick<NodeSubnet, 'subnet'> | undefined;
  /** Name of the link. */
  readonly bridge: string;
  /** Nothing enters or leaves the network. */
  readonly internal: boolean;
  /** Containers do not reach each other. */
  readonly isolated: boolean;
  /** Packets to the outside get the host's address. */
  readonly masquerades: boolean;
  /** Default: `nat`. */
  readonly modes?: { readonly ipv4: GatewayMode; readonly ipv6: GatewayMode };
  /** The host's address for packets to the outside. Default: that of the outgoing link. */
  readonly sources?: { readonly ipv4: string | undefined; readonly ipv6: string | undefined };
  /** Links whose packets may go to published ports at containers' own addresses. */
  readonly trustedLinks?: readonly string[];
  /** Published ports at containers' own addresses. Only the modes and links above open them. */
  readonly ports?: readonly OpenPort[];
}

export class BridgeFirewall implements Disposable {
  readonly #ipv4: ManagedTable<readonly FilteredNetwork[]>;
  readonly #ipv6: ManagedTable<readonly FilteredNetwork[]>;

  private constructor(ipv4: ManagedTable<readonly FilteredNetwork[]>, ipv6: ManagedTable<readonly FilteredNetwork[]>) {
    this.#ipv4 = ipv4;
    this.#ipv6 = ipv6;
  }

  /** Changes nothing before `apply`. */
  static open(host: NetworkNamespace, tableName = 'skein-local'): BridgeFirewall {
    const open = (family: TableFamily): ManagedTable<readonly FilteredNetwork[]> =>
      ManagedTable.open(host, {
        table: { family, name: tableName },
        objects: (networks) => tableObjects(family, tableName, networks),
      });
    return new BridgeFirewall(open('ip'), open('ip6'));
  }

  /** Makes the tables for these networks. A family without networks has no table. */
  apply(networks: readonly FilteredNetwork[]): void {
    applyTo(this.#ipv4, networks);
    applyTo(
      this.#ipv6,
      networks.flatMap((network) => (network.ipv6 ? [{ ...network, subnet: network.ipv6.subnet }] : [])),
    );
  }

  /** @returns whether another program had changed a table. */
  repair(): boolean {
    const isRepaired = this.#ipv4.repair();
    return this.#ipv6.repair() || isRepaired;
  }

  /** The tables stay. */
  [Symbol.dispose](): void {
    this.#ipv4[Symbol.dispose]();
    this.#ipv6[Symbol.dispose]();
  }
}

function applyTo(table: ManagedTable<readonly FilteredNetwork[]>, networks: readonly FilteredNetwork[]): void {
  if (networks.length === 0) table.remove();
  else table.apply(networks);
}

const isTranslated = connection('status', 'dnat');
const isAnswer = connection('state', ['established', 'related']);

function tableObjects(family: TableFamily, tableName: string, networks: readonly FilteredNetwork[]): NftObject[] {
  const table = new TableBuilder(family, tableName);
  return [
    table.chain('postrouting', 'nat', priority.sourceNat),
    table.chain('forward', 'filter', priority.filter),
    ...networks.flatMap((network) => (network.internal ? internalRules(table, family, network) : [])),
    // One rule for all other networks and both directions, because each rule costs these packets time.
    table.rule('forward', 'published ports', isTranslated, accept),
    ...networks.flatMap((network) => (network.internal ? [] : openRules(table, family, network))),
  ];
}

function internalRules(table: TableBuilder, family: TableFamily, { bridge, isolated }: FilteredNetwork): NftObject[] {
  return [
    ...(isolated ? neighbourRules(table, family, bridge) : []),
    table.rule('forward', 'internal: not out', link('iifname', bridge), link('oifname', bridge, '!='), drop),
    table.rule('forward', 'internal: not in', link('iifname', bridge, '!='), link('oifname', bridge), drop),
  ];
}

/** Keeps containers apart. With br_netfilter, packets between two ports of the bridge pass these rules, too. */
function neighbourRules(table: TableBuilder, family: TableFamily, bridge: string): NftObject[] {
  const inside = [link('iifname', bridge), link('oifname', bridge)];
  return [
    ...(family === 'ip6' ? [table.rule('forward', 'neighbour discovery', ...inside, isDiscovery, accept)] : []),
    table.rule('forward', 'not from container to container', ...inside, drop),
  ];
}

/** The doctor finds the rule by it. */
export const masqueradeComment = 'to the outside';

function openRules(table: TableBuilder, family: TableFamily, network: FilteredNetwork): NftObject[] {
  const { bridge, subnet, isolated, masquerades, modes, sources } = network;
  const key = family === 'ip' ? 'ipv4' : 'ipv6';
  const mode = modes?.[key] ?? 'nat';
  const [inward, elsewhere] = [link('oifname', bridge), link('oifname', bridge, '!=')];
  const fromOutside = link('iifname', bridge, '!=');
  const source = within(family, 'saddr', subnet);
  const hidden = translateSource(sources?.[key]);
  return [
    ...(masquerades && mode !== 'routed'
      ? [table.rule('postrouting', masqueradeComment, source, elsewhere, hidden)]
      : []),
    table.rule('postrouting', 'to its own published port', source, inward, isTranslated, masquerade),
    ...(isolated ? neighbourRules(table, family, bridge) : []),
    table.rule('forward', 'answers', fromOutside, inward, isAnswer, accept),
    ...(mode === 'routed' ? [table.rule('forward', 'ping', fromOutside, inward, isPing[family], accept)] : []),
    ...directRules(table, family, network, mode),
    ...(mode === 'nat-unprotected'
      ? []
      : [table.rule('forward', 'nothing else from outside', fromOutside, inward, drop)]),
  ];
}

const isPing = { ip: header('ip', 'protocol', 'icmp'), ip6: header('ip6', 'nexthdr', 'ipv6-icmp') } as const;

/** Opens published ports at containers' own addresses: to everybody, or to trusted links. */
function directRules(
  table: TableBuilder,
  family: TableFamily,
  { bridge, ports = [], trustedLinks = [] }: FilteredNetwork,
  mode: GatewayMode,
): NftObject[] {
  const senders =
    mode === 'routed' ? [link('iifname', bridge, '!=')] : trustedLinks.map((name) => link('iifname', name));
  return ports
    .filter(({ address }) => address.includes(':') === (family === 'ip6'))
    .flatMap(({ address, protocol, port }) =>
      senders.map((sender) => {
        const to = [header(family, 'daddr', address), header(protocol, 'dport', port)];
        return table.rule('forward', 'published port, directly', sender, link('oifname', bridge), ...to, accept);
      }),
    );
}
