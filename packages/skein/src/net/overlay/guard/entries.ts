/** The keys and values of the maps in guard.bpf.c, as hexadecimal text so that they can be compared. Pure. */
import { createHash } from 'node:crypto';
import { formatAddress, formatMac, parseAddress, parseMac } from '@skein/netlink';
import { type Access, type Member, type Protocol, portProtocols, type Verdict } from '../../../base/policy/index.ts';
import type { GuardedPeer, GuardedPort, VerdictCount } from './types.ts';

/** Key → value. */
export type Entries = Map<string, string>;

/** In the order of `enum verdict` and `enum kind`. */
const verdicts: readonly Verdict[] = ['deny', 'audit', 'allow'];
const kinds: readonly Protocol[] = [...portProtocols, 'icmp', 'other'];
const pagePorts = 256;
const allPorts = 65_536;
const identitySize = 8;
const nameSize = 512;
const mappedPrefix = '00000000000000000000ffff';

export const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
export const bytesOf = (text: string): Uint8Array => Buffer.from(text, 'hex');
/** Numbers are little-endian, like the BPF objects that Skein loads. */
const number = (value: number | bigint, size: number): string =>
  hex(new Uint8Array(BigUint64Array.of(BigInt(value)).buffer, 0, size));
const digest = (text: string): string => hex(createHash('sha256').update(text).digest().subarray(0, identitySize));

/** Load balancers, and endpoints whose hosts publish no names. */
export const nameless: Member = { name: '', stack: '', standalone: false };
export const memberText = ({ name, stack, standalone }: Member): string => JSON.stringify([name, stack, standalone]);
/** A digest, so that the next daemon arrives at the same number without any state. */
export const identityOf = (member: Member): string =>
  member.name === '' ? number(0, identitySize) : digest(memberText(member));

export const indexKey = (index: number): string => number(index, 4);
export const settingsKey = indexKey(0);
/** struct settings. @param unseenUntil in ns of `process.hrtime`. */
export const settingsValue = (isEnforced: boolean, unseenUntil: bigint): string =>
  number(unseenUntil, 8) + number(isEnforced ? 0 : 1, 8);
/** @param time in ns of `process.hrtime`, so that no daemon repeats the number of an earlier one. */
export const generationValue = (time: bigint): string => number(time, 8);

/** struct address */
export function addressKey(address: string): string {
  const bytes = parseAddress(address);
  return (bytes.length === 4 ? mappedPrefix : '') + hex(bytes);
}

/** struct name. @returns undefined if it is too long. The next daemon then has to wait for the member's record. */
export function nameValue(member: Member): string | undefined {
  const text = Buffer.from(memberText(member));
  return text.length > nameSize ? undefined : hex(text).padEnd(2 * nameSize, '20');
}

export function decodeName(value: string): Member {
  const [name, stack, standalone] = JSON.parse(Buffer.from(value, 'hex').toString()) as [string, string, boolean];
  return { name, stack, standalone };
}

/** struct access, and the pages that it refers to. */
export interface EncodedAccess {
  readonly value: string;
  readonly pages: Entries;
  /** It allows everything. */
  readonly isOpen: boolean;
}

interface Span {
  readonly first: number;
  readonly last: number;
  readonly verdict: Verdict;
}

const widthOf = ({ first, last }: Span): number => last - first + 1;

export function encodeAccess(access: Access): EncodedAccess {
  const table = digest(JSON.stringify(access));
  const pages: Entries = new Map();
  const all = kinds.map((kind) => spansOf(access, kind));
  const parts = all.map((spans, kind) => {
    // Pages cost memory and a lookup. So the most common verdict and the widest exception do without them.
    const portsWith = (verdict: Verdict): number =>
      spans.reduce((sum, span) => sum + (span.verdict === verdict ? widthOf(span) : 0), 0);
    const outside = verdicts.reduce((most, each) => (portsWith(each) > portsWith(most) ? each : most));
    const exceptions = spans.filter(({ verdict }) => verdict !== outside).sort((a, b) => widthOf(b) - widthOf(a));
    const [inside = { first: 0, last: 0, verdict: outside }, ...paged] = exceptions;
    for (const [page, content] of pagesOf(paged, outside))
      pages.set(table + number(kind, 4) + number(page, 4), hex(content));
    const pair = Uint8Array.of(verdicts.indexOf(inside.verdict), verdicts.indexOf(outside));
    return number(inside.first, 2) + number(inside.last, 2) + hex(pair) + number(Math.min(paged.length, 1), 2);
  });
  return { value: table + parts.join(''), pages, isOpen: all.flat().every(({ verdict }) => verdict === 'allow') };
}

/** @returns ranges that cover all ports. */
function spansOf(access: Access, kind: Protocol): Span[] {
  if (kind === 'icmp' || kind === 'other') return [{ first: 0, last: allPorts - 1, verdict: access[kind] }];
  const spans: Span[] = [];
  let next = 0;
  for (const range of access.ports.filter(({ protocol }) => protocol === kind)) {
    spans.push({ first: next, last: range.first - 1, verdict: 'deny' }, range);
    next = range.last + 1;
  }
  return [...spans, { first: next, last: allPorts - 1, verdict: 'deny' } as const].filter((span) => widthOf(span) > 0);
}

function pagesOf(spans: readonly Span[], outside: Verdict): Map<number, Uint8Array> {
  const pages = new Map<number, Uint8Array>();
  for (const { first, last, verdict } of spans) {
    for (let page = Math.floor(first / pagePorts); page * pagePorts <= last; page++) {
      const content = pages.get(page) ?? new Uint8Array(pagePorts).fill(verdicts.indexOf(outside));
      const start = page * pagePorts;
      pages.set(page, content.fill(verdicts.indexOf(verdict), Math.max(0, first - start), last + 1 - start));
    }
  }
  return pages;
}

/** struct pair, of two identities. */
export const pairKey = (server: string, client: string): string => server + client;

/** struct member */
export const memberValue = (identity: string, mac: string, isLocal: boolean, others: EncodedAccess): string =>
  identity + hex(parseMac(mac)) + hex(Uint8Array.of(Number(others.isOpen), Number(isLocal))) + others.value;

/** @returns undefined for an endpoint of this host, or one without a known name. */
export function decodePeer(key: string, value: string, names: ReadonlyMap<string, Member>): GuardedPeer | undefined {
  const bytes = Buffer.from(value, 'hex');
  const member = names.get(hex(bytes.subarray(0, identitySize)));
  if (member === undefined || bytes[15] !== 0) return undefined;
  const address = Buffer.from(key.startsWith(mappedPrefix) ? key.slice(mappedPrefix.length) : key, 'hex');
  return { address: formatAddress(address), mac: formatMac(bytes.subarray(identitySize, 14)), member };
}

/** struct port */
export function portValue(
  member: string,
  { addresses, bridgeMac }: Pick<GuardedPort, 'addresses' | 'bridgeMac'>,
): string {
  const [ipv4 = '0.0.0.0', ipv6 = ipv4] = addresses;
  return member + addressKey(ipv4) + addressKey(ipv6) + hex(parseMac(bridgeMac)) + number(0, 2);
}

/** struct attempt, and its count. */
export function decodeAttempt(
  key: Uint8Array,
  value: Uint8Array,
  names: ReadonlyMap<string, Member>,
): Omit<VerdictCount, 'networkId'> {
  const bytes = Buffer.from(key);
  const memberAt = (offset: number): Member =>
    names.get(hex(bytes.subarray(offset, offset + identitySize))) ?? nameless;
  return {
    client: memberAt(identitySize),
    server: memberAt(0),
    protocol: kinds[bytes.readUInt16LE(20)] ?? 'other',
    port: bytes.readUInt32LE(16),
    verdict: verdicts[bytes.readUInt16LE(22)] === 'audit' ? 'audit' : 'deny',
    count: decodeCount(value),
  };
}

export const decodeCount = (value: Uint8Array): number => Number(Buffer.from(value).readBigUInt64LE());
