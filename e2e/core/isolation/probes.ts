/** Listens and connects inside the namespaces of tasks. Each answer names the service and the port that has given it. */
import { join } from 'node:path';
import { NetworkNamespace, RouteSocket, tcpServerIn, udpSocketIn } from '@skein/netlink';
import type { Cluster } from '../../support/cluster.ts';
import type { Attempt } from './client.ts';

export interface Way extends Pick<Attempt, 'protocol' | 'address' | 'port'> {
  readonly client: { readonly node: string; readonly path: string };
}

/** @returns the addresses that other namespaces could use. */
export function addressesIn(path: string): string[] {
  using namespace = NetworkNamespace.open(path);
  using route = RouteSocket.open(namespace);
  return route.addresses.list().flatMap(({ address }) => (/^(127\.|::1$|fe80:)/.test(address) ? [] : address));
}

export class Probes implements Disposable {
  readonly #cluster: Cluster;
  readonly #listeners = new DisposableStack();
  /** The content of each datagram → the answer that it has got. It is a leak even if that answer is dropped. */
  readonly #arrivals = new Map<string, string>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  async listen(path: string, port: number, answer: string): Promise<void> {
    using namespace = NetworkNamespace.open(path);
    for (const address of ['0.0.0.0', '::']) {
      const server = await tcpServerIn(namespace, { address, port }, (socket) => {
        socket.on('error', () => socket.destroy()).end(answer);
      });
      const socket = await udpSocketIn(namespace, { address, port });
      socket.on('message', (message, sender) => {
        this.#arrivals.set(message.toString(), answer);
        socket.send(answer, sender.port, sender.address, () => {});
      });
      this.#listeners.defer(() => void [server.close(), socket.close()]);
    }
  }

  /** @returns each way with the server that it has `reached`, and the `answer` that has come back. Each is '' for none. */
  async try<T extends Way>(ways: readonly T[]): Promise<(T & { reached: string; answer: string })[]> {
    const program = [process.execPath, '--conditions=source', join(import.meta.dirname, 'client.ts')];
    const numbered = ways.map((way) => ({ ...way, id: crypto.randomUUID() }));
    const runs = [...Map.groupBy(numbered, ({ client }) => client.node)].map(async ([node, own]) => {
      const attempts = own.map(
        ({ client: { path }, protocol, address, port, id }): Attempt => ({ path, protocol, address, port, id }),
      );
      const answers = JSON.parse(await this.#cluster.mustAsync(node, program, { input: JSON.stringify(attempts) }));
      return own.map((way) => ({
        ...way,
        answer: answers[way.id],
        reached: this.#arrivals.get(way.id) ?? answers[way.id],
      }));
    });
    return (await Promise.all(runs)).flat();
  }

  [Symbol.dispose](): void {
    this.#listeners.dispose();
  }
}
