/** Turns a channel between two nodes into a connection for HTTP. */
import { Socket } from 'node:net';
import { type Duplex, duplexPair } from 'node:stream';
import type { Channel } from '../swarm/rpc/index.ts';

const keepAliveMs = 20_000;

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
