/** Turns a channel between two nodes into a connection for HTTP. */
import { once } from 'node:events';
import { Socket } from 'node:net';
import { Duplex, duplexPair } from 'node:stream';
import type { Channel } from '../swarm/rpc/index.ts';

const keepAliveMs = 20_000;
/** A frame with bytes of the connection. An empty one ends its direction. */
const piece = 2;

/** Node's HTTP parser would read the socket's handle, and miss what the channel has buffered. */
export async function connectionOf(channel: Channel): Promise<Duplex> {
  const socket = await channel.raw();
  if (socket instanceof Socket) socket.setKeepAlive(true, keepAliveMs);
  const [inner, outer] = duplexPair();
  socket.pipe(inner).pipe(socket);
  outer.once('close', () => socket.destroy());
  // After an orderly end, a slow reader still gets what has arrived. Only what it writes is dropped.
  socket.once('close', () => (socket.readableEnded ? inner.resume() : outer.destroy()));
  return outer;
}

/**
 * For uploads. The kernel sends no keep-alive while data is unconfirmed, and would try for a quarter of an hour. A channel's
 * pings tell a lost node from one that only reads slowly, at the price of copying each byte.
 */
export function framedConnectionOf(channel: Channel): Duplex {
  const send = (bytes: Buffer | undefined, done: (error?: Error) => void): void =>
    void channel.send(piece, bytes).then(() => done(), done);
  const connection = new Duplex({
    read: () => void connection.emit('wanted'),
    write: (bytes: Buffer, _encoding, done) => (bytes.length === 0 ? done() : send(bytes, done)),
    final: (done) => send(undefined, done),
    destroy: (error, done) => {
      channel[Symbol.dispose]();
      done(error);
    },
  });
  const receive = async (): Promise<never> => {
    for (;;) {
      const bytes = await channel.expect(piece);
      if (bytes.length === 0) connection.push(null);
      else if (!connection.push(bytes)) await once(connection, 'wanted', { signal: channel.closed });
    }
  };
  // It reads on after the end, because the channel notices silence only meanwhile.
  receive().catch((error: Error) => connection.destroy(error));
  // HTTP listens only until its exchange is over.
  return connection.on('error', () => {});
}
