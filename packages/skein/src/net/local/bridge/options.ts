/** The driver options of bridge networks (`docker network create --opt`). */
import { isIP, isIPv4, isIPv6 } from 'node:net';
import { normalizeAddress } from '@skein/netlink/ip';
import { invalid } from '../../../base/index.ts';
import { defaultBridgeName } from '../../links/names.ts';
import { isMatchableLink } from '../../nftables/link-names.ts';
import { checkInterfaceName, isLinkName } from '../node/endpoint-options.ts';

const prefix = 'com.docker.network.';
const optionNames = {
  link: `${prefix}bridge.name`,
  mtu: `${prefix}driver.mtu`,
  connections: `${prefix}bridge.enable_icc`,
  masquerade: `${prefix}bridge.enable_ip_masquerade`,
  hostAddress: `${prefix}bridge.host_binding_ipv4`,
  ipv4Mode: `${prefix}bridge.gateway_mode_ipv4`,
  ipv6Mode: `${prefix}bridge.gateway_mode_ipv6`,
  noHostAddress: `${prefix}bridge.inhibit_ipv4`,
  trustedLinks: `${prefix}bridge.trusted_host_interfaces`,
  interfacePrefix: `${prefix}container_iface_prefix`,
  ipv4Source: `${prefix}host_ipv4`,
  ipv6Source: `${prefix}host_ipv6`,
} as const;
export const linkOption = optionNames.link;
/** Docker uses this one internally. */
const defaultBridge = `${prefix}bridge.default_bridge`;
export const plainMtu = 1500;
/** Minimum MTU of an IPv4 link (RFC 791), and the maximum of a Linux bridge (ETH_MAX_MTU). */
const mtuRange = { minimum: 68, maximum: 65_535 } as const;
/** Room for a number after the prefix (IFNAMSIZ). */
const longestPrefix = 12;
/** The values that Go's strconv.ParseBool accepts. */
const booleans: ReadonlyMap<string, boolean> = new Map([
  ...['1', 't', 'T', 'true', 'TRUE', 'True'].map((text) => [text, true] as const),
  ...['0', 'f', 'F', 'false', 'FALSE', 'False'].map((text) => [text, false] as const),
]);

/** The options of the default network. */
export const defaultBridgeOptions: Readonly<Record<string, string>> = { [optionNames.link]: defaultBridgeName };

/**
 * How packets reach containers from outside the bridge.
 * - `nat`: through published ports of the host.
 * - `nat-unprotected`: also at every port of containers' own addresses.
 * - `routed`: at published ports of containers' own addresses. The host translates nothing.
 * - `isolated`: not at all. The host has no address on the bridge.
 */
export type GatewayMode = (typeof gatewayModes)[number];
const gatewayModes = ['nat', 'nat-unprotected', 'routed', 'isolated'] as const;
const isGatewayMode = (text: string): text is GatewayMode => gatewayModes.some((mode) => mode === text);

export interface BridgeSettings {
  /** Name of the link; undefined = derived from the network's ID. */
  readonly link: string | undefined;
  readonly mtu: number;
  /** Containers do not reach each other. */
  readonly isolated: boolean;
  /** Packets to the outside get the host's address. */
  readonly masquerades: boolean;
  /** Ports without an address are published on this one. Undefined = on all. */
  readonly hostAddress: string | undefined;
  readonly modes: { readonly ipv4: GatewayMode; readonly ipv6: GatewayMode };
  /** The host has no IPv4 address on the bridge. The gateway is another machine or container. */
  readonly noHostAddress: boolean;
  /** Links of the host whose packets may go to published ports at containers' own addresses. */
  readonly trustedLinks: readonly string[];
  /** Packets to the outside get this address of the host. Undefined = that of the outgoing link. */
  readonly sources: { readonly ipv4: string | undefined; readonly ipv6: string | undefined };
}

/** By option: returns why a value is invalid, '' if it is valid. */
const problemOf: Readonly<Record<string, (value: string) => string>> = {
  [optionNames.link]: (value) => (value === '' ? '' : linkProblem(value)),
  [optionNames.mtu]: (value) => (value === '' || Number(value) === 0 || isMtu(Number(value)) ? '' : 'invalid MTU'),
  [optionNames.connections]: booleanProblem,
  [optionNames.masquerade]: booleanProblem,
  [optionNames.noHostAddress]: booleanProblem,
  [optionNames.hostAddress]: (value) => (isIP(value) ? '' : 'nil ip'),
  [optionNames.ipv4Mode]: modeProblem,
  [optionNames.ipv6Mode]: modeProblem,
  [optionNames.trustedLinks]: (value) => linksIn(value).map(linkProblem).find(Boolean) ?? '',
  [optionNames.interfacePrefix]: (value) => (value.length <= longestPrefix ? '' : 'too long'),
  [optionNames.ipv4Source]: (value) => (isIPv4(value) ? '' : 'nil ip'),
  [optionNames.ipv6Source]: (value) => (isIPv6(value) ? '' : 'nil ip'),
  [defaultBridge]: (value) => (booleans.get(value) === false ? '' : 'only the network "bridge" is the default one'),
};

function booleanProblem(value: string): string {
  return booleans.has(value) ? '' : `strconv.ParseBool: parsing "${value}": invalid syntax`;
}

const linksIn = (list: string): string[] => list.split(':').filter(Boolean);

function linkProblem(name: string): string {
  const isUsable = isLinkName(name) && isMatchableLink(name) && !/\p{Cc}/u.test(name);
  return isUsable ? '' : 'invalid interface name: use up to 15 letters, digits, dots, hyphens and underscores';
}

function modeProblem(value: string): string {
  return isGatewayMode(value) ? '' : `unknown gateway mode ${value}`;
}

/** @returns the names of the options that look meaningful, but have no effect on a bridge. */
export function unknownBridgeOptions(options: Readonly<Record<string, string>>): string[] {
  const isOfOtherDriver = (name: string): boolean => /^(parent$|macvlan_|ipvlan_)/.test(name);
  return Object.keys(options).filter((name) => isOfOtherDriver(name) || (name.startsWith(prefix) && !problemOf[name]));
}

/** @throws SkeinError InvalidArgument for invalid values and combinations. */
export function checkBridgeOptions(
  options: Readonly<Record<string, string>>,
  network: { readonly internal: boolean; readonly hasIpv6: boolean },
): void {
  for (const [name, value] of Object.entries(options)) if (name.startsWith(prefix)) checkValue(name, value);
  checkCommonOptions(options);
  const { modes } = bridgeSettings(options);
  if (!network.internal && Object.values(modes).includes('isolated')) {
    throw invalid("gateway mode 'isolated' can only be used for an internal network");
  }
  if (network.hasIpv6 && modes.ipv4 === 'routed' && modes.ipv6 !== 'routed') {
    const remedy = `set ${optionNames.ipv6Mode}=routed as well`;
    throw invalid(`a network that routes IPv4 cannot translate IPv6 addresses: ${remedy}`);
  }
}

/** Checks the options that all drivers have. @throws SkeinError InvalidArgument for invalid values. */
export function checkCommonOptions(options: Readonly<Record<string, string>>): void {
  for (const name of [optionNames.mtu, optionNames.interfacePrefix]) checkValue(name, options[name] ?? '');
  checkInterfaceName(`${interfacePrefixOf(options)}0`);
}

function checkValue(name: string, value: string): void {
  const why = problemOf[name]?.(value);
  if (why) throw invalid(`failed to parse ${name} value: ${value} (${why})`);
}

/** @returns the settings that valid options mean, with Docker's defaults. */
export function bridgeSettings(options: Readonly<Record<string, string>>): BridgeSettings {
  const isOn = (name: string): boolean | undefined => booleans.get(options[name] ?? '');
  const mode = (name: string): GatewayMode => {
    const value = options[name] ?? '';
    return isGatewayMode(value) ? value : 'nat';
  };
  const address = (name: string): string | undefined => {
    const value = options[name] ?? '';
    return isIP(value) ? normalizeAddress(value) : undefined;
  };
  return {
    link: options[optionNames.link] || undefined,
    mtu: mtuOf(options) ?? plainMtu,
    isolated: isOn(optionNames.connections) === false,
    masquerades: isOn(optionNames.masquerade) !== false,
    hostAddress: address(optionNames.hostAddress),
    modes: { ipv4: mode(optionNames.ipv4Mode), ipv6: mode(optionNames.ipv6Mode) },
    noHostAddress: isOn(optionNames.noHostAddress) === true,
    // Earlier versions stored any text, and one name that nft refuses would fail the rules of all networks.
    trustedLinks: linksIn(options[optionNames.trustedLinks] ?? '').filter(isMatchableLink),
    sources: { ipv4: address(optionNames.ipv4Source), ipv6: address(optionNames.ipv6Source) },
  };
}

/** @returns whether some hosts reach published ports at containers' own addresses. */
export function allowsDirect(options: Readonly<Record<string, string>>): boolean {
  const { modes, trustedLinks } = bridgeSettings(options);
  return trustedLinks.length > 0 || Object.values(modes).includes('routed');
}

/** @returns the beginning of the names of containers' interfaces. */
export function interfacePrefixOf(options: Readonly<Record<string, string>>): string {
  return options[optionNames.interfacePrefix] || 'eth';
}

/** @returns the option that sets an MTU. */
export const mtuOption = (mtu: number): Record<string, string> => ({ [optionNames.mtu]: String(mtu) });

/** @returns undefined if the options do not set an MTU. */
export function mtuOf(options: Readonly<Record<string, string>>): number | undefined {
  const mtu = Number(options[optionNames.mtu]);
  return isMtu(mtu) ? mtu : undefined;
}

const isMtu = (mtu: number): boolean => Number.isInteger(mtu) && mtu >= mtuRange.minimum && mtu <= mtuRange.maximum;
