/** Finds firewall rules that packets skip: those for the tunnels' port, those that the flow cache affects, and those in a DOCKER-USER that nothing calls. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import type { NetworkNamespace, NftObject } from '@skein/netlink';
import { errorText } from '../../base/index.ts';
import type { SkippedRules } from '../doctor/facts.ts';
import { foreignTables } from './firewall.ts';
import { outlineIptables, outlineNft, type RuleOutline } from './rule-outlines.ts';
import { sampledRules } from './sampled-rules.ts';

const saveLimits = { timeout: 2_000, maxBuffer: 16 * 1024 * 1024 } as const;
const tunnelHooks = ['ingress', 'prerouting', 'input', 'output', 'postrouting'];
/** Facts travel between nodes, so their size is limited. */
const mostRules = 16;

/** @param fastPathHosts the VTEPs with which the fast path exchanges packets. */
export async function skippedRulesOf(
  host: NetworkNamespace,
  port: number,
  fastPathHosts: readonly string[],
  cachesFlows = false,
): Promise<SkippedRules> {
  const unread: string[] = [];
  const save = async (command: string, isNeeded: boolean): Promise<RuleOutline[]> => {
    if (!isNeeded) return [];
    try {
      // `run` only covers the start of the process.
      const { saving } = host.run(() => ({ saving: promisify(execFile)(`${command}-save`, saveLimits) }));
      return outlineIptables((await saving).stdout, command, port);
    } catch (error) {
      unread.push(`${command}-save: ${errorText(error)}`);
      return [];
    }
  };
  const objects = fastPathHosts.length === 0 && !cachesFlows ? [] : foreignTables(host, ['ip', 'inet', 'netdev']);
  const [current, legacy, legacy6] = await Promise.all([
    save('iptables-nft', objects.some(hasExtension)),
    save('iptables-legacy', hasLegacyTables(host, 'ip')),
    save('ip6tables-legacy', hasLegacyTables(host, 'ip6')),
  ]);
  const saved = new Set(current.map(({ chain }) => chain.replace('iptables-nft -t', 'ip')));
  const native = outlineNft(objects, port).filter(({ chain }) => !saved.has(chain));
  const ipv4 = [...native, ...current, ...legacy];
  const rules = fastPathHosts.length === 0 ? [] : rulesForPort(ipv4);
  const bridges = cachesFlows ? outlineNft(foreignTables(host, ['bridge']), port) : [];
  return {
    fastPathHosts,
    tunnel: rules.slice(0, mostRules).map(({ place, isSelective }) => ({ rule: place, isSelective })),
    userChains: Object.entries({ 'iptables-legacy': legacy, 'ip6tables-legacy': legacy6 }).flatMap(([command, all]) =>
      isUncalled(all, `${command} -t filter DOCKER-USER`) ? command : [],
    ),
    unread,
    ...(cachesFlows && { sampled: sampledRules([...ipv4, ...bridges]).slice(0, mostRules) }),
  };
}

/** libnftables does not show the arguments of iptables' extensions. */
const hasExtension = (object: NftObject): boolean =>
  'rule' in object && object.rule.expr.some((statement) => 'xt' in statement);

function hasLegacyTables(host: NetworkNamespace, family: 'ip' | 'ip6'): boolean {
  const file = `/proc/thread-self/net/${family}_tables_names`;
  return host.run(() => existsSync(file) && readFileSync(file, 'utf8') !== '');
}

const isUncalled = (rules: readonly RuleOutline[], name: string): boolean =>
  rules.some(({ chain, verdict }) => chain === name && verdict !== 'accept') &&
  !rules.some(({ calls }) => calls === name);

/** @returns the rules that restrict the port, by naming it or in a chain that is called for it. Selective ones come first. */
function rulesForPort(rules: readonly RuleOutline[]): RuleOutline[] {
  const chains = Map.groupBy(rules, ({ chain }) => chain);
  const found = new Set<RuleOutline>();
  const visited = new Set<string>();
  const visit = (chain: string, isForPort: boolean): void => {
    if (visited.has(`${isForPort} ${chain}`)) return;
    visited.add(`${isForPort} ${chain}`);
    for (const rule of (chains.get(chain) ?? []).filter(({ port }) => port !== 'other')) {
      const isNamed = isForPort || rule.port === 'named';
      if (isNamed && restricts(rule)) found.add(rule);
      if (rule.calls !== undefined) visit(rule.calls, isNamed);
    }
  };
  for (const { chain, hook = '' } of rules) if (tunnelHooks.includes(hook)) visit(chain, false);
  return [...found].sort((left, right) => Number(right.isSelective) - Number(left.isSelective));
}

/** A rule that accepts up to a limit leaves the rest to one that drops. */
const restricts = ({ verdict, isSelective }: RuleOutline): boolean =>
  verdict === 'drop' || (verdict === 'accept' && isSelective);
