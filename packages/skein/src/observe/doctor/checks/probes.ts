/** Probes that get lost. They find failures that no counter sees, and those of an idle cluster. */

import { isHeavyLoss, losesSome } from '../../causes/loss.ts';
import type { TunnelFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { between, plural, type View } from '../view.ts';
import { type Pair, pairs } from './tunnel.ts';
import { waitNote, waitOf } from './waits.ts';

const percent = 100;

const isLossy = ({ burst }: TunnelFacts): boolean => burst !== undefined && isHeavyLoss(burst.lost, burst.sent);

export function checkLoss(view: View): Finding[] {
  const heavy = pairs(view, isLossy);
  if (heavy.length > 0) return heavy.map((pair) => probesLost(view, pair));
  const names = pairs(view, ({ burst }) => losesSome(burst)).map(({ host, tunnel }) =>
    between(host.node.hostname, view.host(tunnel.address)),
  );
  return names.length === 0 ? [] : [someLost(names.sort())];
}

const someLost = findingKind(
  {
    name: 'tunnel-loses-some',
    check: 'traffic',
    reports: 'over 2 % of the probes between two hosts are lost, which a long line may do (a note)',
  },
  ([first, ...others]: readonly string[]) => ({
    severity: 'note',
    subject: `a few packets get lost for ${first}${others.length > 0 ? ` and ${plural(others.length, 'other pair')}` : ''}`,
    seen: 'over 2 % of the probes got no answer',
    remedy: 'if the hosts are in one data centre, look for errors on their links: ip -s link',
  }),
);

const probesLost = findingKind(
  {
    name: 'tunnel-loses-packets',
    check: 'traffic',
    reports: 'clearly over 4 % of the probes between two hosts are lost, such as 66 of 1,000',
    explains: ['traffic'],
  },
  (view: View, { host: { node }, tunnel: { address, burst = { sent: 1, lost: 0 } } }: Pair) => {
    const [here, there] = [node.hostname, view.host(address)];
    return {
      severity: 'fail',
      subject: `${between(here, there)}: packets between the hosts get lost`,
      affects: `connections between containers on ${here} and ${there}: they are slow, or time out`,
      seen: `${burst.lost} of ${burst.sent} probes (${Math.round((percent * burst.lost) / burst.sent)} %) got no answer`,
      possible: [
        {
          cause: 'a link between the hosts is faulty or overloaded',
          test: `on ${here}, this loses packets, too: ping -f -c 1000 ${address}`,
        },
        {
          cause: 'a firewall or the provider limits the rate of UDP',
          test: 'that ping loses nothing',
          remedy: `exempt ${view.tunnelPort} between the hosts from the limit`,
        },
      ],
      about: { nodes: [here, there] },
    };
  },
);

/** A host that cannot be reached at all, and a rule that drops the port, have findings of their own. */
export function checkPublished(view: View): Finding[] {
  const silent = view.hosts.flatMap(({ node, silentPorts = [], reached = [] }) =>
    silentPorts.flatMap((each) => {
      const target = view.hosts.find((host) => host.node.address === each.address);
      const isExplained =
        target === undefined ||
        reached.some(({ address, tcp }) => address === each.address && tcp !== '') ||
        target.drops.some(({ protocol, port }) => protocol === 'tcp' && port === each.port);
      return isExplained || view.skips(each.service, 'traffic') ? [] : [{ ...each, from: node.hostname }];
    }),
  );
  return [...Map.groupBy(silent, ({ port }) => port)].flatMap(([port, all]): Finding[] => {
    const [first] = all;
    if (first === undefined) return [];
    const wait = waitOf(view, first.service, [port]);
    if (wait !== undefined) return [waitNote(`published port ${port}`, first.service, wait)];
    return [portSilent(first, all.map(({ address }) => view.host(address)).sort())];
  });
}

const portSilent = findingKind(
  { name: 'published-port-silent', check: 'traffic', reports: 'a published TCP port does not answer another node' },
  (
    { service, from, address, port }: Record<'service' | 'from' | 'address', string> & { port: number },
    hosts: readonly string[],
  ) => ({
    // A firewall may close the port between the nodes, and open it for clients.
    severity: 'warn',
    subject: `published port ${port} of ${service} does not answer other nodes`,
    affects: `clients of ${service} that connect to ${hosts.join(', ')}`,
    seen: `probes from ${from} to ${address}:${port} got no answer`,
    possible: [
      {
        cause: 'a firewall on the node or in front of it drops them',
        test: `this names the rule, or shows that no packet arrives at the node: skein trace outside :${port}`,
        remedy: `open TCP ${port}. If it is closed on purpose: docker service update --label-add skein.doctor.skip=traffic ${service}`,
      },
      { cause: 'no task answers, or its reply is lost', test: 'the same trace shows a later hop' },
    ],
    about: { services: [service], nodes: [from, ...hosts] },
  }),
);
