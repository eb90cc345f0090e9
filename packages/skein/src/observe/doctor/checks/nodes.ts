/** Whether all nodes take part in the swarm, and the managers have a quorum. */
import { cloneFile } from '../../../base/swarmkit/clone.ts';
import type { ClusterFacts, HostFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { plural, type View } from '../view.ts';
import {
  absentManagers,
  blockedManagerPort,
  type Explanation,
  explainRunning,
  explainSilence,
  hasLostAddress,
  managerAttempts,
} from './absence.ts';
import { checkEtcd, etcdFault } from './etcd.ts';

type Node = ClusterFacts['nodes'][number];

export function checkNodes(view: View): Finding[] {
  const { cluster, noLeader } = view.snapshot;
  // Only a leader records the states of nodes.
  const nodes = noLeader === undefined ? (cluster?.nodes ?? []) : [];
  return [
    ...withoutLeader(view),
    ...checkEtcd(view),
    ...view.hosts.flatMap((host) => [...sharedAddresses(view, host), ...inactive(host)]),
    ...closedManagerPorts(view),
    ...nodes.flatMap(clonesOf),
    ...nodes.flatMap((node) => missingNode(view, node, nodes)),
  ];
}

/** That the leader did not answer in time proves nothing: the hosts may be busy. */
function withoutLeader(view: View): Finding[] {
  const { noLeader, node, cluster } = view.snapshot;
  if (noLeader === undefined) return [];
  const managers = (cluster?.nodes ?? []).filter(({ manager }) => manager).map(({ hostname }) => hostname);
  const absent = absentManagers(view);
  const { etcd } = view.hosts.find((host) => host.node.id === node.id) ?? {};
  const isLeaderless = etcd?.state === 'starting' || (etcd?.state === 'running' && !etcd.hasLeader);
  const lacksMajority = absent.length > 0 && absent.length * 2 >= managers.length;
  if (!isLeaderless && !lacksMajority) {
    const subject = 'the quorum and the states of nodes were not checked';
    const remedy = 'run skein doctor again, or on another manager';
    return [{ check: 'nodes', severity: 'note', unchecked: ['nodes'], subject, cause: noLeader, remedy }];
  }
  const [blocked] = managerAttempts(view)
    .filter(({ from }) => from.node.manager)
    .flatMap((attempt) => blockedManagerPort(view, attempt) ?? []);
  const facts =
    [...absent, ...(blocked ? [blocked.cause] : [])].join('; ') || `the etcd of ${node.hostname} has no leader`;
  const start = `start the missing managers${cluster?.autolock ? ', and unlock them' : ''}`;
  const otherwise = absent.length > 0 ? start : 'run skein doctor on the other managers, and read journalctl -u skein';
  return [
    {
      check: 'nodes',
      severity: 'fail',
      subject: `${node.hostname} finds no leader: the managers have no quorum, or it is cut off from them`,
      affects: 'no service can be changed, and failed tasks are not replaced',
      cause: `${facts}. More than half of the managers (${managers.sort().join(', ')}) have to run and reach each other`,
      remedy: blocked?.remedy ?? (view.hosts.map(etcdFault).find(Boolean)?.remedy || otherwise),
      evidence: [noLeader],
    },
  ];
}

function inactive({ node: { hostname }, swarm }: HostFacts): Finding[] {
  if (swarm === undefined || swarm.state === 'active' || swarm.state === 'inactive') return [];
  const isLocked = swarm.state === 'locked';
  return [
    {
      check: 'nodes',
      severity: 'fail',
      subject: `${hostname} ${isLocked ? 'is locked' : 'has no session with a manager'}`,
      affects: `${hostname} gets no tasks${isLocked ? ', and does not count for the quorum' : ''}`,
      cause: isLocked ? 'it has restarted, and the swarm has autolock' : swarm.error || `its state is ${swarm.state}`,
      remedy: `on ${hostname}: ${isLocked ? 'docker swarm unlock' : 'journalctl -u skein'}`,
    },
  ];
}

function sharedAddresses(view: View, { node: { hostname, id }, rivals = [] }: HostFacts): Finding[] {
  return rivals.map(({ address, mac }) => {
    const other = view.hosts.find((host) => host.node.id !== id && host.addresses.includes(address))?.node.hostname;
    return {
      check: 'nodes',
      severity: 'fail',
      subject: `another machine has the address ${address} of ${hostname}`,
      affects: `connections to ${hostname} and its containers: some packets go to the other machine`,
      cause: `${other ?? 'a machine'} with the MAC address ${mac} answers ARP for it`,
      remedy: `remove ${address} from ${other ?? 'the other machine'}`,
    };
  });
}

/** A manager that leaves gives up its vote, which is also that of the original. */
function clonesOf({ hostname, address, manager, clones = [] }: Node): Finding[] {
  return clones.map((clone) => ({
    check: 'nodes',
    severity: 'fail',
    subject: `the host at ${clone} is a clone of ${hostname} at ${address}`,
    affects: `${clone} runs no tasks. Its volumes lack what ${hostname} writes`,
    cause: 'both hosts have the same node ID, as after a copy of the disk',
    remedy: manager
      ? `shut ${clone} down: it has the keys and the vote of a manager`
      : `on ${clone}, which keeps its volumes: docker swarm leave, and join again. If it should replace ${address} instead, shut that host down, and remove ${cloneFile} from the data root of ${clone}`,
  }));
}

/** Reports each manager once. A manager whose daemon is away is reported as a missing node. */
function closedManagerPorts(view: View): Finding[] {
  return [...Map.groupBy(managerAttempts(view), ({ nodeId }) => nodeId).values()].flatMap((all): Finding[] => {
    const failed = all.filter(({ error }) => error !== '');
    const [first] = failed;
    if (first === undefined) return [];
    const { nodeId, address, port, error } = first;
    const target = view.hosts.find(({ node }) => node.id === nodeId);
    const isManager = view.snapshot.cluster === undefined || target?.node.manager === true;
    if (!isManager || (target && hasLostAddress(target))) return [];
    const name = target?.node.hostname ?? view.host(address);
    const sources = failed.map(({ from }) => from.node.hostname).sort();
    return [
      {
        check: 'nodes',
        severity: 'fail',
        subject: `TCP ${port} of manager ${name} cannot be reached`,
        affects: `${sources.join(', ')}: a node that reaches no manager loses its tasks, and managers lose their quorum`,
        ...(blockedManagerPort(view, first) ?? {
          cause: `${first.from.node.hostname} tried to connect to ${address}: ${error}`,
          remedy: `on ${name}, check that skeind listens at this address: ss -ltnp sport = ${port}`,
        }),
      },
    ];
  });
}

function missingNode(view: View, node: Node, nodes: readonly Node[]): Finding[] {
  const { id, manager, ready, reachable, drained } = node;
  if (ready && reachable !== false) return [];
  const name = node.hostname || id;
  const host = view.hosts.find((each) => each.node.id === id);
  // Its etcd has a finding of its own.
  if (host && etcdFault(host) && ready) return [];
  const twin = manager || host ? undefined : nodes.find((other) => other.ready && other.hostname === node.hostname);
  // Removing a node also gives up the volumes on it.
  const ifGone = `nothing if ${node.address} will return. If it is gone for good: docker node rm ${id}`;
  if (twin) {
    const cause = `node ${twin.id} has the same name, and is ready at ${twin.address}`;
    const remedy = twin.address === node.address ? `docker node rm ${id}` : ifGone;
    return [{ check: 'nodes', severity: 'warn', subject: `${name} is listed twice, once as down`, cause, remedy }];
  }
  if (!manager && drained)
    return [{ check: 'nodes', severity: 'note', subject: `${name} is drained and down`, remedy: ifGone }];
  return [
    {
      check: 'nodes',
      severity: 'fail',
      subject: manager ? `manager ${name} is unreachable` : `${name} is down`,
      affects: manager ? quorumText(nodes) : 'it gets no tasks, and other nodes take over those that it had',
      ...(host ? explainRunning(view, host) : explainAway(view, node, name)),
    },
  ];
}

function explainAway(view: View, { id, address, manager }: Node, name: string): Explanation {
  const silent = view.snapshot.silent.find((each) => each.nodeId === id || each.address === address);
  // A locked manager is as silent as one that does not run.
  if (manager && view.snapshot.cluster?.autolock && !silent?.busy)
    return {
      cause: 'it does not answer, and the swarm locks its managers when they restart',
      remedy: `on ${name}: docker swarm unlock`,
    };
  if (silent) return explainSilence(view, silent);
  return { cause: 'neither the leader nor the gossip hears from it', remedy: `on ${name}: systemctl status skein` };
}

function quorumText(nodes: readonly Node[]): string {
  const managers = nodes.filter(({ manager }) => manager);
  const reachable = managers.filter((each) => each.reachable !== false).length;
  return `the quorum: it needs ${Math.floor(managers.length / 2) + 1} of ${plural(managers.length, 'manager')}, and has ${reachable}`;
}
