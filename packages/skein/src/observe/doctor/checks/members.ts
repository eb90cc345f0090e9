/** Whether all nodes see the same cluster, and keep seeing it. */
import type { HostFacts, NodeFacts, ReachFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { plural, type View } from '../view.ts';
import type { Explanation } from './absence.ts';
import { hourMs, recent } from './rows.ts';

/** Returns within an hour that are not worth a finding, such as those while a host is overloaded for some minutes. */
const tolerableReturns = 10;
/** The same for blocks of the event loop. */
const tolerableBlocks = 10;

export function checkMembers(view: View): Finding[] {
  return [
    ...unseenMembers(view),
    ...differentMembers(view),
    ...flappingMembers(view),
    ...view.hosts.flatMap(blockedDaemon),
    ...view.hosts.flatMap(endedDaemon),
  ];
}

/** A node joins the swarm through port 2377, even if port 7946 is closed. */
function unseenMembers(view: View): Finding[] {
  const unseen = view.unseenNodes();
  if (unseen === undefined) return [];
  const { hostname, address } = view.snapshot.node;
  const drop = view.swarmDrop('TCP 7946', [address]) ?? view.swarmDrop('UDP 7946', [address]);
  const others = unseen.addresses.length === 1 ? unseen.addresses.join() : 'these nodes';
  return [
    {
      check: 'members',
      severity: 'fail',
      subject: `${hostname} does not see ${unseen.names} in the gossip`,
      affects: `containers on ${hostname} do not find containers on ${unseen.names}`,
      cause: drop ? `${drop.hostname} drops port 7946: ${drop.rule}` : 'the state is Ready, but no gossip has arrived',
      remedy: `open TCP and UDP 7946 between ${address} and ${others}`,
    },
  ];
}

function differentMembers(view: View): Finding[] {
  return view.hosts.flatMap(({ node, peers, reached }) =>
    view.hosts
      .filter((other) => other.node.id !== node.id)
      .filter((other) => !peers.some(({ address, alive }) => alive && address === other.node.address))
      .map(({ node: other }) => ({
        check: 'members',
        severity: 'fail',
        subject: `${node.hostname} does not see ${other.hostname} in the gossip`,
        affects: `containers on ${node.hostname} do not find containers on ${other.hostname}`,
        ...whyUnseen(
          view,
          node,
          other,
          reached?.find(({ address }) => address === other.address),
        ),
      })),
  );
}

function whyUnseen(view: View, node: NodeFacts, other: NodeFacts, attempt: ReachFacts | undefined): Explanation {
  const path = `7946 between ${node.address} and ${other.address}`;
  const pair = [node.address, other.address];
  const drop = view.swarmDrop('UDP 7946', pair) ?? view.swarmDrop('TCP 7946', pair);
  if (drop) return { cause: `${drop.hostname} drops port 7946: ${drop.rule}`, remedy: `open TCP and UDP ${path}` };
  if (attempt && (attempt.tcp !== '' || !attempt.udp))
    return {
      cause: `both daemons run, but ${other.hostname} does not answer on ${attempt.tcp === '' ? 'UDP' : 'TCP'} 7946`,
      remedy: `check the route and the firewalls for port ${path}`,
    };
  return {
    cause: `both daemons run${attempt ? ', and TCP and UDP 7946 are open between them' : ''}`,
    remedy: `run skein doctor again in a minute. If the finding stays, on ${node.hostname}: journalctl -u skein`,
  };
}

/** A blocked daemon explains that others lose it. */
function flappingMembers(view: View): Finding[] {
  const counts = new Map<string, number>();
  for (const { peers, time } of view.hosts)
    for (const { address, returned = [] } of peers)
      counts.set(address, Math.max(counts.get(address) ?? 0, recent(returned, time)));
  const blocked = new Set(view.hosts.filter(isBlocked).map(({ node }) => node.address));
  return [...counts]
    .filter(([address, count]) => count > tolerableReturns && !blocked.has(address))
    .map(([address, count]): Finding => {
      const host = view.host(address);
      return {
        check: 'members',
        severity: 'warn',
        subject: `${host} disappears from the gossip again and again`,
        affects: `clients of containers on ${host}: names and virtual IPs leave them out for a while`,
        cause: `it was lost and came back ${count} times in the last hour`,
        remedy: `look for lost packets between ${host} and the other hosts: ping -f ${address}`,
      };
    });
}

const isBlocked = ({ blocks = [], time }: HostFacts): boolean =>
  recent(
    blocks.map((block) => block.time),
    time,
  ) > tolerableBlocks;

function blockedDaemon(host: HostFacts): Finding[] {
  if (!isBlocked(host)) return [];
  const { hostname } = host.node;
  const blocks = (host.blocks ?? []).filter(({ time }) => time > host.time - hourMs);
  const longest = Math.max(...blocks.map(({ milliseconds }) => milliseconds));
  return [
    {
      check: 'members',
      severity: 'warn',
      subject: `${hostname}: skeind cannot work for seconds at a time`,
      affects: `containers on ${hostname}: they learn of new tasks late, and other hosts may lose them for a while`,
      cause: `it was blocked ${plural(blocks.length, 'time')}, for up to ${(longest / 1000).toFixed(1)} s`,
      remedy: `on ${hostname}, look for a lack of CPU time or memory, and for a slow disk: vmstat 1`,
    },
  ];
}

/** A hang at night is still reported in the morning. */
function endedDaemon({ node: { hostname }, hang, time }: HostFacts): Finding[] {
  if (hang === undefined || time - hang.time > 24 * hourMs) return [];
  const waited = `it waited in the kernel (${hang.stack.slice(0, 4).join(', ') || 'place unknown'})`;
  const [cause, advice] = {
    stopped: ['it got SIGSTOP', 'find the program that stopped it'],
    looping: ['it computed without an end', 'report this fault of Skein, with its log'],
  }[hang.kind] ?? [waited, 'look for a disk or mount that hung: dmesg'];
  return [
    {
      check: 'members',
      severity: 'warn',
      subject: `${hostname}: skeind did nothing for a minute, and was restarted`,
      affects: `tasks on ${hostname}: the managers may have replaced them at ${new Date(hang.time).toISOString()}`,
      cause,
      remedy: `on ${hostname}, ${advice}. This warning stays for a day, or until you remove ${hang.file}`,
    },
  ];
}
