/**
 * Finds rules of other programs that certainly drop packets to a port. A rule with conditions that this file does not
 * understand may accept or drop. Then there is no finding, because a wrong one costs more trust than a missing one.
 */
import { isIPv4 } from 'node:net';
import {
  type NetworkNamespace,
  Nftables,
  type NftObject,
  type NftRule,
  type NftStatement,
  Prefix,
} from '@skein/netlink';
import { foreignTableNames, placeOf } from '../../net/user-rules/index.ts';

/** @returns the tables of other programs that can drop IP packets. */
export function foreignTables(namespace: NetworkNamespace): NftObject[] {
  using nft = Nftables.open(namespace);
  return foreignTableNames(nft)
    .filter(({ family }) => ['ip', 'ip6', 'inet'].includes(family))
    .flatMap((table) => nft.list(table));
}

/** @returns the place of a rule that drops packets, or nothing. */
export function dropRule(object: NftObject): string[] {
  if (!('rule' in object) || !object.rule.expr.some((statement) => 'drop' in statement || 'reject' in statement))
    return [];
  return [placeOf(object.rule)];
}

/** A packet as a firewall sees it. */
export interface FilteredPacket {
  /** Otherwise it opens a connection. */
  readonly isReply?: boolean;
  readonly protocol: string;
  /** Destination port at the hook. */
  readonly port: number;
  /** The links of a container's packet to the outside. Its destination is not translated. */
  readonly way?: { readonly from: string; readonly to: string };
  /** Its IPv4 addresses, if they are known. */
  readonly addresses?: { readonly saddr: string; readonly daddr: string };
}

type Answer = 'yes' | 'no' | 'maybe';
type Verdict = { readonly drops: string } | 'accept' | 'continue' | 'unknown';

/** Statements that every packet passes. Others may end the rule for some, such as `limit`, `ct count` and `quota`. */
const unconditional = new Set([
  ...['accept', 'drop', 'reject', 'return', 'continue', 'jump', 'goto'],
  ...['counter', 'log', 'mangle'],
]);
/** Jumps deeper than this are not followed. */
const maximumDepth = 16;

/**
 * @param objects tables without Skein's.
 * @returns where an IPv4 packet is dropped at this hook, or undefined.
 */
export function droppedBy(
  objects: readonly NftObject[],
  hook: 'prerouting' | 'forward' | 'input' | 'output',
  packet: FilteredPacket,
): string | undefined {
  const rules = objects.flatMap((object) => ('rule' in object ? object.rule : []));
  for (const object of objects) {
    if (!('chain' in object) || object.chain.hook !== hook || object.chain.type !== 'filter') continue;
    const { family, table, name, policy } = object.chain;
    if (family === 'ip6') continue;
    const verdict = evaluate(rules, { family, table, name }, packet, 0);
    if (typeof verdict === 'object') return verdict.drops;
    if (verdict === 'continue' && policy === 'drop') return `policy drop of table ${family} ${table}, chain ${name}`;
  }
  return undefined;
}

/** @returns the rule that certainly changes the destination of an IPv4 packet from outside, or undefined. */
export function divertedBy(objects: readonly NftObject[], packet: FilteredPacket): string | undefined {
  // To the search, a rule that translates is one that drops: both end the packet's way.
  const asFilter = objects.map((object): NftObject => {
    if ('chain' in object) return { chain: { ...object.chain, type: object.chain.type === 'nat' ? 'filter' : 'nat' } };
    if (!('rule' in object)) return object;
    return {
      rule: { ...object.rule, expr: object.rule.expr.map((each) => (isDiversion(each) ? { drop: null } : each)) },
    };
  });
  return droppedBy(asFilter, 'prerouting', packet);
}

/** iptables-nft keeps its targets as `xt`. */
function isDiversion(statement: NftStatement): boolean {
  const { xt } = statement as { xt?: { name?: string } | null };
  return 'dnat' in statement || 'redirect' in statement || ['DNAT', 'REDIRECT'].includes(xt?.name ?? '');
}

interface ChainName {
  readonly family: string;
  readonly table: string;
  readonly name: string;
}

function evaluate(rules: readonly NftRule[], chain: ChainName, packet: FilteredPacket, depth: number): Verdict {
  if (depth > maximumDepth) return 'unknown';
  const own = rules.filter(
    (rule) => rule.chain === chain.name && rule.table === chain.table && rule.family === chain.family,
  );
  let isUncertain = false;
  for (const rule of own) {
    const matches = matchOf(rule.expr, packet);
    if (matches === 'no') continue;
    const verdict = verdictOf(rules, rule, packet, depth);
    if (verdict === 'continue') continue;
    // A rule that may drop the packet proves nothing. After a rule that may accept or return it, no later rule is certain to see it.
    if (matches === 'maybe' || verdict === 'unknown') {
      isUncertain ||= typeof verdict !== 'object';
      continue;
    }
    if (isUncertain) return 'unknown';
    return verdict === 'return' ? 'continue' : verdict;
  }
  return isUncertain ? 'unknown' : 'continue';
}

function verdictOf(
  rules: readonly NftRule[],
  rule: NftRule,
  packet: FilteredPacket,
  depth: number,
): Verdict | 'return' {
  const { family, table } = rule;
  for (const statement of rule.expr as readonly Record<string, unknown>[]) {
    if ('accept' in statement) return 'accept';
    if ('return' in statement) return 'return';
    if ('drop' in statement || 'reject' in statement) return { drops: placeOf(rule) };
    const next = (statement.jump ?? statement.goto) as { target?: string } | undefined;
    if (next?.target !== undefined) return evaluate(rules, { family, table, name: next.target }, packet, depth + 1);
    if ('vmap' in statement || 'queue' in statement || 'xt' in statement) return 'unknown';
  }
  return 'continue';
}

export function matchOf(expressions: readonly NftStatement[], packet: FilteredPacket): Answer {
  const answers = expressions.map((statement) => answerOf(statement as Record<string, unknown>, packet));
  if (answers.includes('no')) return 'no';
  return answers.includes('maybe') ? 'maybe' : 'yes';
}

function answerOf(statement: Record<string, unknown>, packet: FilteredPacket): Answer {
  const { protocol, port, way, addresses, isReply } = packet;
  const { match } = statement as { match?: { op: string; left: Record<string, never>; right: unknown } };
  if (match === undefined) return Object.keys(statement).every((name) => unconditional.has(name)) ? 'yes' : 'maybe';
  const { payload, meta, ct } = match.left as unknown as {
    payload?: { protocol: string; field: string };
    meta?: { key: string };
    ct?: { key: string };
  };
  const isEqual = (value: string | number): Answer => equal(match.op, match.right, value);
  if (payload?.field === 'dport') {
    return payload.protocol === 'th' || payload.protocol === protocol ? isEqual(port) : 'no';
  }
  if (meta?.key === 'l4proto' || (payload?.field === 'protocol' && payload.protocol === 'ip')) return isEqual(protocol);
  if (addresses !== undefined && (payload?.field === 'saddr' || payload?.field === 'daddr')) {
    if (payload.protocol === 'ip6') return 'no';
    if (payload.protocol === 'ip') return isEqual(addresses[payload.field]);
  }
  if (ct?.key === 'state') return isEqual(isReply ? 'established' : 'new');
  if (way !== undefined) {
    if (ct?.key === 'status' && match.right === 'dnat') return isEqual('');
    if (meta?.key === 'iifname') return isEqual(way.from);
    if (meta?.key === 'oifname') return isEqual(way.to);
  }
  if ((meta?.key === 'iifname' || meta?.key === 'iif') && match.right === 'lo') return match.op === '!=' ? 'yes' : 'no';
  return 'maybe';
}

/** @returns whether the value is the right-hand side, or in its set or range. */
function equal(op: string, right: unknown, value: string | number): Answer {
  const isIn = includes(right, value);
  if (isIn === undefined || !['==', 'in', '!='].includes(op)) return 'maybe';
  return isIn === (op !== '!=') ? 'yes' : 'no';
}

/** @returns undefined if the right-hand side is a named set or a pattern. */
function includes(right: unknown, value: string | number): boolean | undefined {
  if (typeof right === 'string' && /^@|\*$/.test(right)) return undefined;
  if (typeof right !== 'object' || right === null) return right === value;
  if (Array.isArray(right)) return right.includes(value);
  const { set, range, prefix } = right as {
    set?: unknown[];
    range?: [number, number];
    prefix?: { addr: string; len: number };
  };
  if (prefix)
    return typeof value === 'string' && isIPv4(value) ? Prefix.of(prefix.addr, prefix.len).contains(value) : undefined;
  if (range) return typeof value === 'number' ? value >= range[0] && value <= range[1] : undefined;
  if (!Array.isArray(set)) return undefined;
  const answers = set.map((each) => includes(each, value));
  return answers.includes(true) || (answers.includes(undefined) ? undefined : false);
}
