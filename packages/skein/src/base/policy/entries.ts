/** The lists in `skein.policy.from` and `skein.policy.egress`: reading them, and writing their items. */
import { isIPv6 } from 'node:net';
import { invalid } from '../errors.ts';
import { formatSubnet, parseAddress, parseAddressOrSubnet } from '../network/subnet.ts';
import { didYouMean } from '../text/closest.ts';
import { printable } from '../text/printable.ts';
import { type Entry, type PortRange, type Protocol, portProtocols } from './types.ts';

export const maxEntries = 1000;
export const maxValueLength = 65_536;
export const lastPort = 65_535;
const maxNameLength = 255;
const shownLength = 80;
const none = 'none';
const places = ['internet', 'host'];

/** @returns a user's text for an error message. */
export function quoted(text: string): string {
  return `"${printable(text.length > shownLength ? `${text.slice(0, shownLength)}…` : text)}"`;
}

/** @param stack the stack of the label's service or network, or empty. @throws SkeinError InvalidArgument */
export function parseFrom(value: string, stack: string): Entry[] {
  return itemsOf(value).map((text) => {
    const colon = text.indexOf(':');
    const name = colon < 0 ? text : text.slice(0, colon);
    return entryOf(text, fullName(name, text, stack), colon < 0 ? undefined : text.slice(colon + 1));
  });
}

/** @throws SkeinError InvalidArgument */
export function parseEgress(value: string): Entry[] {
  return itemsOf(value).map((text) => {
    const [target, ports] = splitDestination(text);
    return entryOf(text, places.includes(target) ? target : subnetOf(target, text), ports);
  });
}

function itemsOf(value: string): string[] {
  if (value.length > maxValueLength)
    throw invalid(`it has ${value.length} characters, and the limit is ${maxValueLength}: use * or wider ranges`);
  if (value.trim() === none) return [];
  const items = value.split(',').map((item) => item.trim());
  if (items.length > maxEntries)
    throw invalid(`it has ${items.length} items, and the limit is ${maxEntries}: use * or wider ranges`);
  if (value.trim() === '') throw invalid('it is empty: write "none" to allow nothing, or remove the label');
  for (const item of items) {
    if (item === '') throw invalid(`${quoted(value)} has an empty item: remove the extra comma`);
    if (item === none) throw invalid('"none" must stand alone: remove it, or the other items');
    if (/\s/.test(item)) {
      const repaired = item.replace(/\s+/g, ' ').replace(/ ?: ?/g, ':').replaceAll(' ', ', ');
      throw invalid(`${quoted(item)} contains a space (did you mean ${quoted(repaired)}?)`);
    }
  }
  return items;
}

function fullName(name: string, item: string, stack: string): string {
  const isLiteral = name.startsWith('/');
  const bare = isLiteral ? name.slice(1) : name;
  if (bare.length > maxNameLength) throw invalid(`the name ${quoted(bare)} is longer than ${maxNameLength} characters`);
  if (parseAddress(bare.split('/')[0] ?? '') !== undefined || isIPv6(item))
    throw invalid(`${quoted(item)} is an address: name a service or container instead`);
  if (!/^(?:[a-zA-Z0-9][\w.-]*\*?|\*)$/.test(bare))
    throw invalid(`${quoted(item)} is not NAME[:PORT[-PORT][/udp]]: write "api", "api:5432" or "monitoring_*:9187"`);
  return isLiteral || stack === '' || bare.includes('_') ? bare : `${stack}_${bare}`;
}

/** An IPv6 address has colons of its own. Ports follow it only after a prefix length or a bracket. */
function splitDestination(text: string): [target: string, ports: string | undefined] {
  if (isIPv6(text)) return [text, undefined];
  const match = /^\[([^\]]*)\](?::(.*))?$/.exec(text) ?? /^([\da-fA-F:.]+\/\d+|[^:]*)(?::(.*))?$/.exec(text);
  return [match?.[1] ?? text, match?.[2]];
}

function subnetOf(target: string, item: string): string {
  const subnet = parseAddressOrSubnet(target);
  if (subnet === undefined)
    throw invalid(
      `${quoted(item)} is not a subnet, "internet" or "host"${didYouMean(target, [...places, none])}: ` +
        'write "10.20.0.0/16:443" or "[2001:db8::1]:443". DNS names are not supported',
    );
  const canonical = formatSubnet(subnet);
  // 10.0.0.5/8 may mean the address or the subnet. Guessing would open 16 million addresses.
  if (parseAddress(target.split('/')[0] ?? '') !== subnet.base)
    throw invalid(`${quoted(target)} is not the start of its subnet (did you mean "${canonical}"?)`);
  return canonical;
}

function entryOf(text: string, target: string, ports: string | undefined): Entry {
  return ports === undefined ? { text, target } : { text, target, ports: parsePorts(ports, text) };
}

/** Reads `PORT[-PORT][/PROTOCOL]`. @param item the text around it, for errors. @throws SkeinError InvalidArgument */
export function parsePorts(text: string, item: string): PortRange {
  const match = /^(\d+)(?:-(\d+))?(?:\/(.*))?$/.exec(text);
  if (match === null)
    throw invalid(`${quoted(item)} has no valid port: write PORT, PORT-PORT or PORT/udp after the colon`);
  const [first, last, written] = [Number(match[1]), Number(match[2] ?? match[1]), match[3] ?? 'tcp'];
  const protocol = portProtocols.find((known) => known === written);
  if (protocol === undefined)
    throw invalid(`${quoted(item)} has an unknown protocol${didYouMean(written, portProtocols)}: use tcp, udp or sctp`);
  if ([first, last].some((port) => port < 1 || port > lastPort))
    throw invalid(`${quoted(item)} has a port outside 1 to ${lastPort}`);
  if (first > last) throw invalid(`${quoted(item)} has a reversed range (did you mean "${last}-${first}"?)`);
  return { protocol, first, last };
}

/** @returns the one port of a connection as a range; undefined for protocols without ports. */
export function portsOf(protocol: Protocol, port: number): PortRange | undefined {
  return protocol === 'icmp' || protocol === 'other' || port === 0 ? undefined : { protocol, first: port, last: port };
}

function portSuffix(ports: PortRange | undefined): string {
  if (ports === undefined) return '';
  const range = ports.first === ports.last ? `${ports.first}` : `${ports.first}-${ports.last}`;
  return ports.protocol === 'tcp' ? `:${range}` : `:${range}/${ports.protocol}`;
}

/** @returns the shortest item that `parseFrom` reads as `name` in a label of `stack`. */
export function formatFromEntry(name: string, ports: PortRange | undefined, stack: string): string {
  const short = stack !== '' && name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : '';
  if (short !== none && /^[a-zA-Z][a-zA-Z0-9.-]*$/.test(short)) return short + portSuffix(ports);
  const needsSlash = name === none || (stack !== '' && !name.includes('_'));
  return (needsSlash ? '/' : '') + name + portSuffix(ports);
}

/** @param target `internet`, `host`, an address or a subnet. */
export function formatEgressEntry(target: string, ports: PortRange | undefined): string {
  return (isIPv6(target) && ports !== undefined ? `[${target}]` : target) + portSuffix(ports);
}

export function formatList(items: readonly string[]): string {
  return items.length === 0 ? none : items.join(', ');
}
