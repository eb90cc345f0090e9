import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { errorText, invalid, type Logger } from '../../base/index.ts';
import { isPublic } from '../../base/network/private.ts';
import {
  addressTowards,
  dataPathHost,
  defaultSwarmPort,
  formatHostPort,
  type Interfaces,
  managerAddress,
  type NodeAddresses,
  parseHostPort,
  resolveAddresses,
} from './addresses.ts';
import { addressLost, plaintextInPublic } from './errors.ts';
import type { MembershipState } from './state.ts';
import type { AddressChange } from './types.ts';

/** A host that boots may get its address later than the daemon starts. */
const patienceMs = 10_000;
const pollMs = 250;

/** @returns whether the user left the choice of the address to the node, so that it may change. */
export function choosesAddress(advertiseAddress: string): boolean {
  return isIP(parseHostPort(advertiseAddress, defaultSwarmPort).host) === 0;
}

/**
 * @param mayBePublic whether the swarm has WireGuard, or its user has accepted plaintext.
 * @throws SkeinError FailedPrecondition with `remedy` if a private node would begin to send plaintext at a public address.
 */
export function refuseBecomingPublic(
  from: NodeAddresses,
  to: NodeAddresses,
  mayBePublic: boolean,
  remedy: string,
): void {
  if (!mayBePublic && isPublic(to.dataPath) && !isPublic(from.dataPath)) throw plaintextInPublic(to.dataPath, remedy);
}

/**
 * @returns the membership with the host's new address, if it has lost the one that it advertised, for example because a DHCP
 * server gave it another one. An address that the user chose stays.
 */
export async function withCurrentAddress(
  state: MembershipState,
  mayBePublic: boolean,
  logger: Logger,
  signal: AbortSignal,
): Promise<MembershipState> {
  const { addresses } = state;
  if (state.choosesAddress !== true) return state;
  for (const deadline = performance.now() + patienceMs; linkOf(addresses.advertise.host) === undefined;) {
    if (performance.now() < deadline) {
      await sleep(pollMs, undefined, { signal });
      continue;
    }
    try {
      const next = await newAddresses(state, mayBePublic);
      logger.warn({ former: addresses.advertise.host, address: next.advertise.host }, 'this host has a new address');
      return { ...state, addresses: next };
    } catch (error) {
      logger.warn({ address: addresses.advertise.host, error: errorText(error) }, 'this host has lost its address');
      return state;
    }
  }
  return state;
}

async function newAddresses({ addresses, managers }: MembershipState, mayBePublic: boolean): Promise<NodeAddresses> {
  const { listen, advertise } = addresses;
  const own = formatHostPort(advertise);
  const other = managers.find((manager) => manager !== own);
  const host = other === undefined ? '' : await addressTowards(other);
  const listenAddress = formatHostPort(listen.host === advertise.host ? { ...listen, host: '0.0.0.0' } : listen);
  const dataPathAddress = addresses.dataPath === advertise.host ? '' : addresses.dataPath;
  const next = resolveAddresses({ listenAddress, advertiseAddress: host, dataPathAddress });
  refuseBecomingPublic(addresses, next, mayBePublic, 'run "skein swarm readdress"');
  return next;
}

function linkOf(address: string, interfaces: Interfaces = networkInterfaces()): string | undefined {
  return Object.keys(interfaces).find((name) => interfaces[name]?.some((info) => info.address === address));
}

/** @returns the membership with the links of its addresses; the same object if it has them already. */
export function withLinks(state: MembershipState, interfaces: Interfaces = networkInterfaces()): MembershipState {
  const links: Record<string, string> = {};
  for (const address of [state.addresses.advertise.host, state.addresses.dataPath]) {
    const link = linkOf(address, interfaces) ?? state.links?.[address];
    if (link !== undefined) links[address] = link;
  }
  return isDeepStrictEqual(links, state.links ?? {}) ? state : { ...state, links };
}

/** @returns the problem and its remedy if the host has lost an address, otherwise ''. It never had one behind NAT. */
export function addressProblem(
  { addresses, links = {} }: MembershipState,
  interfaces: Interfaces = networkInterfaces(),
): string {
  const isLost = (address: string) => address in links && linkOf(address, interfaces) === undefined;
  if (isLost(addresses.advertise.host)) return addressLost(addresses.advertise.host, '--advertise-addr');
  return isLost(addresses.dataPath) ? addressLost(addresses.dataPath, '--data-path-addr') : '';
}

/**
 * @returns the membership with the address that replaced a lost one, if the node chose it. It has to be on the same link: while
 * a private link is down, the swarm's traffic must not move to a public one.
 */
export async function withReplacedAddress(
  state: MembershipState,
  mayBePublic: boolean,
): Promise<MembershipState | undefined> {
  const { host } = state.addresses.advertise;
  const link = state.links?.[host];
  if (state.choosesAddress !== true || link === undefined || linkOf(host) !== undefined) return undefined;
  // Without a single new address that it may use, `addressProblem` tells the user what to do.
  const addresses = await newAddresses(state, mayBePublic).catch(() => undefined);
  const next = addresses?.advertise.host ?? '';
  return addresses && linkOf(next) === link && isIP(next) === isIP(host) ? { ...state, addresses } : undefined;
}

/** @returns the membership with the addresses that the user gave. @throws SkeinError InvalidArgument */
export function withChangedAddress(
  state: MembershipState,
  change: AddressChange,
  usesWireguard: boolean,
  interfaces: Interfaces = networkInterfaces(),
): MembershipState {
  const { listen, advertise, dataPath } = state.addresses;
  const given = change.advertiseAddress === '' ? advertise : parseHostPort(change.advertiseAddress, advertise.port);
  const resolved = resolveAddresses(
    {
      listenAddress: formatHostPort(listen),
      advertiseAddress: formatHostPort(given),
      dataPathAddress: change.dataPathAddress || dataPathHost(state.addresses),
    },
    interfaces,
  );
  const { host } = resolved.advertise;
  const addresses = listen.host === advertise.host ? { ...resolved, listen: { ...listen, host } } : resolved;
  const refuse = (why: string) => invalid(why);
  if (addresses.listen.host !== listen.host && linkOf(host, interfaces) === undefined)
    throw refuse(`this node listens on its advertised address, and ${host} is not an address of this host`);
  if (isIP(addresses.dataPath) !== isIP(dataPath))
    throw refuse(
      `the swarm's data path uses IPv${isIP(dataPath)}: give such an address instead of ${addresses.dataPath}`,
    );
  if (usesWireguard && dataPathHost(addresses) !== dataPathHost(state.addresses))
    throw refuse(
      `with WireGuard, the data path address cannot change to ${addresses.dataPath}: leave the swarm and join again`,
    );
  const manager = change.managerAddress === '' ? [] : [managerAddress(change.managerAddress)];
  // The user may confirm an address that has moved from a link to a NAT gateway.
  const named = [change.advertiseAddress && host, change.dataPathAddress && addresses.dataPath];
  const links = Object.entries(state.links ?? {}).filter(([address]) => !named.includes(address));
  return {
    ...state,
    ...(state.links && { links: Object.fromEntries(links) }),
    addresses,
    managers: [...new Set([...manager, ...state.managers])],
    ...(change.advertiseAddress !== '' && { choosesAddress: choosesAddress(change.advertiseAddress) }),
  };
}
