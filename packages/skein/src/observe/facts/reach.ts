/** Tries to reach other nodes on the gossip port, and managers on theirs. */
import { connect, type Socket } from 'node:net';
import { parseAddress } from '@skein/gossip';
import type { ClusterView } from '../../net/cluster/index.ts';
import type { SwarmStatus } from '../../swarm/node/types.ts';
import type { HostFacts, ReachFacts } from '../doctor/facts.ts';

const timeoutMs = 1_200;
const managerPort = 2377;

export function reach(
  cluster: Pick<ClusterView, 'answersPing' | 'dial'>,
  addresses: readonly string[],
): Promise<ReachFacts[]> {
  return Promise.all(
    addresses.map(async (address) => {
      const [tcp, udp] = await Promise.all([outcomeOf(cluster.dial(address)), cluster.answersPing(address)]);
      return { address, tcp, udp };
    }),
  );
}

export async function membershipOf(status: SwarmStatus): Promise<NonNullable<HostFacts['swarm']>> {
  const others = status.remoteManagers.filter(({ nodeId }) => nodeId !== status.nodeId);
  const managers = await Promise.all(
    others.map(async ({ nodeId, address }) => {
      const { host, port } = parseAddress(address, managerPort);
      return { nodeId, address: host, port, error: await outcomeOf(connect({ host, port })) };
    }),
  );
  return { state: status.localNodeState, error: status.error, managers };
}

/** @returns '' if the host accepts the connection, or else the error. */
function outcomeOf(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    // After a blocked event loop, timers run before the events of sockets that have connected meanwhile.
    const timer = setTimeout(() => setImmediate(() => socket.destroy(new Error('no answer'))), timeoutMs);
    socket.once('connect', () => socket.destroy());
    let problem = '';
    socket.once('error', (error) => {
      problem = error.message;
    });
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(problem);
    });
  });
}
