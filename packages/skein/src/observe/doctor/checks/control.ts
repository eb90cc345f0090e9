/** Whether nodes reach each other on the ports of the swarm. */
import { overlapsText } from '../../../base/network/subnet.ts';
import type { HostFacts, ReachFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { between, type View } from '../view.ts';
import { explainSilence, hasLostAddress } from './absence.ts';

export function checkControl(view: View): Finding[] {
  const { silent, node } = view.snapshot;
  return [
    ...silent
      // A living dockerd never answers.
      .filter(({ answers, alive, address }) => (answers || !alive) && !view.lacksWireguard(address))
      // Gossip loses a daemon that hangs. One that is only busy is reported as not checked.
      .filter(({ busy, alive, condition }) => !(busy && alive) && condition === undefined)
      .map((each): Finding => {
        const host = view.host(each.address);
        const daemon = each.answers ? 'skeind' : 'dockerd';
        return {
          check: 'control',
          severity: 'fail',
          subject: `${host} does not answer ${node.hostname}`,
          affects: `its containers, unless only ${daemon} is down`,
          ...explainSilence(view, each),
        };
      }),
    ...view.hosts.flatMap((host) => relayed(view, host)),
    ...view.hosts.flatMap((host) => [...lostAddress(view, host), ...unreachable(view, host)]),
  ];
}

/** If TCP 7946 does not arrive at all, `unreachable` says so. */
function relayed({ snapshot, hosts }: View, { node, relay }: HostFacts): Finding[] {
  const asker = snapshot.node;
  const { reached = [] } = hosts.find((host) => host.node.id === asker.id) ?? {};
  if (relay === undefined || !reached.some(({ address, tcp }) => address === node.address && tcp === '')) return [];
  return [
    {
      check: 'control',
      severity: 'warn',
      subject: `${between(asker.hostname, node.hostname)}: TLS on TCP 7946 does not arrive`,
      affects: `skein doctor and skein trace, which ask ${node.hostname} through ${relay}`,
      cause: `plain TCP reaches the same port, and TLS from ${relay} does`,
      remedy: `let the firewall accept TLS on TCP 7946 between ${asker.address} and ${node.address}`,
    },
  ];
}

function lostAddress(view: View, host: HostFacts): Finding[] {
  const { hostname, address, dataPath } = host.node;
  const isKnown = hasLostAddress(host);
  if (!isKnown && !isCutOff(view, host)) return [];
  const lost = isKnown && !host.addresses.includes(address) ? address : dataPath;
  return [
    {
      check: 'control',
      severity: 'fail',
      subject: `${hostname}: no link has the ${lost === dataPath ? 'data path' : 'advertised'} address ${lost}`,
      affects: `connections between ${hostname} and other hosts, and between their containers`,
      cause: isKnown ? 'the host has lost this address since it joined the swarm' : 'no packet to this address arrives',
      remedy: readdress(view, host, lost),
    },
  ];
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
  return reached.flatMap((attempt): Finding[] => {
    const { address, tcp, udp } = attempt;
    const blocked = blockedPort(attempt);
    const isReported = view.snapshot.silent.some((each) => each.answers && each.address === address);
    if (blocked === undefined || isReported || view.lacksWireguard(address)) return [];
    const back = view.hosts.find((host) => host.node.address === address);
    const isMutual = back?.reached?.some((each) => each.address === node.address && blockedPort(each) === blocked);
    if (isMutual && address < node.address) return [];
    const drop = view.swarmDrop(tcp === '' ? 'UDP 7946' : 'TCP 7946', [node.address, address]);
    const isOneLost = tcp === '' || udp;
    const seen = isOneLost
      ? `${tcp === '' ? 'TCP' : 'UDP'} reaches the same port`
      : `neither TCP nor UDP gets through: ${tcp}`;
    const other = view.host(address);
    return [
      {
        check: 'control',
        severity: 'fail',
        subject: `${between(node.hostname, other)}: ${blocked} does not arrive`,
        affects: `names and virtual IPs on ${node.hostname} may miss containers on ${other}`,
        cause: drop ? `${drop.hostname} drops it: ${drop.rule}` : seen,
        remedy: `${drop || isOneLost ? 'open' : 'check the route and the firewalls for'} ${blocked} between ${node.address} and ${address}`,
      },
    ];
  });
}

function blockedPort({ tcp, udp }: ReachFacts): string | undefined {
  if (tcp === '') return udp ? undefined : 'UDP 7946';
  return udp ? 'TCP 7946' : 'port 7946';
}
