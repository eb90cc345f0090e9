/** TCP connections that carry full packets between two hosts all the time: from task to task, and through a published port. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { dialTcpIn, NetworkNamespace, tcpServerIn } from '@skein/netlink';
import { type Cluster, eventually } from './cluster.ts';

/** All packets of the connections contain it. */
export const secret = 'for the containers only';
const message = Buffer.alloc(48 * 1024, secret);
const [pauseMs, longestPauseMs] = [100, 3_000];
/** TCP doubles its pauses, and an emulated machine is slow. */
const patienceMs = 120_000;

export interface Workload {
  /** Names the services. */
  readonly name: string;
  readonly networks: readonly string[];
  readonly clientHost: string;
  readonly serverHost: string;
  readonly publishedPort: number;
  /** The command that reaches a host's engine. */
  readonly docker?: string;
}

/** Creates the services, whose tasks only sleep: this process has the sockets in their namespaces. */
export async function createWorkload(cluster: Cluster, workload: Workload): Promise<void> {
  const { name, networks, clientHost, serverHost, publishedPort, docker = 'docker' } = workload;
  const create = (role: string, host: string, flags = '') =>
    cluster.mustAsync(
      'node1',
      `${docker} service create --detach --no-resolve-image --stop-signal KILL --name ${name}-${role} ${flags}` +
        `--network ${networks.join(' --network ')} --constraint node.hostname==${host} ubuntu sleep infinity`,
    );
  await create('client', clientHost);
  await create('server', serverHost, `--publish ${publishedPort}:80 `);
}

export class OpenConnections implements Disposable {
  readonly #parts = new DisposableStack();
  readonly #ways: (() => Socket)[] = [];
  readonly #idle: Socket[] = [];
  readonly #busy: { rounds: number; error?: unknown }[] = [];
  readonly #pids: () => Promise<string[]>;
  #firstPids: string[] = [];
  /** Of the client's and the server's task. */
  readonly namespaces: NetworkNamespace[] = [];

  private constructor(pids: () => Promise<string[]>) {
    this.#pids = pids;
  }

  static async open(cluster: Cluster, workload: Workload): Promise<OpenConnections> {
    const { name, networks, clientHost, serverHost, publishedPort, docker = 'docker' } = workload;
    const inspect = async (host: string, role: string, format: string): Promise<string> => {
      const id = (await cluster.mustAsync(host, `${docker} ps --quiet --filter name=^${name}-${role}`)).trim();
      return (await cluster.mustAsync(host, [...docker.split(' '), 'inspect', '--format', format, id])).trim();
    };
    const pid = '{{.State.Pid}}';
    const pids = () => Promise.all([inspect(clientHost, 'client', pid), inspect(serverHost, 'server', pid)]);
    using opening = new DisposableStack();
    const open = opening.use(new OpenConnections(pids));
    open.#firstPids = await eventually('both tasks run', pids, 5 * patienceMs, 500);
    const enter = (path: string) => open.#parts.use(NetworkNamespace.open(path));
    const [client, server] = open.#firstPids.map((each) => enter(`/proc/${each}/ns/net`));
    assert.ok(client && server);
    open.namespaces.push(client, server);
    const echo = await tcpServerIn(server, { address: '0.0.0.0', port: 80 });
    open.#parts.defer(() => echo.close());
    echo.on('connection', (socket) => open.#own(socket).pipe(socket));

    for (const network of networks) {
      const address = await inspect(
        serverHost,
        'server',
        `{{(index .NetworkSettings.Networks "${network}").IPAddress}}`,
      );
      open.#ways.push(() => dialTcpIn(client, { address, port: 80 }));
    }
    const outside = enter(cluster.lab.host('outside').networkNamespace);
    const { address = '' } = cluster.lab.hosts().find((host) => host.name === clientHost) ?? {};
    open.#ways.push(() => dialTcpIn(outside, { address, port: publishedPort }));
    for (const way of open.#ways) {
      const connect = () => eventually('the server answers', () => open.#connect(way), patienceMs);
      open.#idle.push(await connect());
      void open.#keepBusy(await connect());
    }
    opening.move();
    return open;
  }

  /** The same processes run, and all connections work. */
  async assertAlive(): Promise<void> {
    await this.assertCarrying();
    assert.deepEqual(await this.#pids(), this.#firstPids);
  }

  /** Busy, idle and new connections carry data in both directions. It asks no daemon. */
  async assertCarrying(): Promise<void> {
    for (const busy of this.#busy) {
      const { rounds } = busy;
      await eventually(
        'a busy connection goes on',
        () => busy.error !== undefined || busy.rounds > rounds + 1,
        patienceMs,
      );
      assert.ifError(busy.error);
    }
    for (const socket of this.#idle) await exchange(socket);
    for (const way of this.#ways) (await this.#connect(way)).destroy();
  }

  [Symbol.dispose](): void {
    this.#parts.dispose();
  }

  /** A client notices each failure in its next exchange. */
  #own(socket: Socket): Socket {
    this.#parts.defer(() => socket.destroy());
    return socket.on('error', () => socket.destroy());
  }

  async #connect(way: () => Socket): Promise<Socket> {
    const socket = this.#own(way());
    await once(socket, 'connect');
    await exchange(socket);
    return socket;
  }

  async #keepBusy(socket: Socket): Promise<void> {
    const busy: { rounds: number; error?: unknown } = { rounds: 0 };
    this.#busy.push(busy);
    try {
      for (; !this.#parts.disposed; busy.rounds++) {
        const began = performance.now();
        await exchange(socket);
        // A slow machine needs most of its time for the daemons.
        await sleep(Math.min(pauseMs + 10 * (performance.now() - began), longestPauseMs));
      }
    } catch (error) {
      busy.error = error;
    }
  }
}

async function exchange(socket: Socket): Promise<void> {
  const name = `the connection to ${socket.remoteAddress}:${socket.remotePort}`;
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let received = 0;
  const count = (data: Buffer): void => {
    received += data.length;
    if (received >= message.length) resolve();
  };
  const fail = (): void => reject(new Error(`${name} has brought ${received} of ${message.length} bytes`));
  const timer = setTimeout(fail, patienceMs);
  socket.on('data', count).on('close', fail);
  socket.write(message, (error) => error && fail());
  await promise.finally(() => {
    clearTimeout(timer);
    socket.off('data', count).off('close', fail);
  });
}
