/** Whether the managers have a quorum, and all nodes reach them. */

import type { Explanation, Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';
import { absentManagers, blockedManagerPort, hasLostAddress, managerAttempts, refusalCauses } from './absence.ts';
import { etcdFault } from './etcd.ts';

type Attempt = ReturnType<typeof managerAttempts>[number];

const notChecked = findingKind(
  { name: 'quorum-unchecked', check: 'nodes', reports: 'a leader that has not answered within 4 s (a note)' },
  (seen: string) => ({
    severity: 'note',
    unchecked: ['nodes'],
    subject: 'the quorum and the states of nodes were not checked',
    seen,
    remedy: 'run skein doctor again, or on another manager',
  }),
);

const withoutLeader = findingKind(
  {
    name: 'no-leader',
    check: 'nodes',
    reports: 'a manager that finds no leader',
    explains: ['node-silent', 'node-without-session', 'manager-port-blocked', 'manager-port-closed'],
    hitsEachNode: true,
  },
  (view: View, error: string) => ({
    severity: 'fail',
    subject: `${view.snapshot.node.hostname} finds no leader: the managers have no quorum, or it is cut off from them`,
    affects: 'no service can be changed, and failed tasks are not replaced',
    ...explainLeaderless(view),
    evidence: [error],
    about: { nodes: managersOf(view) },
  }),
);

const unreachedPort = ({ port }: Attempt, name: string, sources: readonly string[]) =>
  ({
    severity: 'fail',
    subject: `TCP ${port} of manager ${name} cannot be reached`,
    affects: `${sources.join(', ')}: a node that reaches no manager loses its tasks, and managers lose their quorum`,
  }) as const;

const portBlocked = findingKind(
  {
    name: 'manager-port-blocked',
    check: 'nodes',
    reports: 'a firewall that drops TCP 2377 of a manager',
    explains: ['node-unheard', 'node-without-session'],
    hitsEachNode: true,
  },
  (first: Attempt, name: string, sources: readonly string[], proof: Explanation) => ({
    ...unreachedPort(first, name, sources),
    ...proof,
    about: { nodes: [name, ...sources] },
  }),
);

const portClosed = findingKind(
  {
    name: 'manager-port-closed',
    check: 'nodes',
    reports: 'a manager whose TCP 2377 a node cannot reach for another reason',
    explains: ['node-unheard'],
  },
  (first: Attempt, name: string, sources: readonly string[]) => ({
    ...unreachedPort(first, name, sources),
    seen: `${first.from.node.hostname} tried to connect to ${first.address}: ${first.error}`,
    possible: refusalCauses(name, first.port),
    about: { nodes: [name] },
  }),
);

const managersOf = ({ snapshot: { cluster } }: View): string[] =>
  (cluster?.nodes ?? []).flatMap(({ manager, hostname }) => (manager ? hostname : [])).sort();

/** That the leader did not answer in time proves nothing: the hosts may be busy. */
export function checkQuorum(view: View): Finding[] {
  const { noLeader, node } = view.snapshot;
  if (noLeader === undefined) return [];
  const absent = absentManagers(view).length;
  const { etcd } = view.hosts.find((host) => host.node.id === node.id) ?? {};
  const isLeaderless = etcd?.state === 'starting' || (etcd?.state === 'running' && !etcd.hasLeader);
  const lacksMajority = absent > 0 && absent * 2 >= managersOf(view).length;
  return [isLeaderless || lacksMajority ? withoutLeader(view, noLeader) : notChecked(noLeader)];
}

function explainLeaderless(view: View): Explanation {
  const { node, cluster } = view.snapshot;
  const absent = absentManagers(view);
  const [blocked] = managerAttempts(view)
    .filter(({ from }) => from.node.manager)
    .flatMap((attempt) => blockedManagerPort(view, attempt) ?? []);
  const facts = [...absent.map(({ seen }) => seen), ...(blocked ? [`${blocked.seen}: ${blocked.because}`] : [])];
  const rule = `More than half of the managers (${managersOf(view).join(', ')}) have to run and reach each other`;
  const seen = `${facts.join('; ') || `the etcd of ${node.hostname} has no leader`}. ${rule}`;
  const remedy = [blocked, ...view.hosts.map(etcdFault), ...absent].find((each) => each?.remedy)?.remedy;
  if (remedy !== undefined) return { seen, remedy };
  const [first] = absent;
  if (!first) return { seen, remedy: 'run skein doctor on the other managers, and read journalctl -u skein' };
  return {
    seen,
    possible: [
      {
        cause: 'these managers do not run',
        test: `on ${first.hostname}: docker node ls fails, or the host is off`,
        remedy: `start the missing managers${cluster?.autolock ? ', and unlock them' : ''}`,
      },
      {
        cause: `${node.hostname} is cut off from them`,
        test: `on ${first.hostname}: docker node ls shows a leader`,
        remedy: `repair the link, the routes or the firewall of ${node.hostname}`,
      },
    ],
  };
}

/** Reports each manager once. A manager whose daemon is away is reported as a missing node. */
export function checkManagerPorts(view: View): Finding[] {
  return [...Map.groupBy(managerAttempts(view), ({ nodeId }) => nodeId).values()].flatMap((all) => {
    const failed = all.filter(({ error }) => error !== '');
    const [first] = failed;
    if (first === undefined) return [];
    const target = view.hosts.find(({ node }) => node.id === first.nodeId);
    const isManager = view.snapshot.cluster === undefined || target?.node.manager === true;
    if (!isManager || (target && hasLostAddress(target))) return [];
    const sources = failed.map(({ from }) => from.node.hostname).sort();
    const [name, proof] = [target?.node.hostname ?? view.host(first.address), blockedManagerPort(view, first)];
    return proof ? portBlocked(first, name, sources, proof) : portClosed(first, name, sources);
  });
}
