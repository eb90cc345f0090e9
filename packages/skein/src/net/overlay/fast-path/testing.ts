/** Traffic for the tests of the fast path. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connectTcpIn, NetworkNamespace, tcpServerIn } from '@skein/netlink';

/** Sends random bytes to an echo server. @returns whether the same bytes return. */
export async function echoes(
  from: string,
  to: string,
  address: string,
  size: number,
  localAddress?: string,
): Promise<boolean> {
  using source = NetworkNamespace.open(from);
  using target = NetworkNamespace.open(to);
  const server = await tcpServerIn(target, { address: '0.0.0.0', port: 0 }, (connection) => {
    connection.on('error', () => undefined);
    connection.pipe(connection);
  });
  try {
    const listening = server.address();
    assert.ok(listening !== null && typeof listening === 'object');
    const client = await connectTcpIn(source, { address, port: listening.port, localAddress });
    const sent = randomBytes(size);
    const received: Buffer[] = [];
    client.on('data', (part: Buffer) => received.push(part));
    client.end(sent);
    await once(client, 'close');
    return Buffer.concat(received).equals(sent);
  } finally {
    server.close();
  }
}
