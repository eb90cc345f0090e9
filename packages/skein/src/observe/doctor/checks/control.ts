/** Whether nodes reach each other on the ports of the swarm. */
import { overlapsText } from '../../../base/network/subnet.ts';
import type { HostFacts, NodeFacts, ReachFacts, SilentNode } from '../../model/facts.ts';
import type { Explanation, Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { between, type View } from '../view.ts';
import { explainSilence, gossipObstacles, hasLostAddress, wrongAdvertised } from './absence.ts';

const nodeSilent = findingKind(
  {
    name: 'node-silent',
    check: 'control',
    reports: 'a node that does not answer the doctor',
    explains: ['members', 'records', 'tunnel', 'mtu', 'traffic', 'gossip-port-closed', 'https-address-silent'],
  },
  (view: View, node: SilentNode) => ({
    severity: 'fail',
    subject: `${view.host(node.address)} does not answer ${view.snapshot.node.hostname}`,
    affects: `its containers, unless only ${node.answers ? 'skeind' : 'dockerd'} is down`,
    ...explainSilence(view, node),
    about: { nodes: [view.host(node.address)] },
  }),
);

const tlsLost = findingKind(
  { name: 'gossip-tls-lost', check: 'control', reports: 'TLS that does not pass port 7946, while plain TCP does' },
  (asker: NodeFacts, node: NodeFacts, relay: string) => ({
    severity: 'warn',
    subject: `${between(asker.hostname, node.hostname)}: TLS on TCP 7946 does not arrive`,
    affects: `skein doctor and skein trace, which ask ${node.hostname} through ${relay}`,
    seen: `plain TCP reaches the same port, and TLS from ${relay} does`,
    possible: [
      {
        cause: 'the path loses the large packets of the handshake',
        test: `on ${asker.hostname}: ping -c 3 -M do -s 1400 ${node.address} fails, and works without -s`,
        remedy: 'give all links between the two hosts the same MTU',
      },
      {
        cause: 'a firewall inspects the connection, and drops TLS',
        test: `on ${asker.hostname}: ping -c 3 -M do -s 1400 ${node.address} gets answers`,
        remedy: `let the firewall accept TLS on TCP 7946 between ${asker.address} and ${node.address}`,
      },
    ],
    about: { nodes: [asker.hostname, node.hostname] },
  }),
);

const addressLost = findingKind(
  {
    name: 'address-lost',
    check: 'control',
    reports: 'an advertised or data path address that the host has lost',
    explains: ['gossip-port-closed', 'members', 'records', 'tunnel', 'traffic', 'node-unheard', 'node-without-session'],
  },
  (view: View, host: HostFacts) => {
    const { hostname, address, dataPath } = host.node;
    const isKnown = hasLostAddress(host);
    const lost = isKnown && !host.addresses.includes(address) ? address : dataPath;
    const remedy = readdress(view, host, lost);
    const explanation: Explanation = isKnown
      ? { because: 'the host has lost this address since it joined the swarm', remedy }
      : {
          seen: 'no packet to this address arrives',
          possible: [
            {
              cause: 'the host has got another address since it joined the swarm',
              test: `on ${hostname}: ip -brief address lists a new one in its place`,
              remedy,
            },
            {
              cause: 'it is the outer address of a NAT that does not forward the ports of the swarm',
              test: `on another node: ping -c 3 ${lost} gets answers`,
              remedy: `forward ${view.tunnelPort}, and TCP and UDP 7946, from ${lost} to ${hostname}`,
            },
          ],
        };
    return {
      severity: 'fail',
      subject: `${hostname}: no link has the ${lost === dataPath ? 'data path' : 'advertised'} address ${lost}`,
      affects: `connections between ${hostname} and other hosts, and between their containers`,
      ...explanation,
      about: { nodes: [hostname] },
    };
  },
);

const portClosed = findingKind(
  {
    name: 'gossip-port-closed',
    check: 'control',
    reports: 'TCP or UDP 7946 that does not arrive between two hosts',
    explains: ['member-unseen', 'record-outdated'],
  },
  (view: View, node: NodeFacts, attempt: ReachFacts) => {
    const other = view.host(attempt.address);
    return {
      severity: 'fail',
      subject: `${between(node.hostname, other)}: ${blockedPort(attempt)} does not arrive`,
      affects: `names and virtual IPs on ${node.hostname} may miss containers on ${other}`,
      ...explainAttempt(view, node, attempt),
      about: { nodes: [node.hostname, other] },
    };
  },
);

export function checkControl(view: View): Finding[] {
  return [
    ...view.snapshot.silent
      // A living dockerd never answers.
      .filter(({ answers, alive, address }) => (answers || !alive) && !view.lacksWireguard(address))
      // Gossip loses a daemon that hangs. One that is only busy is reported as not checked.
      .filter(({ busy, alive, condition }) => !(busy && alive) && condition === undefined)
      .map((each) => nodeSilent(view, each)),
    ...view.hosts.flatMap((host) => relayed(view, host)),
    ...view.hosts.flatMap((host) => [
      ...(hasLostAddress(host) || isCutOff(view, host) ? [addressLost(view, host)] : []),
      ...unreachable(view, host),
    ]),
  ];
}

/** If TCP 7946 does not arrive at all, `unreachable` says so. */
function relayed({ snapshot, hosts }: View, { node, relay }: HostFacts): Finding[] {
  const asker = snapshot.node;
  const { reached = [] } = hosts.find((host) => host.node.id === asker.id) ?? {};
  if (relay === undefined || !reached.some(({ address, tcp }) => address === node.address && tcp === '')) return [];
  return [tlsLost(asker, node, relay)];
}

/** Behind 1:1 NAT, no link has the address either. It has only been lost if packets to it do not arrive. */
function isCutOff(view: View, { node: { dataPath }, addresses, tunnels = [], peers }: HostFacts): boolean {
  if (dataPath === '' || addresses.includes(dataPath)) return false;
  const inward = view.hosts.flatMap((host) => host.tunnels ?? []).filter(({ address }) => address === dataPath);
  const probes = [...tunnels, ...inward];
  if (probes.length > 0) return probes.every(({ arrives }) => !arrives);
  return peers.length > 0 && peers.every(({ alive }) => !alive);
}

function readdress(view: View, { node, addresses, routes, wireguard }: HostFacts, lost: string): string {
  if (wireguard && lost !== node.address) return `give ${node.hostname} the address ${lost} back`;
  const subnets = routes
    .map(({ destination }) => destination)
    .filter((each) => !each.endsWith('/0') && overlapsText(each, lost));
  const [found, another] = addresses.filter((each) => subnets.some((subnet) => overlapsText(subnet, each)));
  const next = found === undefined || another !== undefined ? 'NEW_ADDRESS' : found;
  const own = `on ${node.hostname}: skein swarm readdress --${lost === node.address ? 'advertise' : 'data-path'}-addr ${next}`;
  const nodes = view.snapshot.cluster?.nodes ?? [];
  const isOnlyManager = nodes.length > 1 && nodes.every(({ id, manager }) => manager === (id === node.id));
  return isOnlyManager && lost === node.address
    ? `${own}; then on each worker: skein swarm readdress --manager-addr ${next}`
    : own;
}

/** @returns a finding for each pair of hosts, and not one for each direction. */
function unreachable(view: View, { node, reached = [] }: HostFacts): Finding[] {
  return reached.flatMap((attempt) => {
    const { address } = attempt;
    const blocked = blockedPort(attempt);
    const isReported = view.snapshot.silent.some((each) => each.answers && each.address === address);
    if (blocked === undefined || isReported || view.lacksWireguard(address)) return [];
    const back = view.hosts.find((host) => host.node.address === address);
    const isMutual = back?.reached?.some((each) => each.address === node.address && blockedPort(each) === blocked);
    return isMutual && address < node.address ? [] : portClosed(view, node, attempt);
  });
}

/** Explains an attempt that has failed. One protocol that arrives proves the route and the daemon. */
export function explainAttempt(view: View, node: NodeFacts, attempt: ReachFacts): Explanation {
  const { address, tcp, udp } = attempt;
  const remedy = `open ${blockedPort(attempt)} between ${node.address} and ${address}`;
  const drop = view.swarmDrop(tcp === '' ? 'UDP 7946' : 'TCP 7946', [node.address, address]);
  if (drop) return { because: `${drop.hostname} drops it: ${drop.rule}`, remedy };
  if (tcp !== '' && !udp)
    return { seen: `neither TCP nor UDP gets through: ${tcp}`, possible: gossipObstacles(node, address) };
  const [works, fails] = udp ? ['UDP', 'TCP'] : ['TCP', 'UDP'];
  // The answer to UDP goes to the advertised address, and that to TCP goes back through any NAT.
  const isReached = view.hosts.some(({ reached }) =>
    reached?.some((each) => each.address === node.address && each.tcp === ''),
  );
  if (!udp && !isReached) {
    const filter = {
      cause: 'a firewall stops only UDP',
      test: `on ${view.host(address)}: ping -c 3 ${node.address} gets answers`,
      remedy,
    };
    return { seen: 'TCP reaches the same port', possible: [filter, wrongAdvertised(node.hostname, node.address)] };
  }
  return { seen: `${works} reaches the same port`, because: `something on the way stops only ${fails}`, remedy };
}

export function blockedPort({ tcp, udp }: ReachFacts): string | undefined {
  if (tcp === '') return udp ? undefined : 'UDP 7946';
  return udp ? 'TCP 7946' : 'port 7946';
}
