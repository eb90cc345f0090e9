/** Published ports that other programs have, or whose packets they drop. */

import { renewCommand } from '../../causes/remedies.ts';
import type { ContainerFacts, HostFacts, PortFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { aboutContainer, shortName, type View } from '../view.ts';
import { checkFollowedRules } from './followed-rules.ts';
import { repairCheck } from './repairs.ts';
import { checkScopes } from './scopes.ts';
import { checkUserChains } from './skipped-rules.ts';

const closedPort = (hostname: string, { publisher }: PortFacts) =>
  ({
    severity: 'fail',
    affects: `clients of ${publisher || 'the service'} that connect to ${hostname}`,
    about: { services: publisher ? [publisher] : [], nodes: [hostname] },
  }) as const;

const taken = findingKind(
  {
    name: 'port-taken',
    check: 'ports',
    reports: 'a published port that another program has',
    explains: ['published-port-silent'],
  },
  (hostname: string, port: PortFacts) => ({
    ...closedPort(hostname, port),
    subject: `${hostname}: published port ${port.port}/${port.protocol} belongs to another program`,
    seen: port.reason,
    remedy: `stop the other program on ${hostname}, or publish another port`,
  }),
);

const dropped = findingKind(
  { name: 'port-dropped', check: 'ports', reports: 'a firewall rule that drops packets to a published port' },
  (hostname: string, port: HostFacts['drops'][number]) => ({
    ...closedPort(hostname, port),
    subject: `${hostname}: a firewall rule drops packets to published port ${port.port}/${port.protocol}`,
    seen: `${port.rule}; Skein did not create it`,
    remedy: `on ${hostname}, accept the port and its replies (ct state established,related) before this rule: nft -a list ruleset`,
  }),
);

const diverted = findingKind(
  { name: 'port-diverted', check: 'ports', reports: 'a NAT rule of another program that matches a published port' },
  (hostname: string, { protocol, port, publisher, rule }: NonNullable<HostFacts['diversions']>[number]) => ({
    // The order of the tables decides who gets the packets, and it may change at each restart.
    severity: 'warn',
    subject: `${hostname}: a NAT rule of another program claims published port ${port}/${protocol}`,
    affects: `clients of ${publisher || 'the service'} that connect to ${hostname}: another server may answer them`,
    seen: `${rule} leads these packets to another address; Skein did not create it`,
    remedy: `on ${hostname}, remove that rule or the program that adds it, such as Kubernetes, or publish another port: nft -a list ruleset`,
    about: { services: publisher ? [publisher] : [], nodes: [hostname] },
  }),
);

const outwardDropped = findingKind(
  {
    name: 'way-out-dropped',
    check: 'ports',
    reports: 'a firewall rule that drops packets to the outside, or their replies',
    explains: ['outside-connections-fail', 'dns-servers-fail', 'dns-server-fails', 'outside-connections-fail'],
  },
  (hostname: string, { bridge, rule, isReply }: NonNullable<HostFacts['outwardDrops']>[number]) => ({
    severity: 'fail',
    subject: `${hostname}: a firewall rule drops ${isReply ? 'the replies to ' : ''}packets of containers to the outside`,
    affects: `containers on the bridge ${bridge}`,
    seen: `${rule}; Skein did not create it`,
    remedy: rule.includes('table inet firewalld')
      ? `on ${hostname}: firewall-cmd --permanent --zone=trusted --change-interface=${bridge} && firewall-cmd --reload`
      : `on ${hostname}, accept packets from ${bridge} and their replies (ct state established,related) before this rule: nft -a list ruleset`,
    about: { nodes: [hostname] },
  }),
);

const droppedInside = findingKind(
  { name: 'container-firewall', check: 'ports', reports: "a foreign firewall rule in a container's namespace" },
  (hostname: string, container: ContainerFacts, rules: readonly string[]) => ({
    severity: 'warn',
    subject: `${shortName(container)} on ${hostname}: a firewall rule in its namespace drops packets`,
    affects: `connections of ${shortName(container)}`,
    seen: `${rules[0]}; neither Skein nor the container created it`,
    remedy: `remove the rule, or start the container again: ${renewCommand(container)}`,
    evidence: rules,
    about: aboutContainer(container, hostname),
  }),
);

const checkRepairs = repairCheck('ports', 'published ports');

export function checkPorts(view: View): Finding[] {
  const findings = view.hosts.flatMap(({ node: { hostname }, blocked, drops, diversions = [], outwardDrops = [] }) => [
    ...blocked.map((port) => taken(hostname, port)),
    ...drops.map((port) => dropped(hostname, port)),
    ...diversions.map((port) => diverted(hostname, port)),
    ...outwardDrops.map((drop) => outwardDropped(hostname, drop)),
  ]);
  const inside = view.hosts.flatMap((host) =>
    view
      .containersOf(host)
      .flatMap((each) => (each.firewall?.length ? droppedInside(host.node.hostname, each, each.firewall) : [])),
  );
  return [
    ...findings,
    ...inside,
    ...checkScopes(view),
    ...checkUserChains(view),
    ...checkFollowedRules(view),
    ...checkRepairs(view),
  ];
}
