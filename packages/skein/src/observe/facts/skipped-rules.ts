/** Finds firewall rules that packets skip: those for the tunnels' port, and those in a DOCKER-USER that nothing calls. */
import { baseChains, type Chain, type Firewall, matches, type Rule } from '../../net/user-rules/index.ts';
import type { SkippedRules } from '../model/facts.ts';

const tunnelHooks = ['ingress', 'prerouting', 'input', 'output', 'postrouting'];
/** Facts travel between nodes, so their size is limited. */
export const mostRules = 16;

/** @param fastPathHosts the VTEPs with which the fast path exchanges packets. */
export function skippedRulesOf(firewall: Firewall, port: number, fastPathHosts: readonly string[]): SkippedRules {
  const rules = fastPathHosts.length === 0 ? [] : rulesForPort(firewall, port);
  return {
    fastPathHosts,
    tunnel: rules.slice(0, mostRules).map(({ place, isSelective }) => ({ rule: place, isSelective })),
    userChains: ['iptables-legacy', 'ip6tables-legacy'].filter((command) =>
      isUncalled(firewall, `${command} -t filter DOCKER-USER`),
    ),
    unread: firewall.unread,
  };
}

const isUncalled = ({ chains }: Firewall, name: string): boolean =>
  chains.get(name)?.rules.some((rule) => !lets(rule)) === true &&
  !chains.values().some(({ rules }) => rules.some(({ calls }) => calls === name));

/** @returns the rules that restrict the port, by naming it or in a chain that is called for it. Selective ones come first. */
function rulesForPort(firewall: Firewall, port: number): Rule[] {
  const mayMatch = (rule: Rule, dport: number): boolean =>
    matches(rule, { family: 'ipv4', protocol: 'udp', dport }) !== false;
  const found = new Set<Rule>();
  const visited = new Set<string>();
  const visit = ({ name, rules }: Chain, isForPort: boolean): void => {
    if (visited.has(`${isForPort} ${name}`)) return;
    visited.add(`${isForPort} ${name}`);
    for (const rule of rules.filter((each) => mayMatch(each, port))) {
      // No list of ports has this one.
      const isNamed = isForPort || !mayMatch(rule, -1);
      if (isNamed && restricts(rule)) found.add(rule);
      const next = firewall.chains.get(rule.calls ?? '');
      if (next) visit(next, isNamed);
    }
  };
  for (const chain of baseChains(firewall, 'ipv4'))
    if (chain.family !== 'bridge' && tunnelHooks.includes(chain.hook?.name ?? '')) visit(chain, false);
  return [...found].sort((left, right) => Number(right.isSelective) - Number(left.isSelective));
}

const lets = ({ verdict }: Rule): boolean => verdict === 'accept' || verdict === 'return';

/** A rule that accepts up to a limit leaves the rest to one that drops. */
const restricts = (rule: Rule): boolean => rule.verdict === 'drop' || (lets(rule) && rule.isSelective);
