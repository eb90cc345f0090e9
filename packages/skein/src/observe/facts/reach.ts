/** Tries to reach other nodes on the gossip port, and managers on theirs. */
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseAddress } from '@skein/gossip';
import { roundTripOf } from '@skein/netlink';
import type { ClusterView } from '../../net/cluster/index.ts';
import type { SwarmStatus } from '../../swarm/node/types.ts';
import type { HostFacts, ReachFacts } from '../model/facts.ts';

const timeoutMs = 1_200;
/** Any packet may get lost. So further attempts begin at this pace, until one has its result. */
const attempts = { count: 3, paceMs: 250 } as const;
const managerPort = 2377;
const noAnswer = 'no answer';

interface Outcome {
  /** '' if the host accepts the connection. */
  readonly error: string;
  readonly roundTripUs?: number | undefined;
}

export function reach(
  cluster: Pick<ClusterView, 'answersPing' | 'dial'>,
  addresses: readonly string[],
): Promise<ReachFacts[]> {
  return Promise.all(
    addresses.map(async (address) => {
      const [{ error: tcp, roundTripUs }, udp] = await Promise.all([
        tryConnection(() => cluster.dial(address)),
        firstAnswer(async () => (await cluster.answersPing(address)) || undefined),
      ]);
      return { address, tcp, udp: udp === true, ...(roundTripUs !== undefined && { roundTripUs }) };
    }),
  );
}

export async function membershipOf(status: SwarmStatus): Promise<NonNullable<HostFacts['swarm']>> {
  const others = status.remoteManagers.filter(({ nodeId }) => nodeId !== status.nodeId);
  const managers = await Promise.all(
    others.map(async ({ nodeId, address }) => {
      const { host, port } = parseAddress(address, managerPort);
      const { error } = await tryConnection(() => connect({ host, port }));
      return { nodeId, address: host, port, error };
    }),
  );
  return { state: status.localNodeState, error: status.error, managers };
}

/** @param attempt resolves to undefined without an answer. It has to end by itself, because a later one is not awaited. */
async function firstAnswer<T>(attempt: () => Promise<T | undefined>): Promise<T | undefined> {
  const first = Promise.withResolvers<T>();
  const running: Promise<void>[] = [];
  while (running.length < attempts.count) {
    running.push(attempt().then((answer) => (answer === undefined ? undefined : first.resolve(answer)), first.reject));
    const early = await Promise.race([first.promise, sleep(attempts.paceMs, undefined)]);
    if (early !== undefined) return early;
  }
  return Promise.race([first.promise, Promise.all(running).then(() => undefined)]);
}

async function tryConnection(dial: () => Socket): Promise<Outcome> {
  using opened = new DisposableStack();
  const outcome = await firstAnswer(() => outcomeOf(opened.adopt(dial(), (socket) => void socket.destroy())));
  return outcome ?? { error: noAnswer };
}

/** @returns undefined if the host does not answer. */
function outcomeOf(socket: Socket): Promise<Outcome | undefined> {
  return new Promise((resolve) => {
    // After a blocked event loop, timers run before the events of sockets that have connected meanwhile.
    const timer = setTimeout(() => setImmediate(() => socket.destroy()), timeoutMs);
    socket.once('connect', () => resolve({ error: '', roundTripUs: roundTripOf(socket) }));
    socket.once('error', (error) => resolve({ error: error.message }));
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(undefined);
    });
  });
}
