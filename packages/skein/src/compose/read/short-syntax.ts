/** Parses the short syntax of ports, volumes and restart policies in Compose files. */
import { isIPv6 } from 'node:net';
import { CommandError } from '../../base/command-error.ts';

/** A port of a service. */
export interface Port {
  /** The address of the nodes at which the port is open. Undefined for all. */
  readonly address?: string | undefined;
  readonly name?: string | undefined;
  readonly mode?: string | undefined;
  readonly target?: number | undefined;
  readonly published?: number | undefined;
  readonly protocol?: string | undefined;
}

const maxPort = 65535;

function portRange(text: string): [first: number, last: number] | undefined {
  const match = /^(\d+)(?:-(\d+))?$/.exec(text);
  if (!match) return undefined;
  const first = Number(match[1]);
  const last = Number(match[2] ?? first);
  return first <= last && last <= maxPort ? [first, last] : undefined;
}

/**
 * Parses `[[IP:][PUBLISHED]:]TARGET[/PROTOCOL]`, where each port may be a range.
 * @returns undefined if the text is not a port.
 */
export function parsePort(text: string): Port[] | undefined {
  const match = /^(?:(.*):)?([^:/]+)(?:\/(\w+))?$/.exec(text);
  const protocol = (match?.[3] ?? 'tcp').toLowerCase();
  if (!match?.[2] || !['tcp', 'udp', 'sctp'].includes(protocol)) return undefined;
  const target = portRange(match[2]);
  const before = match[1]?.split(':') ?? [];
  const host = before.pop() ?? '';
  const address = before.join(':').replace(/^\[|\]$/g, '');
  if (address !== '' && !isIPv6(address) && !/^\d+(\.\d+){3}$/.test(address)) return undefined;
  const published = host === '' ? undefined : portRange(host);
  if (!target || (host !== '' && !published)) return undefined;
  const ports = portPairs(target, published);
  return ports?.map(([to, from]) => ({
    ...listenAddress(address),
    mode: 'ingress',
    protocol,
    target: to,
    ...(from !== undefined && { published: from }),
  }));
}

export function listenAddress(ip: string): Pick<Port, 'address'> {
  const address = ip.replace(/^\[|\]$/g, '');
  return address === '' ? {} : { address };
}

/** Parses `published` of the long syntax: a range, or nothing for any port. */
export function publishedPorts(text: string): (number | undefined)[] | undefined {
  const range = portRange(text);
  return text === '' ? [undefined] : range && numbers(range);
}

type Range = readonly [first: number, last: number];

const numbers = ([first, last]: Range) => Array.from({ length: last - first + 1 }, (_none, index) => first + index);

/** Pairs two ranges. A single target gets every published port. The ports are sorted as text, as in Docker. */
function portPairs(target: Range, published: Range | undefined): [number, number | undefined][] | undefined {
  const targets = numbers(target);
  if (!published) return targets.map((to): [number, undefined] => [to, undefined]).sort(byText);
  const from = numbers(published);
  if (targets.length === 1) return from.map((port) => [target[0], port]);
  return from.length === targets.length
    ? targets.map((to, index): [number, number] => [to, from[index] ?? 0]).sort(byText)
    : undefined;
}

const byText = ([left]: readonly [number, unknown], [right]: readonly [number, unknown]): number =>
  String(left) < String(right) ? -1 : 1;

/** A mount of a service. */
export interface Volume {
  readonly type: string;
  readonly target?: string | undefined;
  readonly source?: string | undefined;
  readonly read_only?: boolean | undefined;
  readonly consistency?: string | undefined;
  readonly volume?: { readonly nocopy?: boolean | undefined; readonly subpath?: string | undefined } | undefined;
  readonly bind?:
    | {
        readonly propagation?: string | undefined;
        readonly create_host_path?: boolean | undefined;
        readonly recursive?: string | undefined;
      }
    | undefined;
  readonly image?: { readonly subpath?: string | undefined } | undefined;
  readonly tmpfs?: { readonly size?: number | undefined; readonly mode?: number | undefined } | undefined;
  readonly cluster?: object | undefined;
  /** Marks a bind mount in the short syntax, whose source `docker compose` creates. */
  readonly isShort?: boolean;
  /** Marks a bind mount whose source the file gives relative to the project. */
  readonly isRelative?: boolean;
}

const propagations = ['rprivate', 'private', 'rshared', 'shared', 'rslave', 'slave'];

/**
 * Parses `[SOURCE:]TARGET[:OPTION,…]`. A path is a bind mount, a name is a volume. @throws CommandError in docker's
 * words.
 */
export function parseVolume(text: string): Volume {
  if (text === '') throw new CommandError('invalid empty volume spec');
  const parts = text.split(':');
  const invalid = (what: string) => new CommandError(`invalid spec: ${text}: ${what}`);
  if (parts.includes('')) throw invalid('empty section between colons');
  if (parts.length > 3) throw invalid('too many colons');
  const [first = '', target, options = ''] = parts;
  if (target === undefined) return { type: 'volume', target: first };
  const words = options.split(',');
  const propagation = words.find((word) => propagations.includes(word));
  return {
    ...(/^[./~]/.test(first) ? { type: 'bind', isShort: true } : { type: 'volume' }),
    source: first,
    target,
    ...(words.findLast((word) => word === 'ro' || word === 'rw') === 'ro' && { read_only: true }),
    ...(words.includes('nocopy') && { volume: { nocopy: true } }),
    ...(propagation !== undefined && { bind: { propagation } }),
  };
}
