/** Where connections to virtual IPs lead. */
import type { ContainerFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { aboutContainer, shortName, type View } from '../view.ts';
import { repairCheck } from './repairs.ts';

const wrongTasks = findingKind(
  {
    name: 'virtual-ip-wrong',
    check: 'balancing',
    reports: 'a virtual IP that leads to the wrong tasks',
    explains: ['traffic'],
  },
  (view: View, hostname: string, container: ContainerFacts, balance: ContainerFacts['balances'][number]) => {
    const { virtualIp, expected, actual } = balance;
    const networkId = container.endpoints.find(({ networkId }) => view.isOn(networkId, virtualIp))?.networkId ?? '';
    const named = (addresses: readonly string[]): string =>
      addresses.map((address) => view.container(networkId, address)).join(', ') || 'nobody';
    return {
      severity: 'fail',
      subject: `${shortName(container)} on ${hostname}: connections to the virtual IP ${virtualIp} lead to the wrong tasks`,
      affects: `connections from ${shortName(container)}`,
      seen: `they lead to ${named(actual)}; the tasks are ${named(expected)}`,
      remedy: `restart skeind on ${hostname}; its containers keep running`,
      about: aboutContainer(container, hostname),
    };
  },
);

const checkRepairs = repairCheck('balancing', 'connections to virtual IPs and published ports');

export function checkBalancing(view: View): Finding[] {
  const wrong = view.hosts.flatMap((host) =>
    view
      .containersOf(host)
      .flatMap((container) => container.balances.map((each) => wrongTasks(view, host.node.hostname, container, each))),
  );
  return [...wrong, ...checkRepairs(view)];
}
