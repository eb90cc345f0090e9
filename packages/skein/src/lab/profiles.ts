/** The networks that a lab's hosts can be in: the addresses, routes and MTUs of rented servers. Pure. */
import { addressBits, familyOf } from '@skein/netlink';
import { nodeAddresses, outsideAddresses, type UnderlayKind, underlay } from './underlay.ts';

export const profileNames = ['flat', 'cloud', 'vpn', 'nat', 'jumbo', 'full-tunnel', 'routed'] as const;
export type ProfileName = (typeof profileNames)[number];

/** `eth0` leads to the underlay's bridge, and `tun0` to the lab's VPN. */
type LinkName = 'lo' | 'eth0' | 'tun0';

export interface HostPlan {
  /** Plain addresses at which other hosts reach this one. */
  readonly reachedAt: readonly string[];
  readonly addresses: readonly { readonly link: LinkName; readonly address: string }[];
  readonly routes: readonly { readonly link: LinkName; readonly destination: string; readonly gateway?: string }[];
  /** The address on `eth0` for which `outside` translates `reachedAt`. */
  readonly privateAddress?: string;
}

export interface Profile {
  /** Of `eth0`. */
  readonly mtu: number;
  /** Of `tun0`. Undefined without a VPN. */
  readonly tunnelMtu?: number;
  /** `outside` forwards packets between the nodes. */
  readonly isRouted?: boolean;
  /** It is the nodes' gateway and DNS server at `reachedAt`. */
  readonly outside: HostPlan;
  /** @param index starts at 0. */
  node(index: number): HostPlan;
}

const on = (link: LinkName, address: string) => ({ link, address });
const via = (destination: string, gateway: string, link: LinkName = 'eth0') => ({ link, destination, gateway });
const hostNumber = (index: number): number => underlay.firstNode + index;

/** One subnet for each IP version, with `outside` as its gateway. */
function flat(kind: UnderlayKind): Profile {
  const subnetOf = (address: string) => (familyOf(address) === 'ipv4' ? underlay : underlay.ipv6);
  const onEthernet = (address: string) => on('eth0', `${address}/${subnetOf(address).prefixLength}`);
  const { gateways, outside } = outsideAddresses(kind);
  const beyond = outside.map((address) => on('lo', `${address}/${addressBits(familyOf(address))}`));
  return {
    mtu: 1500,
    outside: { reachedAt: gateways, addresses: [...gateways.map(onEthernet), ...beyond], routes: [] },
    node: (index) => {
      const reachedAt = nodeAddresses(kind, index);
      const routes = gateways.map((gateway) => via(familyOf(gateway) === 'ipv4' ? '0.0.0.0/0' : '::/0', gateway));
      return { reachedAt, addresses: reachedAt.map(onEthernet), routes };
    },
  };
}

const plain = flat('ipv4');

/** @returns the plan with more addresses and routes. */
function extended(plan: HostPlan, more: Partial<HostPlan>): HostPlan {
  const { addresses = [], routes = [] } = more;
  return { ...plan, ...more, addresses: [...plan.addresses, ...addresses], routes: [...plan.routes, ...routes] };
}

const profiles: Readonly<Record<Exclude<ProfileName, 'flat'>, Profile>> = {
  cloud: {
    mtu: 1450,
    isRouted: true,
    outside: extended(plain.outside, { reachedAt: ['10.0.0.1'], addresses: [on('eth0', '10.0.0.1/24')] }),
    node: (index) => ({
      reachedAt: [`10.0.0.${hostNumber(index)}`],
      addresses: [on('eth0', `10.0.0.${hostNumber(index)}/32`)],
      routes: [
        { link: 'eth0', destination: '10.0.0.1/32' },
        via('10.0.0.0/8', '10.0.0.1'),
        via('0.0.0.0/0', '10.0.0.1'),
      ],
    }),
  },
  vpn: {
    mtu: 1500,
    tunnelMtu: 1280,
    outside: extended(plain.outside, { addresses: [on('tun0', '100.64.0.1/10')] }),
    node: (index) =>
      extended(plain.node(index), {
        reachedAt: [`100.64.0.${hostNumber(index)}`],
        addresses: [on('tun0', `100.64.0.${hostNumber(index)}/32`)],
        routes: [{ link: 'tun0', destination: '100.64.0.0/10' }],
      }),
  },
  nat: {
    ...plain,
    isRouted: true,
    // Without a route, `outside` could not connect to the public addresses itself.
    outside: extended(plain.outside, { routes: [{ link: 'eth0', destination: '192.0.2.0/24' }] }),
    node: (index) => ({
      ...plain.node(index),
      reachedAt: [`192.0.2.${hostNumber(index)}`],
      privateAddress: `${underlay.prefix}.${hostNumber(index)}`,
    }),
  },
  jumbo: { ...plain, mtu: 9001 },
  'full-tunnel': {
    mtu: 1500,
    tunnelMtu: 1420,
    outside: extended(plain.outside, { addresses: [on('tun0', '10.8.0.1/24')] }),
    node: (index) =>
      extended(plain.node(index), {
        addresses: [on('tun0', `10.8.0.${hostNumber(index)}/24`)],
        routes: ['0.0.0.0/1', '128.0.0.0/1'].map((half) => via(half, '10.8.0.1', 'tun0')),
      }),
  },
  routed: {
    mtu: 1500,
    isRouted: true,
    outside: extended(plain.outside, { addresses: [on('eth0', '192.168.1.1/24')] }),
    node: (index) =>
      index % 2 === 0
        ? plain.node(index)
        : {
            reachedAt: [`192.168.1.${hostNumber(index)}`],
            addresses: [on('eth0', `192.168.1.${hostNumber(index)}/24`)],
            routes: [via('0.0.0.0/0', '192.168.1.1')],
          },
  },
};

/** @param kind only applies to `flat`. The others have IPv4. */
export const profileOf = (name: ProfileName, kind: UnderlayKind): Profile =>
  name === 'flat' ? flat(kind) : profiles[name];
