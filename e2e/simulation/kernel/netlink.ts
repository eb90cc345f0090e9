/** Takes the place of these exports of `@skein/netlink`. */
import { once } from 'node:events';
import { systemError } from '../platform/process.ts';
import { DatagramSocket, dial, Server, Socket } from '../platform/sockets.ts';
import { type Namespace, ownKernel } from './kernel.ts';

interface Address {
  readonly address: string;
  readonly port: number;
}

export const NetworkNamespace = {
  current: (): Namespace => ownKernel().own,
  exists: (path: string): boolean => ownKernel().namespaces.has(path),
  open(path: string): Namespace {
    const namespace = ownKernel().namespaces.get(path);
    if (namespace === undefined) throw systemError('ENOENT', `open ${path}`);
    return namespace;
  },
};

/** Each overlay network has one subnet, and so one tunnel. */
export const RouteSocket = {
  open(namespace: Namespace) {
    ownKernel();
    const { neighbours, forwarding } = namespace;
    return {
      links: {
        get: () => (namespace.ends.length > 0 ? { index: 1 } : undefined),
        list: () => [],
        deleteAll: () => namespace.links.splice(0),
      },
      neighbours: {
        list: () => [...neighbours].map(([ip, mac]) => ({ ip, mac, state: 'permanent' })),
        replace: ({ ip, mac }: { ip: string; mac: string }) => neighbours.set(ip, mac),
        delete: ({ ip }: { ip: string }) => neighbours.delete(ip),
      },
      fdb: {
        list: () => [...forwarding].map(([mac, destination]) => ({ mac, destination, flags: 'self' })),
        replace: ({ mac, destination }: { mac: string; destination: string }) => forwarding.set(mac, destination),
        delete: ({ mac }: { mac: string }) => forwarding.delete(mac),
      },
      [Symbol.dispose]: () => {},
    };
  },
};

export async function udpSocketIn({ place }: Namespace, { address, port }: Address): Promise<DatagramSocket> {
  const socket = new DatagramSocket(place);
  socket.bind(port, address);
  await once(socket, 'listening');
  return socket;
}

export async function tcpServerIn({ place }: Namespace, { address: host, port }: Address): Promise<Server> {
  const server = new Server(undefined, place).listen({ host, port });
  await once(server, 'listening');
  return server;
}

export const dialTcpIn = ({ place }: Namespace, { address: host, port }: Address): Socket =>
  new Socket(dial({ host, port }, place));
