/** Reads nft tables in the JSON of libnftables. Pure. */
import type { NftChain, NftExpression, NftObject, NftRule, NftSet, NftStatement } from '@skein/netlink';
import {
  all,
  type Chain,
  type Condition,
  factIn,
  forValues,
  ifHarmless,
  negated,
  type Packet,
  type Rule,
  some,
  stranger,
  tcpFlags,
  unknown,
} from './rule.ts';

/** Lists a named set or map. It is only asked for those that an answer depends on. */
export type Elements = (kind: 'set' | 'map', set: Pick<NftSet, 'family' | 'table' | 'name'>) => NftExpression[];
type Lookup = (kind: 'set' | 'map', reference: string) => NftExpression[];

interface Left {
  readonly payload?: { readonly protocol?: string; readonly field?: string };
  readonly meta?: { readonly key: string };
  readonly ct?: { readonly key: string; readonly dir?: string };
  readonly fib?: { readonly result: string; readonly flags: readonly string[] };
  readonly concat?: readonly Left[];
  readonly '&'?: readonly [Left, NftExpression];
}

interface Match {
  readonly op: string;
  readonly left: Left;
  readonly right: NftExpression;
}

/** Statements and expressions, at any depth. `base` is part of a raw payload such as `@th,96,24`. */
const selective = /"(limit|quota|ct count|numgen|base)":|"(key|field)":"(length|random|vni)"/;
/** The last two are a named counter, and one for each element of a set. */
const needy =
  /"(limit|quota|numgen|queue|dup|base)":|"(key|field)":"(length|random|bytes|packets|avgpkt)"|"counter":"|"stmt":\[\{"counter"/;

const facts: Readonly<Record<string, keyof Packet>> = {
  ...{ saddr: 'saddr', daddr: 'daddr', dport: 'dport', protocol: 'protocol', nexthdr: 'protocol' },
  ...{ 'meta nfproto': 'family', 'meta l4proto': 'protocol', 'meta iifgroup': 'iifgroup', 'meta oifgroup': 'oifgroup' },
  ...{ 'meta iif': 'iif', 'meta iifname': 'iif', 'meta oif': 'oif', 'meta oifname': 'oif' },
  ...{ 'ct state': 'state', 'ct direction': 'direction', 'ct protocol': 'protocol', 'ct l3proto': 'family' },
  ...{ 'ct original saddr': 'saddr', 'ct original daddr': 'originalDaddr', 'ct original proto-dst': 'originalDport' },
  ...{ 'ct original protocol': 'protocol', 'fib saddr type': 'saddrType', 'fib daddr type': 'daddrType' },
};

const verdicts: Readonly<Record<string, Rule['verdict']>> = {
  ...{ accept: 'accept', drop: 'drop', reject: 'drop', return: 'return', jump: 'jump', goto: 'goto' },
  // libnftables does not show what an extension of iptables does.
  ...{ queue: 'queue', synproxy: 'queue', xt: 'queue' },
  ...{ dnat: 'translate', snat: 'translate', masquerade: 'translate', redirect: 'translate' },
};

export const placeOf = ({ family, table, chain, handle }: NftRule): string =>
  `table ${family} ${table}, chain ${chain}, handle ${handle}`;

const chainName = ({ family, table }: Pick<NftChain, 'family' | 'table'>, name: string): string =>
  `table ${family} ${table}, chain ${name}`;

/** @param objects of one table. */
export function nftChains(objects: readonly NftObject[], elements: Elements): Chain[] {
  const listed = objects.flatMap((object) => ('rule' in object ? object.rule : []));
  const rules = Map.groupBy(listed, ({ chain }) => chain);
  const sets = new Map<string, NftExpression[]>();
  return objects.flatMap((object) => {
    if (!('chain' in object)) return [];
    const { family, table, name, hook, prio: priority = 0, type, policy } = object.chain;
    const lookup: Lookup = (kind, reference) =>
      sets.getOrInsertComputed(reference, () => elements(kind, { family, table, name: reference.slice(1) }));
    return {
      name: chainName(object.chain, name),
      family,
      hook: hook && { name: hook, priority, isNat: type === 'nat', drops: policy === 'drop' },
      rules: (rules.get(name) ?? []).flatMap((rule) =>
        branchesOf(rule.expr, lookup).map((statements) => ruleOf(rule, statements, lookup)),
      ),
    };
  });
}

/** A map of verdicts becomes one rule for each of its elements. */
function branchesOf(statements: readonly NftStatement[], lookup: Lookup): (readonly NftStatement[])[] {
  const vmap = statements.at(-1)?.vmap as { key: NftExpression; data: string | { set: NftExpression[] } } | undefined;
  if (vmap === undefined) return [statements];
  const pairs = typeof vmap.data === 'string' ? lookup('map', vmap.data) : vmap.data.set;
  return (pairs as [NftExpression, NftStatement][]).map(([right, verdict]) => [
    ...statements.slice(0, -1),
    { match: { op: '==', left: vmap.key, right } },
    verdict,
  ]);
}

function ruleOf(rule: NftRule, statements: readonly NftStatement[], lookup: Lookup): Rule {
  const kinds = statements.flatMap((statement) => Object.keys(statement));
  const only = (...names: string[]): boolean => kinds.every((kind) => ['match', 'counter', ...names].includes(kind));
  const { jump, goto } = statements.at(-1) ?? {};
  const target = ((jump ?? goto) as { target: string } | undefined)?.target;
  const text = JSON.stringify(statements);
  const onlyLogs = kinds.includes('log') && only('log', 'limit');
  return {
    place: placeOf(rule),
    conditions: statements.flatMap((statement) => conditionsOf(statement, lookup)),
    verdict: kinds.map((kind) => verdicts[kind]).findLast(Boolean),
    calls: target && chainName(rule, target),
    needsAll: (kinds.includes('counter') && only()) || (needy.test(text) && !onlyLogs),
    isSelective: selective.test(text),
  };
}

function conditionsOf(statement: NftStatement, lookup: Lookup): Condition[] {
  if ('xt' in statement) return [unknown];
  if ('match' in statement) {
    const match = statement.match as unknown as Match;
    return [...headersOf(match.left), comparison(match, lookup)];
  }
  // A meter, or the update of a set, may contain a limit. That of a named object is not in the rule.
  const text = JSON.stringify(statement);
  if (/^\{"(limit|quota|ct count)":"/.test(text)) return [unknown];
  return /"(limit|quota|ct count)":/.test(text) ? [ifHarmless(!text.includes('"inv":true'))] : [];
}

/** A match of a header's field also demands that header. */
function headersOf({ payload, ct, concat, '&': masked }: Left): Condition[] {
  if (concat || masked) return (concat ?? [masked?.[0] ?? {}]).flatMap(headersOf);
  const header = payload?.protocol ?? /^(ip6?) /.exec(ct?.key ?? '')?.[1] ?? 'th';
  if (['th', 'ether', 'vlan'].includes(header)) return [];
  if (header === 'ip' || header === 'ip6') return [factIn('family', header === 'ip' ? 'ipv4' : 'ipv6')];
  return [factIn('protocol', header === 'vxlan' ? 'udp' : header)];
}

function comparison({ op, left, right }: Match, lookup: Lookup): Condition {
  if (op === '!=') return negated(comparison({ op: '==', left, right }, lookup));
  const [inner = left, mask] = left['&'] ?? [];
  const name = nameOf(inner);
  if (name === 'flags' && inner.payload?.protocol === 'tcp') return flagsComparison(op, mask, right);
  if (name === 'frag-off' && op === '==') return ifHarmless(right === 0);
  if (mask !== undefined) return unknown;
  const limit = Number(right);
  const ranges = { '<': [0, limit - 1], '<=': [0, limit], '>': [limit + 1, 65_535], '>=': [limit, 65_535] };
  const [, range] = Object.entries(ranges).find(([each]) => each === op) ?? [];
  if (range) return Number.isInteger(limit) ? equality(left, { range }, lookup) : unknown;
  return op === '==' || op === 'in' ? equality(left, right, lookup) : unknown;
}

function nameOf({ payload, meta, ct, fib }: Left): string {
  if (meta) return `meta ${meta.key}`;
  if (ct) return ['ct', ...(ct.dir ? [ct.dir] : []), ct.key.replace(/^ip6? /, '')].join(' ');
  if (fib) return `fib ${fib.flags[0]} ${fib.result}`;
  return payload?.protocol === 'ether' && payload.field !== 'saddr' ? `ether ${payload.field}` : (payload?.field ?? '');
}

function equality(left: Left, right: NftExpression, lookup: Lookup): Condition {
  const parts = left.concat ?? [left];
  if (typeof right === 'string' && right.startsWith('@')) {
    const used = parts.flatMap((part) => facts[nameOf(part)] ?? []);
    let listed: Condition | undefined;
    return (packet) => {
      if (used.some((fact) => packet[fact] === stranger)) return false;
      if (used.every((fact) => packet[fact] === undefined)) return undefined;
      listed ??= equality(left, { set: lookup('set', right) }, lookup);
      return listed(packet);
    };
  }
  if (left.concat) {
    type Tuple = { set?: Tuple[]; elem?: { val: Tuple }; concat?: NftExpression[] };
    const tuples = ((right as Tuple).set ?? [right as Tuple]).map((each) => {
      const values = (each.elem?.val ?? each).concat ?? [];
      return parts.map((part, index) => equality(part, values[index] ?? {}, lookup));
    });
    return (packet) => some(tuples.map((tuple) => all(tuple.map((condition) => condition(packet)))));
  }
  const name = nameOf(left);
  const fact = facts[name];
  if (fact) return factIn(fact, right);
  if (name === 'ct status' && right === 'dnat') return factIn('isTranslated', true);
  if (name === 'fib saddr oif') return ifHarmless(right !== false && right !== 0);
  if (name === 'meta pkttype') return ifHarmless(/"(host|unicast)"/.test(JSON.stringify(right)));
  if (name !== 'meta protocol' && name !== 'ether type') return unknown;
  return ({ family }) => JSON.stringify(right).includes(family === 'ipv4' ? '"ip"' : '"ip6"');
}

function flagsComparison(op: string, mask: NftExpression | undefined, right: NftExpression): Condition {
  const bitsOf = (value: NftExpression): number =>
    typeof value === 'number' ? value : tcpFlags(JSON.stringify(value));
  const wanted = ((right as { set?: NftExpression[] }).set ?? [right]).map(bitsOf);
  const examined = bitsOf(mask ?? 0xff);
  const hasAny = (flags: number): boolean => wanted.some((bits) => (flags & examined & bits) !== 0);
  const test = (flags: number): boolean | undefined => {
    if (op === '==') return wanted.includes(flags & examined);
    return op === 'in' || op === '!' ? hasAny(flags) === (op === 'in') : undefined;
  };
  return ({ flags }) => forValues(flags, test);
}
