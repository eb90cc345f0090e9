/**
 * While a swarm changes between VXLAN and WireGuard, both need the one UDP port that firewalls have open, and the kernel gives
 * it to one socket. So WireGuard listens elsewhere, and the nft table `skein-shared-port` changes the port of its packets. That
 * happens so close to the socket that firewalls, connection tracking and other hosts only see the shared port.
 */
import type { NftStatement } from '@skein/netlink';
import type { TableShape } from '../../nftables/index.ts';
import { header, match, payload, priority, TableBuilder } from '../../nftables/statements.ts';

export interface SharedPort {
  /** On the wire. */
  readonly port: number;
  /** Of WireGuard's socket. */
  readonly listenPort: number;
}

/** Above the data path's range, and above the ports that Linux gives to clients. */
export const listenPorts: readonly number[] = Array.from({ length: 16 }, (_, index) => 61_000 + index);

const table = { family: 'inet', name: 'skein-shared-port' } as const;
const builder = new TableBuilder(table.family, table.name);
/** The first byte is a type from 1 to 4 in WireGuard (its paper, section 5.4), and has the flag 8 in VXLAN (RFC 7348 section 5). */
const isWireguard = match('<', { payload: { base: 'th', offset: 64, len: 8 } }, 8);
const afterFirewalls = 1000;
const set = (field: string, value: number): NftStatement => ({ mangle: { key: payload('udp', field), value } });

export const sharedPortTable: TableShape<SharedPort> = {
  table,
  objects: ({ port, listenPort }) => [
    builder.chain('input', 'filter', afterFirewalls),
    builder.chain('output', 'filter', priority.raw),
    builder.rule('input', 'to WireGuard', header('udp', 'dport', port), isWireguard, set('dport', listenPort)),
    builder.rule('output', 'from WireGuard', header('udp', 'sport', listenPort), isWireguard, set('sport', port)),
  ],
};
