/** Reduces the rules of nft and of iptables to one form: what each has to do with a UDP port, and with open TCP connections. Pure. */
import type { NftObject, NftStatement } from '@skein/netlink';
import { includes, placeOf } from './firewall.ts';
import { iptablesWithOpenConnections, nftWithOpenConnections, type WithOpenConnections } from './sampled-rules.ts';

export interface RuleOutline {
  /** Lets a user find the rule. */
  readonly place: string;
  /** `chain` and `calls` include the table. */
  readonly chain: string;
  readonly calls: string | undefined;
  /** The hook of its chain, in lower case. */
  readonly hook: string | undefined;
  /** `other`: the rule cannot match the port. `any`: it names no port. */
  readonly port: 'named' | 'any' | 'other';
  readonly verdict: 'drop' | 'accept' | undefined;
  /** It tells the packets of one tunnel apart: by rate, size or content. */
  readonly isSelective: boolean;
  readonly withOpenConnections: WithOpenConnections;
}

interface Match {
  readonly op: string;
  readonly left: { payload?: { protocol?: string; field?: string }; meta?: { key: string } };
  readonly right: unknown;
}

/** Statements and expressions, at any depth. `base` is part of a raw payload such as `@th,96,24`. */
const selectiveNft = /"(limit|quota|ct count|numgen|base)":|"(key|field)":"(length|random|vni)"/;
const selectiveIptables = / -m (limit|hashlimit|connlimit|quota|statistic|length|string|u32|bpf) /;

export function outlineNft(objects: readonly NftObject[], port: number): RuleOutline[] {
  const idOf = ({ family, table }: { family: string; table: string }, name: string): string =>
    `${family} ${table} ${name}`;
  const hooks = new Map(
    objects.flatMap((each) => ('chain' in each ? [[idOf(each.chain, each.chain.name), each.chain.hook]] : [])),
  );
  const sets = new Map(
    objects.flatMap((each) => ('set' in each ? [[idOf(each.set, `@${each.set.name}`), { set: each.set.elem }]] : [])),
  );
  return objects.flatMap((object) => {
    if (!('rule' in object)) return [];
    const { rule } = object;
    const has = (...names: string[]): boolean => rule.expr.some((statement) => names.some((name) => name in statement));
    const [target] = rule.expr.flatMap(
      ({ jump, goto }) => ((jump ?? goto) as { target: string } | undefined)?.target ?? [],
    );
    const resolve = (right: unknown): unknown => sets.get(idOf(rule, String(right))) ?? right;
    const ports = rule.expr.map((statement) => nftPort(statement, port, resolve));
    return {
      place: placeOf(rule),
      chain: idOf(rule, rule.chain),
      calls: target && idOf(rule, target),
      hook: hooks.get(idOf(rule, rule.chain)),
      port: (['other', 'named'] as const).find((answer) => ports.includes(answer)) ?? 'any',
      verdict: verdictOf(has('drop', 'reject'), has('accept', 'return')),
      isSelective: selectiveNft.test(JSON.stringify(rule.expr)),
      withOpenConnections: nftWithOpenConnections(rule.expr),
    };
  });
}

function nftPort({ match }: NftStatement, port: number, resolve: (right: unknown) => unknown): RuleOutline['port'] {
  if (match === undefined) return 'any';
  const { op, left, right } = match as unknown as Match;
  const { protocol = 'th', field } = left.payload ?? {};
  const excludes = (value: string | number): boolean => includes(resolve(right), value) !== (op !== '!=');
  if (!['ether', 'ip', 'udp', 'th', 'vxlan'].includes(protocol)) return 'other';
  if (left.meta?.key === 'l4proto' || field === 'protocol') return excludes('udp') ? 'other' : 'any';
  if (field !== 'dport') return 'any';
  if (excludes(port)) return 'other';
  return op === '!=' ? 'any' : 'named';
}

/** @param saved the output of iptables-save. @param command shows these rules: `iptables` or `iptables-legacy`. */
export function outlineIptables(saved: string, command: string, port: number): RuleOutline[] {
  let table = '';
  return saved.split('\n').flatMap((line) => {
    if (line.startsWith('*')) table = `${command} -t ${line.slice(1)}`;
    // Comments and log prefixes may look like options.
    const text = `${line.replace(/"(\\.|[^"\\])*"/g, '""')} `;
    const chain = /^-A (\S+)/.exec(text)?.[1];
    if (chain === undefined) return [];
    const target = / -[jg] (\S+)/.exec(text)?.[1];
    return {
      place: `${table} ${line}`,
      chain: `${table} ${chain}`,
      calls: target && `${table} ${target}`,
      hook: /^(PREROUTING|INPUT|FORWARD|OUTPUT|POSTROUTING)$/.test(chain) ? chain.toLowerCase() : undefined,
      port: iptablesPort(text, port),
      verdict: verdictOf(target === 'DROP' || target === 'REJECT', target === 'ACCEPT' || target === 'RETURN'),
      // dockerd's rules for its encrypted networks have a VNI, but Skein's fast path never carries those.
      isSelective: selectiveIptables.test(text) && !isOfEncryptedNetwork(line, saved),
      withOpenConnections: iptablesWithOpenConnections(text),
    };
  });
}

/** dockerd pairs the rule that drops a VNI's plaintext with one that marks its packets for IPsec. */
function isOfEncryptedNetwork(line: string, saved: string): boolean {
  const vni = /-m (u32 --u32|bpf --bytecode) "[^"]*"/.exec(line)?.[0];
  return vni !== undefined && saved.includes(`${vni} -j MARK --set-xmark 0xd0c4e3/`);
}

function iptablesPort(text: string, port: number): RuleOutline['port'] {
  const [, notProtocol, protocol] = / (! )?-p (\S+)/.exec(text) ?? [];
  if (protocol !== undefined && (protocol === 'udp') === Boolean(notProtocol)) return 'other';
  const [, notPorts, ports] = / (! )?--(?:dports?|ports) (\S+)/.exec(text) ?? [];
  if (ports === undefined) return 'any';
  const ranges = ports.split(',').map((range) => range.split(':').map(Number));
  if (ranges.some(([first = 0, last = first]) => first <= port && port <= last) === Boolean(notPorts)) return 'other';
  return notPorts ? 'any' : 'named';
}

function verdictOf(drops: boolean, accepts: boolean): RuleOutline['verdict'] {
  if (drops) return 'drop';
  return accepts ? 'accept' : undefined;
}
