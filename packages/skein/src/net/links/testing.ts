/** Looks into network namespaces for tests. */
import { spawnSync } from 'node:child_process';
import { NetworkNamespace, udpSocketIn } from '@skein/netlink';

/**
 * Sends datagrams from one namespace to another until an answer arrives, for at most `timeoutMs`.
 * @returns whether an answer arrived.
 */
export async function reaches(
  from: string,
  to: string,
  address: string,
  timeoutMs = 10_000,
  port = 0,
): Promise<boolean> {
  using source = NetworkNamespace.open(from);
  using target = NetworkNamespace.open(to);
  const any = address.includes(':') ? '::' : '0.0.0.0';
  const server = await udpSocketIn(target, { address: any, port });
  const client = await udpSocketIn(source, { address: any, port: 0 });
  server.on('message', (message, sender) => server.send(message, sender.port, sender.address));
  const { promise, resolve } = Promise.withResolvers<boolean>();
  client.once('message', () => resolve(true));
  client.on('error', () => undefined);
  const knock = setInterval(() => client.send('knock', server.address().port, address), 20);
  const deadline = setTimeout(() => resolve(false), timeoutMs);
  try {
    return await promise;
  } finally {
    clearInterval(knock);
    clearTimeout(deadline);
    client.close();
    server.close();
  }
}

/** @returns the output of a command inside a namespace, for messages of failing tests. */
export function show(path: string, ...command: string[]): string {
  return spawnSync('nsenter', [`--net=${path}`, ...command], { encoding: 'utf8' }).stdout;
}
