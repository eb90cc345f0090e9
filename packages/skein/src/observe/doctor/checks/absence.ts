/** What the facts prove about a node that does not take part. A port is only to blame with evidence that it is blocked. */
import type { HostFacts, SilentNode } from '../../model/facts.ts';
import type { Explanation, Possibility } from '../../model/findings.ts';
import type { View } from '../view.ts';
import { etcdFault } from './etcd.ts';

type Attempt = NonNullable<HostFacts['swarm']>['managers'][number] & { readonly from: HostFacts };

const isRefusal = (error: string): boolean => error.includes('ECONNREFUSED');

/** @returns all attempts of the hosts to connect to a manager. */
export const managerAttempts = ({ hosts }: View): Attempt[] =>
  hosts.flatMap((from) => (from.swarm?.managers ?? []).map((manager) => ({ ...manager, from })));

/** @returns the evidence that something between two hosts drops a manager's port, if there is any. */
export function blockedManagerPort(view: View, { address, port, error, from }: Attempt) {
  if (error === '') return undefined;
  const remedy = `open TCP ${port} from ${from.node.address} to ${address}`;
  const drop = view.swarmDrop(`TCP ${port}`, [address, from.node.address]);
  if (drop) {
    const seen = `${from.node.hostname} does not reach TCP ${port} of ${view.host(address)}`;
    return { seen, because: `${drop.hostname} drops it: ${drop.rule}`, remedy };
  }
  // A host refuses a port on which nothing listens. Only a filter is silent about one port and not about another.
  if (isRefusal(error) || !from.reached?.some((each) => each.address === address && each.tcp === '')) return undefined;
  return {
    seen: `${from.node.hostname} reaches TCP 7946 of ${view.host(address)}, but not TCP ${port} (${error})`,
    because: 'a firewall drops that port',
    remedy,
  };
}

/** @returns whether a host has lost an address with which it joined. Its error names the command. */
export const hasLostAddress = ({ swarm }: HostFacts): boolean => swarm?.error.includes('swarm readdress') ?? false;

/** @returns why one running host may get no answer from another one on any protocol of port 7946. */
export const gossipObstacles = (from: HostFacts['node'], address: string): Possibility[] => [
  {
    cause: 'a firewall drops port 7946',
    test: `on ${from.hostname}: ping -c 3 ${address} gets answers`,
    remedy: `open TCP and UDP 7946 between ${from.address} and ${address}`,
  },
  {
    cause: 'no route connects the two addresses',
    test: `on ${from.hostname}: traceroute -n ${address} ends before that address`,
  },
];

/** @returns what remains if nothing answers at a node's address. */
export function silenceCauses(view: View, address: string, unit = 'skein'): Possibility[] {
  const [host, asker] = [view.host(address), view.snapshot.node];
  const ports = view.lacksWireguard(address) ? `${view.tunnelPort} for WireGuard` : 'TCP 2377, and TCP and UDP 7946';
  return [
    {
      cause: `${host} is off, or cut off from the network`,
      test: `on ${asker.hostname}: ping -c 3 ${address} gets no answer`,
      remedy: `start ${host}, or repair its link`,
    },
    {
      cause: 'its daemon has stopped, or hangs',
      test: `on ${host}: timeout 10 docker info fails`,
      remedy: `on ${host}: systemctl restart ${unit}`,
    },
    {
      cause: 'a firewall drops the ports of the swarm',
      test: `on ${host}: docker info works, and on ${asker.hostname}: nc -zw 3 ${address} 7946 fails`,
      remedy: `open ${ports} between ${asker.address} and ${address}`,
    },
  ];
}

/** @returns why a host that runs may refuse connections to a port of the swarm. */
export const refusalCauses = (host: string, port: number, unit = 'skein'): Possibility[] => [
  {
    cause: 'its daemon does not run, or does not listen at this address',
    test: `on ${host}: ss -ltnp sport = ${port} lists nothing for this address`,
    remedy: `on ${host}: systemctl start ${unit}; journalctl -u ${unit}`,
  },
  {
    cause: 'a firewall stops the connection',
    test: `on ${host}: ss -ltnp sport = ${port} lists the daemon`,
    remedy: `open TCP ${port} of ${host} to the other nodes`,
  },
];

/** Explains a daemon that runs without its swarm node. */
export const explainIdle = (host: string, state: NonNullable<SilentNode['swarmState']>) =>
  state === 'locked'
    ? { because: 'it has restarted, and is locked', remedy: `on ${host}: docker swarm unlock` }
    : { because: 'its swarm node fails to start', remedy: `on ${host}, this shows the error: skein doctor` };

/** Explains a node that has not answered the doctor. */
export function explainSilence(view: View, silent: SilentNode): Explanation {
  const { address, reason, answers } = silent;
  const [host, asker] = [view.host(address), view.snapshot.node];
  const unit = answers ? 'skein' : 'docker';
  if (view.hosts.some((each) => each.node.id === asker.id && hasLostAddress(each)))
    return {
      because: `${asker.hostname} has lost its own address`,
      remedy: `follow the finding about ${asker.hostname}`,
    };
  if (silent.swarmState) return explainIdle(host, silent.swarmState);
  const wasKept = reason.includes('skeind has stopped');
  const isGone = view.snapshot.cluster?.nodes.some(
    (each) => each.address === address && !each.ready && !each.hostAnswers,
  );
  if (wasKept && !isGone) return { because: reason, remedy: `on ${host}: systemctl start skein` };
  // The keeper was the last that the gossip heard of the host, which may be off by now.
  const seen = wasKept ? 'skeind has stopped, and its host no longer answers either' : reason;
  const remedy = `open TCP and UDP 7946 between ${asker.address} and ${address}`;
  const drop = view.swarmDrop('TCP 7946', [asker.address]);
  if (drop) return { seen, because: `${drop.hostname} drops that port: ${drop.rule}`, remedy };
  if (isRefusal(seen)) return { seen: `the connection is refused: ${seen}`, possible: refusalCauses(host, 7946, unit) };
  const isOpen = managerAttempts(view).some(
    (each) => each.from.node.id === asker.id && each.address === address && each.error === '',
  );
  // The kernel accepts connections even for a daemon that hangs.
  if (isOpen && !silent.busy && seen.endsWith('timed out'))
    return { seen: `${seen}. Its port for managers answers`, because: 'a firewall drops TCP 7946', remedy };
  return explainUnreached(view, silent, seen, unit);
}

function explainUnreached(view: View, { address, nodeId }: SilentNode, seen: string, unit: string): Explanation {
  const { node: asker, cluster, noLeader } = view.snapshot;
  const attemptOf = ({ reached }: HostFacts) => reached?.find((each) => each.address === address);
  const witness = view.hosts.find((each) => each.node.id !== asker.id && attemptOf(each)?.tcp === '');
  const isLost = view.hosts.some((each) => each.node.id === asker.id && attemptOf(each)?.tcp);
  if (witness && isLost)
    return { seen: `${seen}. ${witness.node.hostname} reaches that port`, possible: gossipObstacles(asker, address) };
  const possible = silenceCauses(view, address, unit);
  // A host that has died stays ready for some seconds, so its heartbeats only make the firewall more likely.
  const heard = cluster?.nodes.find((each) => (each.id === nodeId || each.address === address) && each.ready);
  if (heard === undefined || noLeader !== undefined) return { seen, possible };
  // With WireGuard, each node gossips from an address inside the tunnel.
  if (heard.address === address || view.hosts.some(({ wireguard }) => wireguard))
    return { seen, possible: possible.toReversed() };
  return {
    seen: `${seen}. The managers hear it from ${heard.address}`,
    possible: [wrongAdvertised(heard.hostname, address, heard.address), ...possible.toReversed()],
  };
}

export const wrongAdvertised = (hostname: string, advertised: string, reachable = 'PUBLIC_ADDRESS'): Possibility => ({
  cause: `${hostname} advertises ${advertised}, which the other nodes cannot reach, for example behind NAT`,
  test: `on another node, only the second gets answers: ping -c 3 ${advertised}; ping -c 3 ${reachable}`,
  remedy: `on ${hostname}: skein swarm readdress --advertise-addr ${reachable}`,
});

/** Explains a node that the leader misses, although it answers the doctor. */
export function explainRunning(view: View, host: HostFacts): Explanation {
  const { id, hostname } = host.node;
  const fault = etcdFault(host);
  if (fault) return { because: `its etcd is down: ${fault.seen}`, remedy: fault.remedy };
  const attempts = managerAttempts(view).filter(({ nodeId, from }) => nodeId === id || from === host);
  const [blocked] = attempts.flatMap((attempt) => blockedManagerPort(view, attempt) ?? []);
  if (blocked) return blocked;
  const problem = host.condition?.problems.find(({ level }) => level === 'unfit');
  if (problem) return { seen: `its daemon runs, but ${problem.subject}`, remedy: `on ${hostname}: ${problem.remedy}` };
  const remedy = `on ${hostname}: journalctl -u skein`;
  if (host.swarm?.error) return { seen: `its daemon runs, and reports: ${host.swarm.error}`, remedy };
  const isOpen = attempts.length > 0 && attempts.every(({ error }) => error === '');
  const ruledOut = isOpen ? ", and the managers' port is open" : '';
  return { seen: `its daemon runs${ruledOut}, but the leader does not hear from it`, remedy };
}

/** @returns the managers that certainly do not vote, each with the evidence. */
export function absentManagers(view: View): { hostname: string; seen: string; remedy?: string }[] {
  const attempts = managerAttempts(view);
  return (view.snapshot.cluster?.nodes ?? []).flatMap(({ id, hostname, manager }) => {
    if (!manager) return [];
    const host = view.hosts.find(({ node }) => node.id === id);
    if (host) return etcdFault(host) ? { hostname, seen: `the etcd of ${hostname} is down` } : [];
    const { swarmState } = view.snapshot.silent.find(({ nodeId }) => nodeId === id) ?? {};
    if (swarmState) {
      const seen = `${hostname} ${swarmState === 'locked' ? 'is locked' : 'fails to start'}`;
      return { hostname, seen, remedy: explainIdle(hostname, swarmState).remedy };
    }
    const toIt = attempts.filter(({ nodeId }) => nodeId === id);
    if (toIt.some(({ error }) => isRefusal(error))) return { hostname, seen: `${hostname} refuses connections` };
    const isSilent = view.snapshot.silent.some(({ nodeId, alive }) => nodeId === id && !alive);
    return isSilent && toIt.length > 0 && toIt.every(({ error }) => error !== '')
      ? { hostname, seen: `${hostname} does not answer` }
      : [];
  });
}
