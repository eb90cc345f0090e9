/** Faults in programs. A process of the lab listens in the target's namespace, as a faulty server would. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connectTcpIn, listListeners, NetworkNamespace, tcpListenerIn } from '@skein/netlink';
import { isRunning } from '../processes.ts';
import type { Way } from './places.ts';
import { inside } from './places.ts';
import type { Fault } from './types.ts';

/** Ports that servers rarely use. */
const ports = { closed: 7016, loopback: 7017, full: 7018 } as const;
const startTimeoutMs = 10_000;
const pollMs = 50;
/** With this backlog, two waiting connections fill the queue. */
const shortestBacklog = 1;
const waitingConnections = 2;

const portTrace =
  (port: number) =>
  ({ from, to }: Way): string[] => [from.name, `${to.name}:${port}`];

async function startListener({ lab, to }: Way, address: string, port: number): Promise<number> {
  const pid = await lab.startHelper(to.host.name, ['listen', to.namespace, address, `${port}`]);
  const isReady = (): boolean =>
    inside(to.namespace, (_, namespace) =>
      listListeners(namespace, 'tcp').some(
        (each) => each.port === port && (address !== anyAddress || each.waiting >= waitingConnections),
      ),
    );
  for (const deadline = performance.now() + startTimeoutMs; !isReady(); await sleep(pollMs)) {
    if (performance.now() > deadline || !isRunning(pid)) throw new Error(`cannot listen on port ${port} of ${to.name}`);
  }
  return pid;
}

function endListener(pid: unknown): void {
  if (isRunning(Number(pid))) process.kill(Number(pid));
}

const anyAddress = '0.0.0.0';

export const programFaults: readonly Fault[] = [
  {
    name: 'closed-port',
    summary: `no program listens on port ${ports.closed} of the target`,
    trace: portTrace(ports.closed),
    inject: () => {},
    remove: () => {},
  },
  {
    name: 'loopback-only',
    summary: `a program listens on 127.0.0.1:${ports.loopback} of the target instead of on all addresses`,
    trace: portTrace(ports.loopback),
    inject: (way) => startListener(way, '127.0.0.1', ports.loopback),
    remove: (_, pid) => endListener(pid),
  },
  {
    name: 'full-queue',
    summary: `a program on port ${ports.full} of the target does not accept connections`,
    trace: portTrace(ports.full),
    inject: (way) => startListener(way, anyAddress, ports.full),
    remove: (_, pid) => endListener(pid),
  },
];

/** Listens without ever accepting a connection, until the process is killed. */
export async function listenForever(path: string, address: string, port: number): Promise<never> {
  using namespace = NetworkNamespace.open(path);
  tcpListenerIn(namespace, { address, port, backlog: shortestBacklog });
  const connections = address === anyAddress ? waitingConnections : 0;
  const held = [];
  for (let count = 0; count < connections; count++) {
    held.push(await connectTcpIn(namespace, { address: '127.0.0.1', port }));
  }
  for (;;) await sleep(startTimeoutMs, held);
}
