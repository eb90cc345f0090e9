/**
 * Firewall rules that have less effect than their author expects. A rule that opens the tunnels' port to the nodes alone is not
 * among them, because the fast path takes only the packets of nodes, too.
 */
import type { Finding } from '../types.ts';
import type { View } from '../view.ts';

const turnOff = (hostname: string): string =>
  `to apply the rule to all packets, start skeind on ${hostname} with --fast-path=off`;

export function checkBypassedRules({ hosts, tunnelPort }: View): Finding[] {
  return hosts.flatMap(({ node: { hostname }, skippedRules }) => {
    const { tunnel = [], unread = [] } = skippedRules ?? {};
    const rules = tunnel.filter(({ isSelective }) => isSelective).map(({ rule }) => rule);
    const bypassed: Finding = {
      check: 'tunnel',
      severity: 'warn',
      subject: `${hostname}: the fast path bypasses a firewall rule for ${tunnelPort}`,
      affects: 'TCP and UDP between containers on different hosts, which the rule never sees',
      cause: rules.join('; '),
      remedy: turnOff(hostname),
    };
    const unknown: Finding = {
      check: 'tunnel',
      severity: 'note',
      subject: `${hostname}: the doctor cannot read all rules of iptables`,
      cause: unread.join('; '),
      remedy: `on ${hostname}, install iptables, or look for rules for ${tunnelPort} yourself: the fast path bypasses them`,
    };
    return [...(rules.length > 0 ? [bypassed] : []), ...(unread.length > 0 ? [unknown] : [])];
  });
}

/** Adds to the finding of a blocked tunnel that the fast path passes the rule which may block it. @param ends both VTEPs. */
export function withBypass(view: View, ends: readonly string[], finding: Finding): Finding {
  for (const { node, skippedRules } of view.hosts) {
    const isFast = ends.includes(node.dataPath) && skippedRules?.fastPathHosts.some((vtep) => ends.includes(vtep));
    if (!isFast) continue;
    const isCertain = view.swarmDrop(view.tunnelPort, ends)?.hostname === node.hostname;
    const rule = isCertain ? 'this rule' : skippedRules?.tunnel.map((each) => each.rule).join('; ');
    if (!rule) continue;
    return {
      ...finding,
      cause: `${finding.cause}; TCP and UDP between containers may still pass, because the fast path on ${node.hostname} bypasses ${rule}`,
      remedy: `${finding.remedy}; or, ${turnOff(node.hostname)}`,
    };
  }
  return finding;
}

export function checkUserChains({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node: { hostname }, skippedRules }) =>
    (skippedRules?.userChains ?? []).map((command) => ({
      check: 'ports',
      severity: 'warn',
      subject: `${hostname}: the rules in the chain DOCKER-USER of ${command} have no effect`,
      affects: 'ports and containers that these rules should protect',
      cause: 'nothing calls the chain; Skein calls only that of iptables-nft',
      remedy: `on ${hostname}, and in its saved rules: ${command} -I FORWARD -j DOCKER-USER`,
    })),
  );
}

export function checkSampledRules({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node: { hostname }, skippedRules }): Finding | [] => {
    const { sampled = [] } = skippedRules ?? {};
    if (sampled.length === 0) return [];
    return {
      check: 'ports',
      severity: 'warn',
      subject: `${hostname}: the flow cache shows firewall rules only a sample of the packets`,
      affects: 'busy TCP connections to published ports, which these rules count or limit wrongly',
      cause: sampled.join('; '),
      remedy: `to apply the rules to all packets, set "flow-cache": false in daemon.json on ${hostname}, and restart skeind`,
    };
  });
}
