/** The addresses of a lab's plain underlay. */
import type { Family } from '@skein/netlink';

/** IP versions of the hosts' addresses. */
export type UnderlayKind = 'ipv4' | 'ipv6' | 'dual';
export const underlayKinds: readonly UnderlayKind[] = ['ipv4', 'ipv6', 'dual'];

/** The underlay's subnets. node1 has the address .5, and `outside` is the gateway .1. */
export const underlay = {
  prefix: '172.31.1',
  prefixLength: 24,
  gateway: '172.31.1.1',
  firstNode: 5,
  /** An address that only `outside` has (TEST-NET-3, RFC 5737), for servers on "the internet". */
  outside: '203.0.113.10',
  ipv6: {
    /** Unique local addresses (RFC 4193). */
    prefix: 'fd00:31:1:',
    prefixLength: 64,
    gateway: 'fd00:31:1::1',
    /** Documentation prefix (RFC 3849). */
    outside: '2001:db8::10',
  },
} as const;

const families: Readonly<Record<UnderlayKind, readonly Family[]>> = {
  ipv4: ['ipv4'],
  ipv6: ['ipv6'],
  dual: ['ipv4', 'ipv6'],
};

/** The underlay's subnet for one IP version. */
const ofFamily = (family: Family) => (family === 'ipv4' ? underlay : underlay.ipv6);

/** @returns the underlay addresses of a node; `index` starts at 0. */
export function nodeAddresses(kind: UnderlayKind, index: number): string[] {
  const number = underlay.firstNode + index;
  const address = { ipv4: `${underlay.prefix}.${number}`, ipv6: `${underlay.ipv6.prefix}:${number}` };
  return families[kind].map((family) => address[family]);
}

/** @returns the addresses of `outside` on the underlay, and those beyond it. */
export function outsideAddresses(kind: UnderlayKind): { gateways: string[]; outside: string[] } {
  return {
    gateways: families[kind].map((family) => ofFamily(family).gateway),
    outside: families[kind].map((family) => ofFamily(family).outside),
  };
}
