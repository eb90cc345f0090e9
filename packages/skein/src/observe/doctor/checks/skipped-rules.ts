/**
 * Firewall rules that have less effect than their author expects. A rule that opens the tunnels' port to the nodes alone is not
 * among them, because the fast path takes only the packets of nodes, too.
 */

import type { Finding, Possibility } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

const turnOff = (hostname: string): string =>
  `to apply the rule to all packets, start skeind on ${hostname} with --fast-path=off`;

export function checkBypassedRules({ hosts, tunnelPort }: View): Finding[] {
  return hosts.flatMap(({ node: { hostname }, skippedRules }) => {
    const { tunnel = [], unread = [] } = skippedRules ?? {};
    const rules = tunnel.filter(({ isSelective }) => isSelective).map(({ rule }) => rule);
    return [
      ...(rules.length > 0 ? [bypassed(hostname, tunnelPort, rules)] : []),
      ...(unread.length > 0 ? [unreadable(hostname, tunnelPort, unread)] : []),
    ];
  });
}

const bypassed = findingKind(
  { name: 'rule-bypassed', check: 'tunnel', reports: "the fast path bypasses a firewall rule for the tunnels' port" },
  (hostname: string, port: string, rules: readonly string[]) => ({
    severity: 'warn',
    subject: `${hostname}: the fast path bypasses a firewall rule for ${port}`,
    affects: 'TCP and UDP between containers on different hosts, which the rule never sees',
    seen: rules.join('; '),
    remedy: turnOff(hostname),
    about: { nodes: [hostname] },
  }),
);

const unreadable = findingKind(
  {
    name: 'rules-unreadable',
    check: 'tunnel',
    reports: 'the doctor cannot read the rules of iptables. That is a note',
  },
  (hostname: string, port: string, errors: readonly string[]) => ({
    severity: 'note',
    subject: `${hostname}: the doctor cannot read all rules of iptables`,
    seen: errors.join('; '),
    affects: `the fast path, which bypasses rules for ${port}; the flow cache, which is off; published ports, which refuse IPv6`,
    remedy: `on ${hostname}, install iptables`,
    about: { nodes: [hostname] },
  }),
);

/** @param ends both VTEPs of a blocked tunnel. @returns a further sentence, if the fast path passes a rule that may block it. */
export function bypassOf(
  view: View,
  ends: readonly string[],
): { text: string; remedy: string; asCause: Possibility } | undefined {
  for (const { node, skippedRules } of view.hosts) {
    const isFast = ends.includes(node.dataPath) && skippedRules?.fastPathHosts.some((vtep) => ends.includes(vtep));
    if (!isFast) continue;
    const isCertain = view.swarmDrop(view.tunnelPort, ends)?.hostname === node.hostname;
    const rule = isCertain ? 'this rule' : skippedRules?.tunnel.map((each) => each.rule).join('; ');
    if (!rule) continue;
    const text = `; TCP and UDP between containers may still pass, because the fast path on ${node.hostname} bypasses ${rule}`;
    const asCause = {
      cause: `a rule of ${node.hostname} drops ${view.tunnelPort}: ${rule}`,
      test: `on ${node.hostname}, its counter grows: nft -a list ruleset`,
      remedy: `accept the other nodes before that rule; or, ${turnOff(node.hostname)}`,
    };
    return { text, remedy: turnOff(node.hostname), asCause };
  }
  return undefined;
}

export const checkUserChains = ({ hosts }: View): Finding[] =>
  hosts.flatMap(({ node, skippedRules }) =>
    (skippedRules?.userChains ?? []).map((command) => uncalled(node.hostname, command)),
  );

const uncalled = findingKind(
  { name: 'user-chain-uncalled', check: 'ports', reports: 'nothing calls the rules in `DOCKER-USER`' },
  (hostname: string, command: string) => ({
    severity: 'warn',
    subject: `${hostname}: the rules in the chain DOCKER-USER of ${command} have no effect`,
    affects: 'ports and containers that these rules should protect',
    because: 'nothing calls the chain; Skein calls only that of iptables-nft',
    remedy: `on ${hostname}, and in its saved rules: ${command} -I FORWARD -j DOCKER-USER`,
    about: { nodes: [hostname] },
  }),
);
