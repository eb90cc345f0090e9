/** Probes that get lost. They find failures that no counter sees, and those of an idle cluster. */
import type { TunnelFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { between, type View } from '../view.ts';
import { pairs } from './tunnel.ts';
import { waitNote, waitOf } from './waits.ts';

/** Share of lost probes, and the number below which a share says little. */
const limits = { share: 0.02, lost: 2 } as const;
const percent = 100;

const isLossy = ({ burst }: TunnelFacts): boolean =>
  burst !== undefined && burst.lost >= limits.lost && burst.lost > burst.sent * limits.share;

export function checkLoss(view: View): Finding[] {
  return pairs(view, isLossy).map(({ host: { node }, tunnel: { address, burst = { sent: 1, lost: 0 } } }) => {
    const [here, there] = [node.hostname, view.host(address)];
    return {
      check: 'traffic',
      severity: 'fail',
      subject: `${between(here, there)}: packets between the hosts get lost`,
      affects: `connections between containers on ${here} and ${there}: they are slow, or time out`,
      cause: `${burst.lost} of ${burst.sent} probes (${Math.round((percent * burst.lost) / burst.sent)} %) got no answer`,
      remedy: `look for a faulty or overloaded link, or a rate limit. On ${here}: ping -f -c 1000 ${address}`,
    };
  });
}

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
    const hosts = all.map(({ address }) => view.host(address)).sort();
    return [
      {
        check: 'traffic',
        // A firewall may close the port between the nodes, and open it for clients.
        severity: 'warn',
        subject: `published port ${port} of ${first.service} does not answer other nodes`,
        affects: `clients of ${first.service} that connect to ${hosts.join(', ')}`,
        cause: `probes from ${first.from} to ${first.address}:${port} got no answer: a firewall drops them, or no task answers`,
        remedy: `open TCP ${port}. If it is closed on purpose: docker service update --label-add skein.doctor.skip=traffic ${first.service}`,
      },
    ];
  });
}
