/** Whether all nodes take part in the swarm, and the managers have a quorum. */
import type { ClusterFacts, HostFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { plural, type View } from '../view.ts';

type Node = ClusterFacts['nodes'][number];

export function checkNodes(view: View): Finding[] {
  const { cluster, noLeader } = view.snapshot;
  // Only a leader records the states of nodes.
  const nodes = noLeader === undefined ? (cluster?.nodes ?? []) : [];
  return [
    ...withoutLeader(view),
    ...view.hosts.flatMap((host) => [...sharedAddresses(view, host), ...inactive(host)]),
    ...closedManagerPorts(view),
    ...nodes.flatMap((node) => missingNode(view, node, nodes)),
  ];
}

function withoutLeader({ snapshot: { noLeader, node, cluster } }: View): Finding[] {
  if (noLeader === undefined) return [];
  const managers = (cluster?.nodes ?? []).filter(({ manager }) => manager).map(({ hostname }) => hostname);
  return [
    {
      check: 'nodes',
      severity: 'fail',
      subject: `${node.hostname} finds no leader: the managers have no quorum, or it is cut off from them`,
      affects: 'no service can be changed, and failed tasks are not replaced',
      cause: `more than half of the managers (${managers.sort().join(', ')}) have to run and reach each other`,
      remedy: 'start the missing managers, unlock them if they are locked, and open TCP 2377 between them',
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

/** Reports each manager once. A manager whose daemon is away is reported as a missing node. */
function closedManagerPorts(view: View): Finding[] {
  const attempts = view.hosts.flatMap(({ node, swarm }) =>
    (swarm?.managers ?? []).map((manager) => ({ ...manager, from: node })),
  );
  return [...Map.groupBy(attempts, ({ nodeId }) => nodeId).values()].flatMap((all): Finding[] => {
    const failed = all.filter(({ error }) => error !== '');
    const [first] = failed;
    if (first === undefined) return [];
    const { nodeId, address, port, error } = first;
    const target = view.hosts.find(({ node }) => node.id === nodeId)?.node;
    const isManager = view.snapshot.cluster === undefined || target?.manager === true;
    if (!isManager) return [];
    const sources = failed.map(({ from }) => from.hostname).sort();
    const drop = view.swarmDrop(`TCP ${port}`, [address, first.from.address]);
    return [
      {
        check: 'nodes',
        severity: 'fail',
        subject: `TCP ${port} of manager ${target?.hostname ?? view.host(address)} cannot be reached`,
        affects: `${sources.join(', ')}: a node that reaches no manager loses its tasks, and managers lose their quorum`,
        cause: drop ? `${drop.hostname} drops it: ${drop.rule}` : `${first.from.hostname} tried to connect: ${error}`,
        remedy: `check that the manager runs, and open TCP ${port} from ${first.from.address} to ${address}`,
      },
    ];
  });
}

function missingNode(view: View, node: Node, nodes: readonly Node[]): Finding[] {
  const { id, manager, ready, reachable, drained } = node;
  if (ready && reachable !== false) return [];
  const name = node.hostname || id;
  const common = { check: 'nodes', remedy: `docker node rm ${id}` } as const;
  if (!manager && nodes.some((other) => other.ready && other.hostname === node.hostname)) {
    const cause = 'it has probably left the swarm and joined again';
    return [{ ...common, severity: 'warn', subject: `${name} is listed twice, once as down`, cause }];
  }
  if (!manager && drained) return [{ ...common, severity: 'note', subject: `${name} is drained and down` }];
  const isRunning = view.hosts.some((host) => host.node.id === id);
  const mayBeLocked = manager && view.snapshot.cluster?.autolock === true;
  const away = mayBeLocked
    ? { cause: 'it is locked after a restart, or it is not running', remedy: `on ${name}: docker swarm unlock` }
    : {
        cause: 'the host or its daemon is not running, it is cut off, or it has left the swarm',
        remedy: `on ${name}: systemctl status skein`,
      };
  return [
    {
      check: 'nodes',
      severity: 'fail',
      subject: manager ? `manager ${name} is unreachable` : `${name} is down`,
      affects: manager ? quorumText(nodes) : 'it gets no tasks, and other nodes take over those that it had',
      ...(isRunning
        ? {
            cause: 'its daemon runs, but the leader does not hear from it',
            remedy: `open TCP 2377 between ${name} and the managers, and on ${name}: journalctl -u skein`,
          }
        : away),
    },
  ];
}

function quorumText(nodes: readonly Node[]): string {
  const managers = nodes.filter(({ manager }) => manager);
  const reachable = managers.filter((each) => each.reachable !== false).length;
  return `the quorum: it needs ${Math.floor(managers.length / 2) + 1} of ${plural(managers.length, 'manager')}, and has ${reachable}`;
}
