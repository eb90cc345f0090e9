/** Whether nodes reach each other on the ports of the swarm. */
import type { HostFacts, ReachFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { between, type View } from '../view.ts';

export function checkControl(view: View): Finding[] {
  const { silent, node } = view.snapshot;
  return [
    ...silent
      // A living dockerd never answers.
      .filter(({ answers, alive, address }) => (answers || !alive) && !view.lacksWireguard(address))
      // Gossip loses a daemon that hangs. One that is only busy is reported as not checked.
      .filter(({ busy, alive }) => !(busy && alive))
      .map(({ address, reason, answers }): Finding => {
        const host = view.host(address);
        const daemon = answers ? 'skeind' : 'dockerd';
        return {
          check: 'control',
          severity: 'fail',
          subject: `${host} does not answer ${node.hostname}`,
          affects: `its containers, unless only ${daemon} is down`,
          cause: reason,
          remedy: `check that ${host} runs, that ${daemon} runs there, and that TCP 7946 is open from ${node.address}`,
        };
      }),
    ...view.hosts.flatMap((host) => relayed(view, host)),
    ...view.hosts.flatMap((host) => [...withoutVtep(view, host), ...unreachable(view, host)]),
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
      cause: 'gossip works on the same port, so a firewall probably inspects the connections',
      remedy: `let the firewall accept TLS on TCP 7946 between ${asker.address} and ${node.address}`,
    },
  ];
}

/** Behind 1:1 NAT, no link has the address either. It has only been lost if packets to it do not arrive. */
function withoutVtep(
  view: View,
  { node: { hostname, dataPath }, addresses, tunnels = [], peers }: HostFacts,
): Finding[] {
  if (dataPath === '' || addresses.includes(dataPath)) return [];
  const inward = view.hosts.flatMap((host) => host.tunnels ?? []).filter(({ address }) => address === dataPath);
  const probes = [...tunnels, ...inward];
  const isCutOff =
    probes.length > 0
      ? probes.every(({ arrives }) => !arrives)
      : peers.length > 0 && peers.every(({ alive }) => !alive);
  if (!isCutOff) return [];
  return [
    {
      check: 'control',
      severity: 'fail',
      subject: `${hostname}: no link has the data path address ${dataPath}`,
      affects: `connections between containers on ${hostname} and on other hosts`,
      cause: 'the address of the host has changed since it joined the swarm, or no NAT forwards its packets',
      remedy: `give the host its address back, or let it leave and join again with --data-path-addr`,
    },
  ];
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
    const guess = tcp === '' || udp ? 'the other protocol works, so a firewall probably drops it' : tcp;
    const other = view.host(address);
    return [
      {
        check: 'control',
        severity: 'fail',
        subject: `${between(node.hostname, other)}: ${blocked} does not arrive`,
        affects: `names and virtual IPs on ${node.hostname} may miss containers on ${other}`,
        cause: drop ? `${drop.hostname} drops it: ${drop.rule}` : guess,
        remedy: `open ${blocked} between ${node.address} and ${address}`,
      },
    ];
  });
}

function blockedPort({ tcp, udp }: ReachFacts): string | undefined {
  if (tcp === '') return udp ? undefined : 'UDP 7946';
  return udp ? 'TCP 7946' : 'port 7946';
}
