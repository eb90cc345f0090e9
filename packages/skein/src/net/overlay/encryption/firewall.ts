/**
 * The nft table `skein-encryption` of the host. It drops unencrypted packets with the VNIs of encrypted networks in both
 * directions. So are those that arrived through another program's IPsec: its peers are not nodes of the swarm.
 */
import { type Family, type NetworkNamespace, Nftables, type NftObject, type NftStatement } from '@skein/netlink';
import type { TableShape } from '../../nftables/index.ts';
import { accept, drop, equals, header, priority, TableBuilder } from '../../nftables/statements.ts';
import { vniField } from '../vxlan/ends.ts';
import { requestId } from './associations.ts';

const table = { family: 'inet', name: 'skein-encryption' } as const;
const builder = new TableBuilder(table.family, table.name);
const inTable = { family: 'inet', table: table.name } as const;
export const sendersSet = 'plaintext-senders';
/** Hosts that sent unencrypted packets are remembered for this long. */
const rememberedSeconds = 600;
export const mostSenders = 1024;

export interface EncryptedTunnels {
  /** Family of the VTEPs. */
  readonly family: Family;
  /** UDP ports of VXLAN, in ascending order. */
  readonly ports: readonly number[];
  readonly vnis: readonly number[];
}

export const encryptionTable: TableShape<EncryptedTunnels> = {
  table,
  objects: ({ family, ports, vnis }) => {
    const [only] = ports;
    const port = ports.length === 1 && only !== undefined ? only : { set: [...ports] };
    const source = { payload: { protocol: family === 'ipv4' ? 'ip' : 'ip6', field: 'saddr' } };
    const remember = { set: { op: 'update', elem: source, set: `@${sendersSet}` } };
    const isFromNode = equals({ ipsec: { key: 'reqid', dir: 'in', spnum: 0 } }, requestId);
    const rule = (chain: string, vni: number, ...expr: NftStatement[]): NftObject => ({
      rule: { ...inTable, chain, expr: [header('udp', 'dport', port), equals(vniField, vni), ...expr] },
    });
    return [
      {
        set: {
          ...inTable,
          name: sendersSet,
          type: family === 'ipv4' ? 'ipv4_addr' : 'ipv6_addr',
          flags: ['timeout'],
          timeout: rememberedSeconds,
          size: mostSenders,
        },
      },
      ...(['postrouting', 'input'] as const).map((hook) => builder.chain(hook, 'filter', priority.filter)),
      ...vnis.flatMap((vni) => [
        // No association with the other host exists yet, or somebody removed it.
        rule('postrouting', vni, equals({ rt: { key: 'ipsec' } }, false), drop),
        rule('input', vni, isFromNode, accept),
        // These are two rules, because a rule ends where it cannot add to a full set.
        rule('input', vni, remember),
        rule('input', vni, drop),
      ]),
    ];
  },
};

/** @returns the addresses of hosts whose unencrypted packets were dropped in the last ten minutes. */
export function plaintextSenders(host: NetworkNamespace): string[] {
  using nft = Nftables.open(host);
  return nft.list(table).flatMap((object) => ('set' in object ? (object.set.elem ?? []).map(addressOf) : []));
}

/** libnftables lists an element with a timeout as `{ elem: { val, timeout, expires } }`. */
function addressOf(element: unknown): string {
  const { elem } = element as { elem: { val: string } };
  return elem.val;
}
