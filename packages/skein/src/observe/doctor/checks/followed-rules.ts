/** The things that a host leaves out because of the user's firewall rules. */
import type { ClosedPortFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

export const checkFollowedRules = ({ hosts }: View): Finding[] =>
  hosts.flatMap(({ node: { hostname }, closedForIpv6 = [], needyRules = [] }) => [
    ...closedForIpv6.map((port) => closed(hostname, port)),
    ...(needyRules.length > 0 ? [uncached(hostname, needyRules)] : []),
  ]);

const closed = findingKind(
  {
    name: 'ipv6-closed',
    check: 'ports',
    reports: 'a published port refuses IPv6 clients, because a rule limits it for IPv4 alone. That is a note',
    isAdvice: true,
  },
  (hostname: string, { protocol, first, last, links, rule }: ClosedPortFacts) => {
    const ports = (separator: string): string => (first === last ? `${first}` : `${first}${separator}${last}`);
    const commands = links.map(
      (link) => `ip6tables -t mangle -I PREROUTING -i ${link} -p ${protocol} --dport ${ports(':')} ! -s SUBNET -j DROP`,
    );
    return {
      severity: 'note',
      subject: `${hostname}: port ${ports('-')}/${protocol} refuses IPv6 clients on ${links.join(', ')}`,
      because: 'a firewall rule may limit its IPv4 clients, and none limits its IPv6 clients',
      seen: rule,
      remedy: `to admit a SUBNET, or 2000::/3 for the whole internet, on ${hostname}: ${commands.join('; ')}`,
      about: { nodes: [hostname] },
    };
  },
);

const uncached = findingKind(
  {
    name: 'flow-cache-off',
    check: 'ports',
    reports: 'the flow cache stands back, because rules need every packet. That is a note',
  },
  (hostname: string, rules: readonly string[]) => ({
    severity: 'note',
    subject: `${hostname}: the flow cache stands back, because firewall rules need every packet`,
    affects: 'busy TCP connections to published ports, which take more processor time',
    seen: rules.join('; '),
    remedy: `if these rules are meant for new connections, accept established ones before them on ${hostname}`,
    about: { nodes: [hostname] },
  }),
);
