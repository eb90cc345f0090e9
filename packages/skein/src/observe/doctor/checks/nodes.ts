/** Whether all nodes take part in the swarm. */
import { cloneFile } from '../../../base/swarmkit/clone.ts';
import { oldestRelease } from '../../../base/swarmkit/features.ts';
import type { ClusterFacts, HostFacts, SilentNode } from '../../model/facts.ts';
import type { Explanation, Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { plural, type View } from '../view.ts';
import { explainIdle, explainRunning, explainSilence, silenceCauses } from './absence.ts';
import { checkEtcd, etcdFault } from './etcd.ts';
import { checkManagerPorts, checkQuorum } from './quorum.ts';

type Node = ClusterFacts['nodes'][number];

const nameOf = ({ hostname, id }: Node): string => hostname || id;
/** Removing a node also gives up the volumes on it. */
const ifGone = ({ address, id }: Node): string =>
  `nothing if ${address} will return. If it is gone for good: docker node rm ${id}`;

const absenceOf = (node: Node, nodes: readonly Node[]) =>
  ({
    severity: 'fail',
    subject: node.manager ? `manager ${nameOf(node)} is unreachable` : `${nameOf(node)} is down`,
    affects: node.manager ? quorumText(nodes) : 'it gets no tasks, and other nodes take over those that it had',
    about: { nodes: [nameOf(node)] },
  }) as const;

const nodeDown = findingKind(
  {
    name: 'node-down',
    check: 'nodes',
    reports: 'a node that is down, or a manager that is unreachable',
    explains: ['control', 'members', 'records', 'tunnel', 'mtu', 'services', 'traffic', 'https-address-silent'],
  },
  (view: View, node: Node, nodes: readonly Node[]) => ({ ...absenceOf(node, nodes), ...explainAway(view, node) }),
);

const nodeUnheard = findingKind(
  {
    name: 'node-unheard',
    check: 'nodes',
    reports: 'a node that is down or unreachable for the leader, although it answers the doctor',
    explains: ['services', 'node-without-session', 'policy-outdated'],
  },
  (view: View, node: Node, nodes: readonly Node[], host: HostFacts) => ({
    ...absenceOf(node, nodes),
    ...explainRunning(view, host),
  }),
);

const nodeOutdated = findingKind(
  {
    name: 'node-outdated',
    check: 'nodes',
    reports: 'a node whose release is too old for the swarm',
    explains: ['control', 'members', 'records', 'tunnel', 'mtu', 'services', 'traffic'],
  },
  (node: Node, nodes: readonly Node[], version: string) => ({
    ...absenceOf(node, nodes),
    subject: `${nameOf(node)} runs Skein ${version}, and the swarm refuses it`,
    because: `a swarm needs ${oldestRelease} or later on all nodes`,
    remedy: `install the current Skein on ${nameOf(node)}`,
  }),
);

const listedTwice = findingKind(
  { name: 'node-listed-twice', check: 'nodes', reports: 'a worker that is down, and has the name of a ready node' },
  (node: Node, twin: Node) => ({
    severity: 'warn',
    subject: `${nameOf(node)} is listed twice, once as down`,
    seen: `node ${twin.id} has the same name, and is ready at ${twin.address}`,
    remedy: twin.address === node.address ? `docker node rm ${node.id}` : ifGone(node),
    about: { nodes: [nameOf(node)] },
  }),
);

const drainedAndDown = findingKind(
  { name: 'node-drained', check: 'nodes', reports: 'a drained worker that is down (a note)' },
  (node: Node) => ({
    severity: 'note',
    subject: `${nameOf(node)} is drained and down`,
    remedy: ifGone(node),
    about: { nodes: [nameOf(node)] },
  }),
);

const locked = findingKind(
  { name: 'manager-locked', check: 'nodes', reports: 'a manager that is locked', explains: ['node-unheard'] },
  (hostname: string) => ({
    severity: 'fail',
    subject: `${hostname} is locked`,
    affects: `${hostname} gets no tasks, and does not count for the quorum`,
    because: 'it has restarted, and the swarm has autolock',
    remedy: `on ${hostname}: docker swarm unlock`,
    about: { nodes: [hostname] },
  }),
);

const withoutSession = findingKind(
  { name: 'node-without-session', check: 'nodes', reports: 'a node that has no session with a manager' },
  (hostname: string, seen: string) => ({
    severity: 'fail',
    subject: `${hostname} has no session with a manager`,
    affects: `${hostname} gets no tasks`,
    seen,
    remedy: `on ${hostname}: journalctl -u skein`,
    about: { nodes: [hostname] },
  }),
);

const sharedAddress = findingKind(
  {
    name: 'node-address-shared',
    check: 'nodes',
    reports: "another machine with a node's IPv4 address",
    explains: ['control', 'members', 'tunnel', 'traffic', 'node-unheard', 'manager-port-closed'],
  },
  (hostname: string, { address, mac }: { address: string; mac: string }, other: string | undefined) => ({
    severity: 'fail',
    subject: `another machine has the address ${address} of ${hostname}`,
    affects: `connections to ${hostname} and its containers: some packets go to the other machine`,
    seen: `${other ?? 'a machine'} with the MAC address ${mac} answers ARP for it`,
    remedy: `remove ${address} from ${other ?? 'the other machine'}`,
    about: { nodes: [hostname] },
  }),
);

const cloned = findingKind(
  { name: 'node-cloned', check: 'nodes', reports: 'a second host with the ID of a node' },
  ({ hostname, address, manager }: Node, clone: string) => ({
    severity: 'fail',
    subject: `the host at ${clone} is a clone of ${hostname} at ${address}`,
    affects: `${clone} runs no tasks. Its volumes lack what ${hostname} writes`,
    seen: 'both hosts have the same node ID, as after a copy of the disk',
    // A manager that leaves gives up its vote, which is also that of the original.
    remedy: manager
      ? `shut ${clone} down: it has the keys and the vote of a manager`
      : `on ${clone}, which keeps its volumes: docker swarm leave, and join again. If it should replace ${address} instead, shut that host down, and remove ${cloneFile} from the data root of ${clone}`,
    about: { nodes: [hostname] },
  }),
);

export function checkNodes(view: View): Finding[] {
  const { cluster, noLeader } = view.snapshot;
  // Only a leader records the states of nodes.
  const nodes = noLeader === undefined ? (cluster?.nodes ?? []) : [];
  return [
    ...checkQuorum(view),
    ...checkEtcd(view),
    ...view.hosts.flatMap((host) => [...sharedAddresses(view, host), ...inactive(host)]),
    ...checkManagerPorts(view),
    ...nodes.flatMap((node) => clonesOf(node, nodes)),
    ...nodes.flatMap((node) => missingNode(view, node, nodes)),
  ];
}

function inactive({ node: { hostname }, swarm }: HostFacts): Finding[] {
  if (swarm === undefined || swarm.state === 'active' || swarm.state === 'inactive') return [];
  if (swarm.state === 'locked') return [locked(hostname)];
  return [withoutSession(hostname, swarm.error || `its state is ${swarm.state}`)];
}

function sharedAddresses(view: View, { node: { hostname, id }, rivals = [] }: HostFacts): Finding[] {
  return rivals.map((rival) => {
    const other = view.hosts.find((host) => host.node.id !== id && host.addresses.includes(rival.address));
    return sharedAddress(hostname, rival, other?.node.hostname);
  });
}

/** The leader remembers a clone for half a minute. By then, the host may have joined again with an ID of its own. */
function clonesOf(node: Node, nodes: readonly Node[]): Finding[] {
  const hasJoined = (clone: string): boolean =>
    nodes.some(({ id, ready, address }) => id !== node.id && ready && address === clone);
  return (node.clones ?? []).filter((clone) => !hasJoined(clone)).map((clone) => cloned(node, clone));
}

function missingNode(view: View, node: Node, nodes: readonly Node[]): Finding[] {
  const { id, manager, ready, reachable, drained } = node;
  if (ready && reachable !== false) return [];
  const version = silenceOf(view, node)?.outdated;
  if (version) return [nodeOutdated(node, nodes, version)];
  const host = view.hosts.find((each) => each.node.id === id);
  // Its etcd has a finding of its own.
  if (host && etcdFault(host) && ready) return [];
  const twin = manager || host ? undefined : nodes.find((other) => other.ready && other.hostname === node.hostname);
  if (twin) return [listedTwice(node, twin)];
  if (!manager && drained) return [drainedAndDown(node)];
  return [host ? nodeUnheard(view, node, nodes, host) : nodeDown(view, node, nodes)];
}

const silenceOf = ({ snapshot }: View, node: Node): SilentNode | undefined =>
  snapshot.silent.find((each) => each.nodeId === node.id || each.address === node.address);

/** Its last session proves nothing: it may have been upgraded since. */
function withOldRelease(explanation: Explanation, node: Node): Explanation {
  if (!node.outdated || !explanation.possible) return explanation;
  const release = {
    cause: `it still runs Skein ${node.outdated}, which the swarm refuses`,
    test: `on ${nameOf(node)}: skein --version`,
    remedy: `install the current Skein on ${nameOf(node)}`,
  };
  return { ...explanation, possible: [release, ...explanation.possible] };
}

function explainAway(view: View, node: Node): Explanation {
  const silent = silenceOf(view, node);
  const explanation = withOldRelease(
    silent
      ? explainSilence(view, silent)
      : { seen: 'neither the leader nor the gossip hears from it', possible: silenceCauses(view, node.address) },
    node,
  );
  const mayBeLocked = node.manager && view.snapshot.cluster?.autolock && !silent?.busy && !silent?.swarmState;
  if (!mayBeLocked) return explanation;
  // After a reboot, a locked manager has no keys to gossip with. A stopped one will be locked when it starts.
  const { because: cause, remedy } = explainIdle(nameOf(node), 'locked');
  const lock = { cause, test: `on ${nameOf(node)}: docker info shows "Swarm: locked"`, remedy };
  if (explanation.possible) return { ...explanation, possible: [lock, ...explanation.possible] };
  return { ...explanation, remedy: `${explanation.remedy}. If it is locked then, ${lock.remedy}` };
}

function quorumText(nodes: readonly Node[]): string {
  const managers = nodes.filter(({ manager }) => manager);
  const reachable = managers.filter((each) => each.reachable !== false).length;
  return `the quorum: it needs ${Math.floor(managers.length / 2) + 1} of ${plural(managers.length, 'manager')}, and has ${reachable}`;
}
