/** Debian has no buildkitd, but its dockerd contains a real BuildKit. This offers it on a socket, as buildkitd would. */
import { once } from 'node:events';
import { request } from 'node:http';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { Cluster } from '../../support/cluster.ts';
import { startDockerd } from '../../support/dockerd.ts';

/** The socket is served by this process, so the test must not block it with synchronous commands. */
export async function offerBuildKit(cluster: Cluster, host: string, path: string): Promise<Disposable> {
  // The steps need a bridge, and skeind has docker0.
  await cluster.mustAsync(host, [
    'sh',
    '-c',
    'ip link add steps0 type bridge && ip address add 10.213.0.1/24 dev steps0',
  ]);
  const flags = ['--bridge=steps0', '--iptables=false', '--ip-masq=false'];
  await startDockerd(cluster, host, { version: '26.1', imageStore: 'containerd', flags });
  const socketPath = join(cluster.lab.host(host).paths.run, 'docker.sock');
  const server = createServer((client) => {
    const call = request({
      socketPath,
      method: 'POST',
      path: '/grpc',
      headers: { Connection: 'Upgrade', Upgrade: 'h2c' },
    });
    client.on('error', () => call.destroy());
    call.on('error', () => client.destroy());
    call.on('upgrade', (_answer, engine, head) => {
      engine.on('error', () => client.destroy());
      client.on('close', () => engine.destroy()).write(head);
      client.pipe(engine).pipe(client);
    });
    call.end();
  });
  await once(server.listen(path).unref(), 'listening');
  return { [Symbol.dispose]: () => void server.close() };
}
