/** Finds the rules that need every packet of an open TCP connection, and get only a sample from the flow cache. Pure. */
import type { NftStatement } from '@skein/netlink';
import { includes } from './firewall.ts';

/**
 * `skips`: it cannot match such a packet. `translates`: it is a NAT rule, so its chain sees only first packets.
 * `accepts`, `returns` and `matches` apply to all such packets.
 */
export type WithOpenConnections =
  'skips' | 'translates' | 'needs all' | 'may match' | 'accepts' | 'returns' | 'matches';

interface Rule {
  readonly place: string;
  readonly chain: string;
  readonly calls: string | undefined;
  readonly hook: string | undefined;
  readonly withOpenConnections: WithOpenConnections;
}

const forwardingHooks = ['ingress', 'prerouting', 'forward', 'postrouting'];
/** To a bridge, a routed packet is the host's own. */
const bridgeHooks = ['prerouting', 'input', 'output', 'postrouting'];
/** The last two are a named counter, and one for each element of a set. */
const needyNft =
  /"(limit|quota|numgen|queue|dup|base)":|"(key|field)":"(length|random|bytes|packets|avgpkt)"|"counter":"|"stmt":\[\{"counter"/;
const needyIptables =
  / -m (limit|hashlimit|quota2?|statistic|length|string|u32|bpf|connbytes|nfacct) | -j (NFQUEUE|TEE) /;

/** @returns the places of the rules. Those after one that accepts all open connections see none of their packets anyway. */
export function sampledRules(rules: readonly Rule[]): string[] {
  const chains = Map.groupBy(rules, ({ chain }) => chain);
  const found = new Set<string>();
  const accepting = new Map<string, boolean>();
  const acceptsAll = (chain: readonly Rule[]): boolean => {
    if (chain.some(({ withOpenConnections: role }) => role === 'translates')) return false;
    for (const { place, calls, withOpenConnections: role } of chain) {
      if (role === 'accepts' || role === 'returns') return role === 'accepts';
      if (role === 'needs all') found.add(place);
      if (role !== 'skips' && calls !== undefined && visit(calls) && role === 'matches') return true;
    }
    return false;
  };
  const visit = (chain: string): boolean => {
    const known = accepting.get(chain);
    if (known !== undefined) return known;
    accepting.set(chain, false);
    const accepts = acceptsAll(chains.get(chain) ?? []);
    accepting.set(chain, accepts);
    return accepts;
  };
  for (const { chain } of rules.filter(seesRoutedPackets)) visit(chain);
  return [...found];
}

const seesRoutedPackets = ({ chain, hook = '' }: Rule): boolean =>
  chain.startsWith('bridge ') ? bridgeHooks.includes(hook) : forwardingHooks.includes(hook) && !/ nat /.test(chain);

interface Match {
  readonly op: string;
  readonly left: { payload?: { protocol?: string; field?: string }; meta?: { key: string }; ct?: { key: string } };
  readonly right: unknown;
}

export function nftWithOpenConnections(statements: readonly NftStatement[]): WithOpenConnections {
  const has = (...names: string[]): boolean => statements.some((each) => names.some((name) => name in each));
  if (has('dnat', 'snat', 'masquerade', 'redirect')) return 'translates';
  const answers = statements.flatMap(({ match }) =>
    match === undefined ? [] : [matchesOpen(match as unknown as Match)],
  );
  if (answers.includes(false)) return 'skips';
  const text = JSON.stringify(statements);
  const onlyCounts = has('counter') && statements.every((each) => 'match' in each || 'counter' in each);
  if (onlyCounts || needyNft.test(text)) return 'needs all';
  if (answers.includes(undefined)) return 'may match';
  const isByState = /"vmap":\{"key":\{"ct":\{"key":"state"\}\}.*"established",\{"accept"/.test(text);
  if (isByState || has('accept')) return 'accepts';
  return has('return') ? 'returns' : 'matches';
}

/** @returns whether it matches all cached packets or none, or else undefined. */
function matchesOpen({ op, left, right }: Match): boolean | undefined {
  const matches = (value: string): boolean | undefined => {
    const isIncluded = includes(right, value);
    return isIncluded === undefined ? undefined : isIncluded !== (op === '!=');
  };
  const { protocol = 'th', field } = left.payload ?? {};
  if (!['ether', 'ip', 'tcp', 'th'].includes(protocol)) return false;
  if (left.ct?.key === 'state') return matches('established');
  if (left.meta?.key === 'nfproto') return matches('ipv4');
  if (left.meta?.key === 'protocol' || (protocol === 'ether' && field === 'type')) return matches('ip');
  if (left.meta?.key === 'l4proto' || field === 'protocol') return matches('tcp');
  const needsFlag = ['==', 'in'].includes(op) && /"(syn|fin|rst)"/.test(JSON.stringify(right));
  return needsFlag ? false : undefined;
}

/** @param text a line of iptables-save, with a space at its end. */
export function iptablesWithOpenConnections(text: string): WithOpenConnections {
  const [, notProtocol, protocol = 'tcp'] = / (! )?-p (\S+)/.exec(text) ?? [];
  const [, notStates, states = 'ESTABLISHED'] = / (! )?--(?:ct)?state (\S+)/.exec(text) ?? [];
  const isExcluded =
    (protocol === 'tcp') === Boolean(notProtocol) || /ESTABLISHED|DNAT/.test(states) === Boolean(notStates);
  if (isExcluded || /(?<!!) --tcp-flags \S+ \S*(SYN|FIN|RST)/.test(text)) return 'skips';
  // A rule without a target only counts.
  if (needyIptables.test(text) || !/ -[jg] /.test(text)) return 'needs all';
  // What is left of these matches applies to all cached packets.
  const rest = text.replace(/ (! )?(-p|--(ct)?state|--comment) \S+| -m (tcp|conntrack|state|comment)(?= )/g, '');
  const target = /^-A \S+ -[jg] (\S+) $/.exec(rest)?.[1];
  if (target === undefined) return 'may match';
  if (target === 'ACCEPT') return 'accepts';
  return target === 'RETURN' ? 'returns' : 'matches';
}
