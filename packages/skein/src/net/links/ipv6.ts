/** IPv6 settings of Skein's links. IPv6 is off on a link unless its network has IPv6. */
import {
  hasCode,
  type Link,
  type NetworkNamespace,
  normalizeAddress,
  Prefix,
  type RouteSocket,
  readSysctl,
  writeSysctl,
} from '@skein/netlink';
import { ignoring, SkeinError } from '../../base/index.ts';
import { isOurAlias, plainAddress } from './names.ts';

/**
 * linux/Documentation/networking/ip-sysctl.rst. The manager assigns each address once, so duplicate address detection is
 * off and addresses work immediately. Overlay networks have no routers, so router advertisements are ignored.
 */
const settings = { accept_dad: 0, accept_ra: 0, autoconf: 0, disable_ipv6: 0 } as const;
/** For links that only forward frames: no link-local address (IN6_ADDR_GEN_MODE_NONE). */
const silentSettings = { addr_gen_mode: 1, ...settings } as const;

/** Lets a link have IPv6 neighbours but no address. @throws SkeinError FailedPrecondition if the kernel has no IPv6. */
export function ensureIpv6Neighbours(namespace: NetworkNamespace, name: string): void {
  for (const [setting, value] of Object.entries(silentSettings)) ensureSetting(namespace, name, setting, `${value}`);
}

/**
 * Adds an IPv6 address (CIDR) to a link, unless it is there. `route` must belong to the namespace.
 * @throws SkeinError FailedPrecondition if the kernel has no IPv6.
 */
export function ensureIpv6Address(
  namespace: NetworkNamespace,
  route: RouteSocket,
  { index, name }: Pick<Link, 'index' | 'name'>,
  cidr: string,
): void {
  for (const [setting, value] of Object.entries(settings)) ensureSetting(namespace, name, setting, `${value}`);
  const address = normalizeAddress(plainAddress(cidr));
  const prefixLength = Prefix.parse(cidr).length;
  const present = route.addresses.list({ index, family: 'ipv6' });
  if (present.some((entry) => entry.address === address && entry.prefixLength === prefixLength)) return;
  route.addresses.replace({ index, address, prefixLength, skipDuplicateDetection: true });
}

/** @returns whether containers can have IPv6: the kernel has it, and the host has not turned it off. */
export function hasIpv6(host: NetworkNamespace): boolean {
  return ignoring(['ENOENT'], () => readSysctl(host, 'net.ipv6.conf.all.disable_ipv6')) === '0';
}

/** @returns whether the host has a global IPv6 address on a link that is not Skein's. */
export function isReachableByIpv6(route: RouteSocket): boolean {
  const ours = new Set(route.links.list().flatMap(({ index, alias }) => (isOurAlias(alias) ? index : [])));
  return route.addresses.list({ family: 'ipv6' }).some(({ index, scope }) => scope === 'global' && !ours.has(index));
}

/** With this value, a host accepts router advertisements although it forwards packets. */
const acceptRaAsRouter = '2';
const forwarding = 'net.ipv6.conf.all.forwarding';

/**
 * Turns on IPv6 forwarding. The host keeps accepting router advertisements on links where it does now. Otherwise the
 * kernel would drop the routes that it has learned. @throws SkeinError FailedPrecondition if the kernel has no IPv6.
 */
export function ensureIpv6Forwarding(host: NetworkNamespace, route: RouteSocket): void {
  try {
    if (readSysctl(host, forwarding) === '1') return;
    const learned = route.routes.list({ family: 'ipv6' }).filter(({ protocol }) => protocol === 'ra');
    const advertised = new Set(learned.map(({ index }) => index));
    for (const { name } of route.links.list().filter(({ index }) => advertised.has(index))) {
      const path = `net/ipv6/conf/${name}/accept_ra`;
      if (readSysctl(host, path) === '1') writeSysctl(host, path, acceptRaAsRouter);
    }
    writeSysctl(host, forwarding, 1);
  } catch (cause) {
    if (!hasCode(cause, 'ENOENT')) throw cause;
    throw new SkeinError('FailedPrecondition', 'cannot forward IPv6 packets: this kernel has no IPv6', { cause });
  }
}

/** Makes the host ignore router advertisements from containers on a bridge. Does nothing if the kernel has no IPv6. */
export function ignoreAdvertisements(host: NetworkNamespace, bridge: string): void {
  try {
    ensureSetting(host, bridge, 'accept_ra', '0');
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
  }
}

function ensureSetting(namespace: NetworkNamespace, link: string, setting: string, value: string): void {
  const path = `net/ipv6/conf/${link}/${setting}`;
  try {
    if (readSysctl(namespace, path) !== value) writeSysctl(namespace, path, value);
  } catch (cause) {
    if (!hasCode(cause, 'ENOENT')) throw cause;
    throw new SkeinError('FailedPrecondition', `${link} cannot have an IPv6 address: this kernel has no IPv6`, {
      cause,
    });
  }
}
