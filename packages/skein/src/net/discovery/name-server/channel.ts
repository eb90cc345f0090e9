/** Values on a stream socket, each with its length in front. V8's format has the maps that JSON lacks. */
import type { Socket } from 'node:net';
import { deserialize, serialize } from 'node:v8';

const lengthSize = 4;

export function send(socket: Socket, value: unknown): void {
  const body = serialize(value);
  const length = Buffer.alloc(lengthSize);
  length.writeUInt32BE(body.length);
  socket.write(Buffer.concat([length, body]));
}

/** Only root can reach the socket, so nothing is validated. */
export function receive<T>(socket: Socket, take: (value: T) => void): void {
  let rest: Buffer = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= lengthSize && rest.length >= lengthSize + rest.readUInt32BE(0)) {
      const end = lengthSize + rest.readUInt32BE(0);
      const body = rest.subarray(lengthSize, end);
      rest = rest.subarray(end);
      take(deserialize(body) as T);
    }
  });
}
