/** Carries a connection through a channel. Each direction ends by itself, and waits for its reader. */
import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import { breakOff } from '../../base/tunnel.ts';
import type { Channel } from '../../swarm/rpc/index.ts';
import { frames } from './protocol.ts';

/** Ends when both directions have. A failure on either side resets the other. @throws the failure. */
export async function relay(channel: Channel, connection: Duplex, side: 'manager' | 'node'): Promise<void> {
  const sent = async (): Promise<void> => {
    await Promise.all([send(connection, channel), finished(connection)]);
    if (side === 'node') await channel.send(frames.done);
  };
  try {
    await Promise.all([sent(), receive(channel, connection)]);
  } catch (error) {
    breakOff(connection);
    throw error;
  }
}

function send(connection: Duplex, channel: Channel): Promise<void> {
  return new Promise((resolve, reject) => {
    connection.on('data', (chunk: Buffer) => {
      connection.pause();
      channel.send(frames.data, chunk).then(() => connection.resume(), reject);
    });
    connection.once('end', () => {
      // A stream of HTTP/2 also emits `end` when it is cut.
      if (connection.destroyed) reject(new Error('the connection was reset'));
      else channel.send(frames.end).then(resolve, reject);
    });
  });
}

async function receive(channel: Channel, connection: Duplex): Promise<void> {
  for (;;) {
    const { kind, payload } = await channel.receive();
    if (kind === frames.done) return;
    if (kind === frames.end) connection.end();
    else if (kind === frames.data && !connection.write(payload))
      await once(connection, 'drain', { signal: channel.closed });
  }
}
