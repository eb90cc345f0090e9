/** One form for the rules of nft and of iptables, and the comparison of a packet with it. Pure. */
import { isIP } from 'node:net';
import { type Family, type NftExpression, Prefix } from '@skein/netlink';

/** Undefined: it depends on something that is unknown. */
export type Answer = boolean | undefined;

/** The address of a client that no rule or list names. */
export const stranger = 'stranger';

/** The facts that are known about a packet, in the words of nft. A list stands for any of its values. */
export interface Packet {
  readonly family: Family;
  readonly protocol: string;
  readonly saddr?: string;
  readonly daddr?: string | readonly string[] | undefined;
  /** `local` or `unicast`, as the routing table sees them. */
  readonly saddrType?: string;
  readonly daddrType?: string;
  readonly dport?: number | undefined;
  /** Before the translation. */
  readonly originalDaddr?: string | readonly string[] | undefined;
  readonly originalDport?: number | undefined;
  readonly iif?: string;
  readonly oif?: string;
  readonly iifgroup?: number;
  readonly oifgroup?: number;
  readonly state?: 'new' | 'established';
  readonly direction?: 'original';
  readonly isTranslated?: boolean;
  /** Of TCP. */
  readonly flags?: readonly number[];
  /** It is well-formed, within all limits, and has no forbidden content. */
  readonly isHarmless?: true;
}

export type Condition = (packet: Packet) => Answer;

export interface Rule {
  /** Lets a user find the rule. */
  readonly place: string;
  readonly conditions: readonly Condition[];
  /** `queue` leaves the verdict to a program, or is not understood. `translate` is that of NAT. */
  readonly verdict: 'accept' | 'drop' | 'return' | 'jump' | 'goto' | 'queue' | 'translate' | undefined;
  /** The name of the chain for `jump` and `goto`. */
  readonly calls: string | undefined;
  /** It counts, limits or reads packets, so a sample of them gives a wrong result. */
  readonly needsAll: boolean;
  /** It tells the packets of one tunnel apart: by rate, size or content. */
  readonly isSelective: boolean;
}

export interface Chain {
  /** Includes the table. */
  readonly name: string;
  /** Of its table: `ip`, `ip6`, `inet`, `netdev` or `bridge`. */
  readonly family: string;
  /** Only a chain that the kernel calls has one. */
  readonly hook:
    | { readonly name: string; readonly priority: number; readonly isNat: boolean; readonly drops: boolean }
    | undefined;
  readonly rules: readonly Rule[];
}

export interface Firewall {
  /** By name. */
  readonly chains: ReadonlyMap<string, Chain>;
  /** The errors of commands that list rules. These rules may do anything. */
  readonly unread: readonly string[];
}

/** @returns the chains that the kernel calls for packets of this family. */
export const baseChains = ({ chains }: Firewall, family: Family): Chain[] =>
  [...chains.values()].filter((chain) => chain.hook && chain.family !== (family === 'ipv4' ? 'ip6' : 'ip'));

export const all = (answers: readonly Answer[]): Answer =>
  !answers.includes(false) && (answers.includes(undefined) ? undefined : true);
export const some = (answers: readonly Answer[]): Answer =>
  answers.includes(true) || (answers.includes(undefined) ? undefined : false);
export const not = (answer: Answer): Answer => (answer === undefined ? undefined : !answer);

export function matches({ conditions }: Pick<Rule, 'conditions'>, packet: Packet): Answer {
  let answer: Answer = true;
  for (const condition of conditions) {
    const holds = condition(packet);
    if (holds === false) return false;
    if (holds === undefined) answer = undefined;
  }
  return answer;
}

export const unknown: Condition = () => undefined;
export const negated =
  (condition: Condition): Condition =>
  (packet) =>
    not(condition(packet));
/** A condition whose answer is known for harmless packets. */
export const ifHarmless =
  (answer: boolean): Condition =>
  ({ isHarmless }) =>
    isHarmless && answer;

type Value = string | number | boolean;

/** @returns the answer on which all values of a fact agree. */
export function forValues<Each extends Value>(
  values: Each | readonly Each[] | undefined,
  test: (value: Each) => Answer,
): Answer {
  if (values === undefined) return undefined;
  if (typeof values !== 'object') return test(values);
  const [first, ...others] = values.map(test);
  return others.every((answer) => answer === first) ? first : undefined;
}

export const factIn =
  (fact: keyof Packet, right: NftExpression): Condition =>
  (packet) =>
    forValues<Value>(packet[fact], (value) => isIn(value, right));

interface Compound {
  readonly set?: readonly NftExpression[];
  readonly elem?: { readonly val: NftExpression };
  readonly range?: readonly [Value, Value];
  readonly prefix?: { readonly addr: string; readonly len: number };
}

/** @param right a value, a pattern of names, a subnet, a range or a set of these, in the JSON of nft. */
function isIn(value: Value, right: NftExpression): Answer {
  if (typeof right === 'string' && right.endsWith('*')) {
    return right.endsWith('\\*') ? value === `${right.slice(0, -2)}*` : String(value).startsWith(right.slice(0, -1));
  }
  if (typeof right !== 'object' || right === null) return right === value;
  const { set, elem, range, prefix }: Compound = Array.isArray(right) ? { set: right } : (right as Compound);
  if (set) return some(set.map((each) => isIn(value, each)));
  if (elem) return isIn(value, elem.val);
  if (value === stranger) return prefix?.len === 0 || (isMostOfIpv4({ prefix, range }) ? undefined : false);
  if (prefix) return isIP(String(value)) ? Prefix.of(prefix.addr, prefix.len).contains(String(value)) : undefined;
  if (!range) return undefined;
  const [first, last, it] = [...range, value].map(orderOf);
  return first === undefined || last === undefined || it === undefined ? undefined : first <= it && it <= last;
}

/** A rule may name all but a few clients by halves or quarters of the internet. Lists of reserved addresses have smaller parts. */
function isMostOfIpv4({ prefix, range }: { [Key in 'prefix' | 'range']: Compound[Key] }): boolean {
  if (prefix) return isIP(prefix.addr) === 4 && prefix.len <= 2;
  const [first = 0n, last = 0n] = range && isIP(String(range[0])) === 4 ? range.map(orderOf) : [];
  return last - first + 1n >= 2n ** 30n;
}

function orderOf(value: Value): bigint | undefined {
  if (typeof value === 'number') return BigInt(value);
  const address = String(value);
  return isIP(address) ? Prefix.of(address, 0).indexOf(address) : undefined;
}

const flagNames = ['fin', 'syn', 'rst', 'psh', 'ack', 'urg', 'ecn', 'cwr'];

/** @returns the bits of the TCP flags that a text names. */
export const tcpFlags = (text: string): number =>
  flagNames.reduce((bits, name, index) => (text.toLowerCase().includes(name) ? bits | (1 << index) : bits), 0);
