/**
 * Carries a forwarded connection to another node. Each direction ends by itself, and waits for its reader.
 *
 * The bytes are in frames: a length, and that many bytes. An empty frame ends the sender's direction. The node
 * sends a second one when it has delivered everything, and the manager then closes the channel. Any other end is a reset.
 */
import { once } from 'node:events';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { finished } from 'node:stream/promises';
import { notePassed } from '../../base/host/garbage.ts';
import { invalid } from '../../base/index.ts';
import { breakOff, onEnd } from '../../base/network/forward.ts';
import type { Channel } from '../../swarm/rpc/index.ts';

/** After this much silence, the kernel asks whether the other node is there. */
const keepAliveMs = 20_000;
const headerBytes = 4;
const emptyFrame = Buffer.alloc(headerBytes);

/** Ends when both directions have. @throws the failure of the connection or the channel. */
export async function relay(channel: Channel, connection: Duplex, side: 'manager' | 'node'): Promise<void> {
  try {
    const peer = await channel.raw();
    if (peer instanceof Socket) peer.setKeepAlive(true, keepAliveMs);
    const delivered = Promise.all([send(connection, peer), finished(connection)]).then(() => {
      if (side === 'node') peer.write(emptyFrame);
    });
    await Promise.all([delivered, receive(channel, peer, connection)]);
  } catch (error) {
    breakOff(connection);
    throw error;
  }
}

/** @param write passes the bytes of `source` on to `target`. */
function readAtPaceOf(target: Duplex, source: Duplex, write: (bytes: Buffer) => void): void {
  source.on('data', (bytes: Buffer) => {
    write(bytes);
    notePassed(bytes);
    if (target.writableNeedDrain) source.pause();
  });
  target.on('drain', () => source.resume());
  source.resume();
}

function send(connection: Duplex, peer: Duplex): Promise<void> {
  readAtPaceOf(peer, connection, (bytes) => {
    const header = Buffer.alloc(headerBytes);
    header.writeUInt32BE(bytes.length);
    peer.write(Buffer.concat([header, bytes]));
  });
  return new Promise((resolve, reject) => {
    onEnd(connection, (isWhole) => {
      if (!isWhole) return reject(new Error('the connection was reset'));
      peer.write(emptyFrame);
      resolve();
    });
  });
}

/** Resolves at the second empty frame. */
async function receive(channel: Channel, peer: Duplex, connection: Duplex): Promise<void> {
  const done = Promise.withResolvers<void>();
  let hasEnded = false;
  const take = (piece: Buffer): void => {
    if (hasEnded && piece.length > 0) channel.close(invalid('bytes after the end of a connection'));
    else if (piece.length > 0) connection.write(piece);
    else if (hasEnded) done.resolve();
    else {
      hasEnded = true;
      connection.end();
    }
  };
  readAtPaceOf(connection, peer, frameReader(take));
  const lost = async (): Promise<never> => {
    if (!channel.closed.aborted) await once(channel.closed, 'abort');
    throw channel.closed.reason;
  };
  await Promise.race([done.promise, lost()]);
}

/** @returns a function for the bytes of frames, cut anywhere. @param take gets their payload in pieces, and each empty frame. */
export function frameReader(take: (piece: Buffer) => void): (bytes: Buffer) => void {
  let [missingHeader, length] = [headerBytes, 0];
  return (bytes) => {
    for (let at = 0; at < bytes.length;) {
      for (; missingHeader > 0 && at < bytes.length; missingHeader--) length = length * 256 + bytes.readUInt8(at++);
      if (missingHeader > 0 || (length > 0 && at === bytes.length)) return;
      const piece = bytes.subarray(at, at + length);
      at += piece.length;
      length -= piece.length;
      if (length === 0) missingHeader = headerBytes;
      take(piece);
    }
  };
}
