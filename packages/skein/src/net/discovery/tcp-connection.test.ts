import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Answer, serveConnection } from './tcp-connection.ts';
import { frame, MessageReader } from './tcp-messages.ts';

const query = frame(Buffer.alloc(40));

/** Connects a client to a server that runs `serve`. */
async function connected(
  serve: (connection: Socket) => void,
): Promise<{ client: Socket; server: Socket } & Disposable> {
  const listener = createServer(serve).listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const accepted = once(listener, 'connection') as Promise<[Socket]>;
  const client = connect((listener.address() as AddressInfo).port, '127.0.0.1');
  client.on('error', () => undefined);
  const [server] = await accepted;
  return {
    client,
    server,
    [Symbol.dispose]: () => {
      client.destroy();
      server.destroy();
      listener.close();
    },
  };
}

test('a client that sends its query byte by byte is disconnected after the idle timeout', async () => {
  const begin = performance.now();
  using pair = await connected((connection) => serveConnection(connection, (_message, send) => send(undefined), 200));
  const closed = once(pair.server, 'close', { signal: AbortSignal.timeout(3000) });
  const long = frame(Buffer.alloc(1000));
  let sent = 0;
  const drip = setInterval(() => pair.client.write(long.subarray(sent, ++sent)), 20);
  await closed.finally(() => clearInterval(drip));
  const elapsed = performance.now() - begin;
  assert.ok(elapsed > 190, `closed after ${elapsed} ms and ${sent} bytes, before the timeout`);
});

test('a slow answer does not count as idle time', async () => {
  const answer = async (send: (answer: Answer) => void): Promise<void> => {
    await sleep(1500);
    send(Buffer.alloc(20));
  };
  using pair = await connected((connection) => serveConnection(connection, (_message, send) => void answer(send), 750));
  pair.client.write(query);
  const [chunk] = await once(pair.client, 'data', { signal: AbortSignal.timeout(10_000) });
  assert.equal(new MessageReader().read(chunk).length, 1);
});

test('a client that does not read large answers is disconnected before they use much memory', async () => {
  let most = 0;
  using pair = await connected((connection) =>
    serveConnection(connection, (_message, send) => {
      setImmediate(() => {
        send(Buffer.alloc(60_000));
        most = Math.max(most, connection.writableLength);
      });
    }),
  );
  const closed = once(pair.server, 'close', { signal: AbortSignal.timeout(3000) });
  for (let count = 0; count < 1000; count++) pair.client.write(query);
  await closed;
  assert.ok(most > 200_000 && most < 400_000, `${most} bytes were buffered`);
});
