/** Whether all nodes see the same cluster, and keep seeing it. */
import type { HostFacts, NodeFacts } from '../../model/facts.ts';
import type { Explanation, Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { plural, type View } from '../view.ts';
import { gossipObstacles } from './absence.ts';
import { blockedPort, explainAttempt } from './control.ts';
import { hourMs, recent } from './rows.ts';

/** Returns within an hour that are not worth a finding, such as those while a host is overloaded for some minutes. */
const tolerableReturns = 10;
/** The same for blocks of the event loop. */
const tolerableBlocks = 10;

/** A node joins the swarm through port 2377, even if port 7946 is closed. */
const neverSeen = findingKind(
  {
    name: 'member-missing',
    check: 'members',
    reports: 'a ready node that is missing from the gossip',
    explains: ['member-unseen'],
    hitsEachNode: true,
  },
  (view: View, { names, addresses }: NonNullable<ReturnType<View['unseenNodes']>>) => {
    const { node } = view.snapshot;
    const drop = view.swarmDrop('TCP 7946', [node.address]) ?? view.swarmDrop('UDP 7946', [node.address]);
    const others = addresses.length === 1 ? addresses.join() : 'these nodes';
    return {
      severity: 'fail',
      subject: `${node.hostname} does not see ${names} in the gossip`,
      affects: `containers on ${node.hostname} do not find containers on ${names}`,
      seen: 'the state is Ready, but no gossip has arrived',
      ...(drop
        ? {
            because: `${drop.hostname} drops port 7946: ${drop.rule}`,
            remedy: `open TCP and UDP 7946 between ${node.address} and ${others}`,
          }
        : { possible: gossipObstacles(node, addresses[0] ?? '') }),
      about: { nodes: addresses.map((address) => view.host(address)) },
    };
  },
);

const unseen = findingKind(
  {
    name: 'member-unseen',
    check: 'members',
    reports: 'a host that does not see another one in the gossip, although both answer',
    explains: ['record-outdated'],
  },
  (view: View, host: HostFacts, other: NodeFacts) => ({
    severity: 'fail',
    subject: `${host.node.hostname} does not see ${other.hostname} in the gossip`,
    affects: `containers on ${host.node.hostname} do not find containers on ${other.hostname}`,
    ...whyUnseen(view, host, other),
    about: { nodes: [host.node.hostname, other.hostname] },
  }),
);

const flapping = findingKind(
  { name: 'member-flapping', check: 'members', reports: 'a node that the gossip has lost over 10 times in an hour' },
  (host: string, address: string, count: number) => ({
    severity: 'warn',
    subject: `${host} disappears from the gossip again and again`,
    affects: `clients of containers on ${host}: names and virtual IPs leave them out for a while`,
    seen: `it was lost and came back ${count} times in the last hour`,
    possible: [
      { cause: 'its link loses packets', test: `on another node: ping -f -c 1000 ${address} reports a loss` },
      { cause: 'its daemon or the host keeps restarting', test: `on ${host}: journalctl -u skein shows many starts` },
    ],
    about: { nodes: [host] },
  }),
);

const stalling = findingKind(
  { name: 'daemon-stalls', check: 'members', reports: 'a daemon that stalls for seconds, over 10 times in an hour' },
  ({ node: { hostname }, blocks = [], time }: HostFacts) => {
    const lengths = blocks.filter((block) => block.time > time - hourMs).map(({ milliseconds }) => milliseconds);
    const shows = `on ${hostname}: vmstat 1 shows`;
    return {
      severity: 'warn',
      subject: `${hostname}: skeind cannot work for seconds at a time`,
      affects: `containers on ${hostname}: they learn of new tasks late, and other hosts may lose them for a while`,
      seen: `it was blocked ${plural(lengths.length, 'time')}, for up to ${(Math.max(...lengths) / 1000).toFixed(1)} s`,
      possible: [
        { cause: 'the host lacks CPU time', test: `${shows} "id" near 0, or a high "st"` },
        { cause: 'the host lacks memory, and swaps', test: `${shows} "si" and "so" above 0` },
        { cause: 'its disk is slow', test: `${shows} a high "wa"` },
      ],
      about: { nodes: [hostname] },
    };
  },
);

const ended = findingKind(
  {
    name: 'daemon-hung',
    check: 'members',
    reports: 'a daemon that the keeper has ended in the last day',
    standsAlone: true,
  },
  (hostname: string, hang: NonNullable<HostFacts['hang']>) => {
    const waited = `it waited in the kernel (${hang.stack.slice(0, 4).join(', ') || 'place unknown'})`;
    const [seen, advice] = {
      stopped: ['it got SIGSTOP', 'find the program that stopped it'],
      looping: ['it computed without an end', 'report this fault of Skein, with its log'],
    }[hang.kind] ?? [waited, 'look for a disk or mount that hung: dmesg'];
    return {
      severity: 'warn',
      subject: `${hostname}: skeind did nothing for a minute, and was restarted`,
      affects: `tasks on ${hostname}: the managers may have replaced them at ${new Date(hang.time).toISOString()}`,
      seen,
      remedy: `on ${hostname}, ${advice}. This warning stays for a day, or until you remove ${hang.file}`,
      about: { nodes: [hostname] },
    };
  },
);

export function checkMembers(view: View): Finding[] {
  const missing = view.unseenNodes();
  return [
    ...(missing ? [neverSeen(view, missing)] : []),
    ...differentMembers(view),
    ...flappingMembers(view),
    ...view.hosts.filter(isBlocked).map((host) => stalling(host)),
    // A hang at night is still reported in the morning.
    ...view.hosts.flatMap(({ node, hang, time }) =>
      hang && time - hang.time <= 24 * hourMs ? ended(node.hostname, hang) : [],
    ),
  ];
}

function differentMembers(view: View): Finding[] {
  return view.hosts.flatMap((host) =>
    view.hosts
      .filter((other) => other.node.id !== host.node.id)
      .filter((other) => !host.peers.some(({ address, alive }) => alive && address === other.node.address))
      .map((other) => unseen(view, host, other.node)),
  );
}

function whyUnseen(view: View, { node, reached }: HostFacts, other: NodeFacts): Explanation {
  const pair = [node.address, other.address];
  const drop = view.swarmDrop('UDP 7946', pair) ?? view.swarmDrop('TCP 7946', pair);
  const remedy = `open TCP and UDP 7946 between ${node.address} and ${other.address}`;
  if (drop) return { because: `${drop.hostname} drops port 7946: ${drop.rule}`, remedy };
  const attempt = reached?.find(({ address }) => address === other.address);
  if (attempt && blockedPort(attempt)) return explainAttempt(view, node, attempt);
  return {
    seen: `both daemons run${attempt ? ', and TCP and UDP 7946 are open between them' : ''}`,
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
    .map(([address, count]) => flapping(view.host(address), address, count));
}

const isBlocked = ({ blocks = [], time }: HostFacts): boolean =>
  recent(
    blocks.map((block) => block.time),
    time,
  ) > tolerableBlocks;
