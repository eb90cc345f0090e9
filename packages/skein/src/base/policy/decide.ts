/** Decides connections. The kernel's maps, `skein policy check` and all explanations come from here. */

import { proxyName } from '../labels/https.ts';
import { contains, parseAddress, parseSubnet } from '../network/subnet.ts';
import { shellWord } from '../text/shell-word.ts';
import { formatEgressEntry, formatFromEntry, formatList, lastPort, portsOf } from './entries.ts';
import { egressLabel, fromLabel } from './labels.ts';
import {
  type AllowingLabel,
  type Attempt,
  type Connection,
  type Decision,
  type EgressConnection,
  type Entry,
  type Labels,
  type Member,
  type PortRange,
  type Protocol,
  portProtocols,
  type Rule,
  type RuleSet,
  type Rules,
  type Verdict,
} from './types.ts';

/** `internet` excludes these: private, shared (RFC 6598), loopback, link-local, multicast and reserved addresses. */
export const notInternet: readonly string[] = [
  '0.0.0.0/8',
  '10.0.0.0/8',
  '100.64.0.0/10',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '224.0.0.0/3',
  '::/127',
  'fc00::/7',
  'fe80::/10',
  'ff00::/8',
];

/** A rule that a connection has to pass. */
interface Check {
  readonly kind: AllowingLabel['kind'];
  readonly owner: Rules;
  readonly key: string;
  readonly rule: Rule;
  /** The rule's entries that name the other end. */
  readonly entries: readonly Entry[];
}

/** Decides a new connection on an overlay network, and names the label that allows it or would allow it. */
export function decide(rules: RuleSet, connection: Connection): Decision {
  const { networkId, client, server, protocol, port } = connection;
  const checks = checksOf(rules, networkId, client, server);
  if (typeof checks === 'string') return { verdict: 'allow', reason: checks };
  return explain(checks, protocol, port, (stack) => formatFromEntry(client.name, portsOf(protocol, port), stack));
}

/** Like `decide`, for a connection that leaves the overlay networks. */
export function decideEgress(rules: RuleSet, connection: EgressConnection): Decision {
  const { service, address, isHost, protocol, port } = connection;
  const owner = rules.services.get(service);
  if (owner?.egress === undefined) return { verdict: 'allow', reason: `service ${service} has no ${egressLabel}` };
  const entries = owner.egress.entries.filter(({ target }) => {
    if (target === 'host') return isHost;
    return target === 'internet' ? !isHost && isInternet(rules, address) : isInSubnet(address, target);
  });
  const check: Check = { kind: 'service', owner, key: egressLabel, rule: owner.egress, entries };
  return explain([check], protocol, port, () => formatEgressEntry(isHost ? 'host' : address, portsOf(protocol, port)));
}

export function decideAttempt(rules: RuleSet, attempt: Attempt): Decision {
  return 'client' in attempt ? decide(rules, attempt) : decideEgress(rules, attempt);
}

export function isInternet(rules: RuleSet, address: string): boolean {
  const parsed = parseAddress(address);
  if (parsed === undefined || rules.nodeAddresses.some((node) => parseAddress(node) === parsed)) return false;
  return !notInternet.some((subnet) => isInSubnet(address, subnet));
}

function isInSubnet(address: string, subnet: string): boolean {
  const [parsed, range] = [parseAddress(address), parseSubnet(subnet)];
  if (parsed === undefined || range === undefined) return false;
  // As numbers, IPv4 addresses lie within ::/0.
  return address.includes('.') === subnet.includes('.') && contains(range, parsed);
}

/** All verdicts from one member to another. */
export interface Access {
  /** Ordered and disjoint. Ports that are not listed are denied. */
  readonly ports: readonly (PortRange & { readonly verdict: 'allow' | 'audit' })[];
  readonly icmp: Verdict;
  readonly other: Verdict;
}

/** @returns the answer of `decide` for every protocol and port. */
export function accessOf(rules: RuleSet, networkId: string, client: Member, server: Member): Access {
  const found = checksOf(rules, networkId, client, server);
  const checks = typeof found === 'string' ? [] : found;
  const ranges = checks.flatMap(({ entries }) => entries.flatMap(({ ports }) => ports ?? []));
  const ports: Access['ports'][number][] = [];
  for (const protocol of portProtocols) {
    const edges = ranges.flatMap((range) => (range.protocol === protocol ? [range.first, range.last + 1] : []));
    const starts = [...new Set([0, ...edges])].filter((port) => port <= lastPort).sort((left, right) => left - right);
    for (const [index, first] of starts.entries()) {
      const verdict = verdictOf(failedCheck(checks, protocol, first));
      if (verdict === 'deny') continue;
      const last = (starts[index + 1] ?? lastPort + 1) - 1;
      const before = ports.at(-1);
      if (before?.protocol === protocol && before.verdict === verdict && before.last + 1 === first)
        ports[ports.length - 1] = { ...before, last };
      else ports.push({ protocol, first, last, verdict });
    }
  }
  return { ports, icmp: verdictOf(failedCheck(checks, 'icmp', 0)), other: verdictOf(failedCheck(checks, 'other', 0)) };
}

/** @returns the rules that apply, the enforced one first; or the reason why none does. */
function checksOf(rules: RuleSet, networkId: string, client: Member, server: Member): Check[] | string {
  const network = rules.networks.get(networkId);
  if (network === undefined) return `neither the network nor its services have ${fromLabel}`;
  if (client.name === server.name && client.standalone === server.standalone)
    return 'tasks of one service always reach each other';
  // No label of a service, and no common stack, opens the proxy's network.
  const isProxyNetwork = network.name === proxyName;
  const service = server.standalone || isProxyNetwork ? undefined : rules.services.get(server.name);
  const checkOf = (kind: Check['kind'], owner: Rules, rule: Rule): Check => {
    const entries = rule.entries.filter(({ target }) => matchesName(target, client.name));
    return { kind, owner, key: fromLabel, rule, entries };
  };
  const own = service?.from === undefined ? [] : [checkOf('service', service, service.from)];
  // A service's rule replaces the network's. While it is only audited, an enforced rule of the network stays in force.
  const isReplaced = own.some(({ rule }) => rule.mode === 'enforce' || network.from?.mode === 'audit');
  if (network.from === undefined || isReplaced)
    return own.length > 0 ? own : `neither ${server.name} nor network ${network.name} has ${fromLabel}`;
  if (client.stack !== '' && client.stack === server.stack && !network.from.implied && !isProxyNetwork)
    return own.length > 0 ? own : `both belong to stack ${client.stack}`;
  return [checkOf('network', network, network.from), ...own];
}

/** @param target a full name, which may end in `*`. */
export function matchesName(target: string, name: string): boolean {
  return target.endsWith('*') ? name.startsWith(target.slice(0, -1)) : name === target;
}

function allowingEntry({ entries }: Check, protocol: Protocol, port: number): Entry | undefined {
  return entries.find(
    ({ ports }) =>
      ports === undefined ||
      protocol === 'icmp' ||
      (ports.protocol === protocol && ports.first <= port && port <= ports.last),
  );
}

function failedCheck(checks: readonly Check[], protocol: Protocol, port: number): Check | undefined {
  return checks.find((check) => allowingEntry(check, protocol, port) === undefined);
}

function verdictOf(failed: Check | undefined): Verdict {
  if (failed === undefined) return 'allow';
  return failed.rule.mode === 'enforce' ? 'deny' : 'audit';
}

/** @param missingEntry writes the item that would allow the connection in a label of that stack. */
function explain(
  checks: readonly Check[],
  protocol: Protocol,
  port: number,
  missingEntry: (stack: string) => string,
): Decision {
  const failed = failedCheck(checks, protocol, port);
  const check = failed ?? checks[0];
  if (check === undefined) return { verdict: 'allow', reason: 'no rule applies' };
  const { kind, owner, key, rule } = check;
  const entry = allowingEntry(check, protocol, port)?.text ?? missingEntry(owner.stack);
  const items = rule.entries.map(({ text }) => text);
  return {
    verdict: verdictOf(failed),
    reason: `${key} of ${kind} ${owner.name} ${failed === undefined ? 'lists' : 'does not list'} ${entry}`,
    label: { kind, name: owner.name, key, entry, value: formatList(failed === undefined ? items : [...items, entry]) },
  };
}

/** @returns the shell command that sets the label. */
export function commandFor({ kind, name, key, value }: AllowingLabel): string {
  return commandToSet(kind, name, { [key]: value });
}

export function commandToSet(kind: AllowingLabel['kind'], name: string, labels: Labels): string {
  const flags = Object.entries(labels).map(([key, value]) => `--label-add ${shellWord(`${key}=${value}`)}`);
  return `skein ${kind} update ${flags.join(' ')} ${shellWord(name)}`;
}
