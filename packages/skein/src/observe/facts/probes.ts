/** Sends TCP packets that belong to no connection. The kernel behind an address answers them, and no program notices. */
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type NetworkNamespace, newProbeMarks, type ProbeReply, ProbeSocket, RouteSocket } from '@skein/netlink';
import { ignoring } from '../../base/errors.ts';
import { routeTowards } from '../../net/links/index.ts';

/** The port does not matter, because every kernel resets an unexpected ACK. Nobody listens there. */
const discardPort = 9;
/** These are above net.ipv4.ip_local_port_range. */
const sourcePorts = { usual: 61_009, first: 61_010, end: 65_000 } as const;
/** A probe is repeated until it is answered. A host on another continent has time to answer three of them. */
const repeated = { rounds: 4, roundMs: 250 } as const;
/** Probes that are sent once leave in batches, which fit into a link's queue. The wait ends when the answers have stopped. */
const once = { batch: 50, firstAnswerMs: 1_000, nextAnswerMs: 250 } as const;
const pollMs = 3;
/** One set of marks tells so many probes apart. Larger numbers of probes need several sockets. */
const probesPerSocket = 512;

/** A question: does any of these addresses answer a packet of this size? */
export interface ProbedGroup {
  readonly destinations: readonly string[];
  /** Of the IP packet, in bytes. 0 = as small as possible. */
  readonly size: number;
  /** For a size that the namespace has learned. */
  readonly usesPathMtu?: boolean;
  /** A published port. */
  readonly port?: number;
  /** `ack` by default. */
  readonly kind?: 'ack' | 'syn';
}

/**
 * A host that knows of a narrower link on the way answers a large packet with ICMP, and programs then send smaller ones.
 * @returns the size that the namespace has learned so for one of the destinations, or else `size`.
 */
export function learnedSize(namespace: NetworkNamespace, destinations: readonly string[], size: number): number {
  using route = RouteSocket.open(namespace);
  return Math.min(size, ...destinations.map((address) => routeTowards(route, address)?.mtu || size));
}

/** @param count at most 512. @returns how many small probes get no answer. */
export async function countLost(
  namespace: NetworkNamespace,
  source: string,
  destination: string,
  count: number,
): Promise<number> {
  using socket = ProbeSocket.open(namespace, source, newProbeMarks());
  const answered = new Set<number>();
  const begin = performance.now();
  for (let index = 0; index < count; index++) {
    if (index > 0 && index % once.batch === 0) await sleep(pollMs);
    send(socket, { index, destination, size: 0 });
  }
  // A busy host pauses between batches, and so do their answers.
  const sendingMs = performance.now() - begin;
  let end = performance.now() + once.firstAnswerMs;
  do {
    await sleep(pollMs);
    for (const { index } of socket.replies()) {
      answered.add(index);
      end = performance.now() + sendingMs + once.nextAnswerMs;
    }
  } while (answered.size < count && performance.now() < end);
  return count - answered.size;
}

/** @returns for each group whether one of its addresses has answered. */
export const probe = async (...request: Parameters<typeof replies>): Promise<readonly boolean[]> =>
  (await replies(...request)).map((reply) => reply !== 'none');

/** @param strangers gets the addresses that have answered in place of others. @returns an answer for each group. */
export async function replies(
  namespace: NetworkNamespace,
  source: string,
  groups: readonly ProbedGroup[],
  { rounds, roundMs }: { readonly rounds: number; readonly roundMs: number } = repeated,
  strangers: string[] = [],
): Promise<readonly (ProbeReply['kind'] | 'none')[]> {
  const answered = groups.map((): ProbeReply['kind'] | 'none' => 'none');
  const probes = groups.flatMap(({ destinations, ...packet }, group) =>
    destinations.map((destination) => ({ group, destination, ...packet })),
  );
  using opened = new DisposableStack();
  const sockets = Array.from({ length: Math.ceil(probes.length / probesPerSocket) }, () =>
    opened.use(ProbeSocket.open(namespace, source, newProbeMarks())),
  );
  for (let round = 0; round < rounds && answered.includes('none'); round++) {
    for (const [index, { group, ...packet }] of probes.entries()) {
      const socket = sockets[Math.floor(index / probesPerSocket)];
      if (answered[group] === 'none') send(socket, { index: index % probesPerSocket, ...packet });
    }
    for (const end = performance.now() + roundMs; performance.now() < end && answered.includes('none');) {
      await sleep(pollMs);
      for (const [number, socket] of sockets.entries()) {
        for (const { index, kind } of socket.replies()) {
          const group = probes[number * probesPerSocket + index]?.group;
          // A host that probes itself also gets the reset with which it ends an accepted probe.
          if (group !== undefined && answered[group] === 'none') answered[group] = kind;
        }
      }
    }
  }
  strangers.push(...sockets.flatMap((socket) => [...socket.strangers]));
  return answered;
}

function send(
  socket: ProbeSocket | undefined,
  {
    index,
    destination,
    size,
    port,
    kind = 'ack',
    usesPathMtu = false,
  }: Omit<ProbedGroup, 'destinations'> & { index: number; destination: string },
) {
  // The routing mesh chooses a task for each source port.
  const sourcePort = port === undefined ? sourcePorts.usual : randomInt(sourcePorts.first, sourcePorts.end);
  // These errors count as a lost packet: a rule drops it, or there is no route.
  ignoring(['EPERM', 'ENETUNREACH', 'EHOSTUNREACH', 'EMSGSIZE', 'EINVAL', 'ENOBUFS'], () =>
    socket?.send({ index, destination, destinationPort: port ?? discardPort, sourcePort, kind, size, usesPathMtu }),
  );
}
