/** The nft table in the namespace of a network with broadcast. It limits floods, and keeps the bridges to their own host. */
import { type NetworkNamespace, NftablesError, type NftObject, type NftStatement } from '@skein/netlink';
import { errorText, SkeinError } from '../../../base/index.ts';
import { ManagedTable } from '../../nftables/index.ts';
import { accept, drop, header, isDiscovery, match } from '../../nftables/statements.ts';

const table = { family: 'bridge', name: 'skein-broadcast' } as const;
const named = { family: table.family, table: table.name } as const;

/** For each container. Every frame is copied for each host and container, in the sender's time and the host's queues. */
const limits = {
  frames: { rate: 1000, burst: 1000, per: 'second', inv: true },
  bytes: { rate: 2, burst: 0, per: 'second', inv: true, rate_unit: 'mbytes', burst_unit: 'bytes' },
  // Separate, so that a busy sender still finds its neighbours. Low, because all namespaces share one neighbour table.
  neighbours: { rate: 100, burst: 256, per: 'second', inv: true },
} as const;

const packetType = (op: '==' | '!=', type: string): NftStatement => match(op, { meta: { key: 'pkttype' } }, type);
const tunnel = (key: 'iifname' | 'oifname'): NftStatement => match('==', { meta: { key } }, 'vxlan*');
const isGroup = (op: '==' | '!='): NftStatement =>
  match(op, { '&': [{ payload: { protocol: 'ether', field: 'daddr' } }, '01:00:00:00:00:00'] }, '01:00:00:00:00:00');
const exceeds = (name: keyof typeof limits): NftStatement => ({
  set: { op: 'update', elem: { meta: { key: 'iif' } }, set: `@${name}`, stmt: [{ limit: limits[name] }] },
});

function chain(hook: 'prerouting' | 'input' | 'output', ...rules: NftStatement[][]): NftObject[] {
  return [
    { chain: { ...named, name: hook, type: 'filter', hook, prio: 0, policy: 'accept' } },
    ...rules.map((expr) => ({ rule: { ...named, chain: hook, expr } })),
  ];
}

function objects(): NftObject[] {
  const discovery = [header('ether', 'type', 'arp'), isDiscovery];
  return [
    ...Object.keys(limits).map(
      (name): NftObject => ({
        set: { ...named, name, type: 'iface_index', flags: ['timeout'], timeout: 60, size: 65_535 },
      }),
    ),
    ...chain(
      'prerouting',
      [isGroup('!='), accept],
      // The sender's host has limited them.
      [tunnel('iifname'), accept],
      ...discovery.flatMap((kind) => [
        [kind, exceeds('neighbours'), drop],
        [kind, accept],
      ]),
      [exceeds('frames'), drop],
      [exceeds('bytes'), drop],
    ),
    // The bridges of all hosts have the same addresses: the gateway and the virtual IPs.
    ...chain('input', [tunnel('iifname'), packetType('!=', 'host'), drop]),
    ...chain('output', [tunnel('oifname'), isGroup('=='), drop]),
  ];
}

/** Creates or repairs the table. @throws SkeinError FailedPrecondition if the kernel has no nftables for bridges. */
export function ensureFloodRules(overlay: NetworkNamespace, networkName: string): void {
  using rules = ManagedTable.open(overlay, { table, objects: (content: NftObject[]) => content });
  try {
    rules.apply(objects());
  } catch (cause) {
    if (!(cause instanceof NftablesError)) throw cause;
    const why = `this kernel cannot limit floods (CONFIG_NF_TABLES_BRIDGE, CONFIG_NFT_LIMIT): ${errorText(cause)}`;
    throw new SkeinError('FailedPrecondition', `network ${networkName} has skein.broadcast, but ${why}`, { cause });
  }
}
