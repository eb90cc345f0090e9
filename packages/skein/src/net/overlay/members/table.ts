/** The nft table `skein-members` of the host. It drops VXLAN packets with this host's VNIs unless a member sends them. Pure. */
import { type Family, familyOf, type NftCommand, type NftObject } from '@skein/netlink';
import type { TableShape } from '../../nftables/index.ts';
import { accept, drop, equals, header, payload, priority, TableBuilder } from '../../nftables/statements.ts';
import { vniField } from '../vxlan/ends.ts';

const table = { family: 'inet', name: 'skein-members' } as const;
const named = { family: table.family, table: table.name } as const;
const builder = new TableBuilder(table.family, table.name);
const families = ['ipv4', 'ipv6'] as const;
const sourceOf = (family: Family) => payload(family === 'ipv4' ? 'ip' : 'ip6', 'saddr');

export interface MemberRules {
  /** UDP ports of VXLAN, in ascending order. There are two while the swarm changes the port. */
  readonly ports: readonly number[];
  readonly vnis: readonly number[];
  /** Plain addresses. */
  readonly members: readonly string[];
}

const elementsOf = (addresses: Iterable<string>): Extract<NftObject, { element: unknown }>[] =>
  [...Map.groupBy(addresses, familyOf)].map(([name, elem]) => ({ element: { ...named, name, elem } }));

/** Other programs may have tunnels at the same port, with other VNIs. */
const dropRule = (vni: number): NftObject => builder.rule('tunnel', 'a stranger', equals(vniField, vni), drop);

export const membersTable: TableShape<MemberRules> = {
  table,
  objects: ({ ports, vnis, members }) => [
    ...families.map((name): NftObject => ({ set: { ...named, name, type: `${name}_addr` } })),
    ...elementsOf(members),
    // After the table of encrypted networks, which remembers who has sent plaintext.
    builder.chain('input', 'filter', priority.filter + 1),
    builder.target('tunnel'),
    ...ports.map((port) =>
      builder.rule('input', 'VXLAN', header('udp', 'dport', port), { goto: { target: 'tunnel' } }),
    ),
    ...families.map((family) => builder.rule('tunnel', 'a member', equals(sourceOf(family), `@${family}`), accept)),
    ...vnis.map(dropRule),
  ],
  // Replacing a table waits for the kernel, and a new network or member should not.
  difference(before, after) {
    const keepsVnis = before.vnis.every((vni, index) => after.vnis[index] === vni);
    if (!keepsVnis || before.ports.join() !== after.ports.join()) return undefined;
    const [had, has] = [new Set(before.members), new Set(after.members)];
    return [
      ...elementsOf(has.difference(had)).map((add): NftCommand => ({ add })),
      ...elementsOf(had.difference(has)).map((element): NftCommand => ({ delete: element })),
      ...after.vnis.slice(before.vnis.length).map((vni): NftCommand => ({ add: dropRule(vni) })),
    ];
  },
};

/** @param objects of the table, as the kernel lists them. */
export const membersIn = (objects: readonly NftObject[]): string[] =>
  objects.flatMap((object) => ('set' in object ? (object.set.elem ?? []).map(String) : []));
