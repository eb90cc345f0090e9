import assert from 'node:assert/strict';
import { connect, performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import { duplexPair } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { narrowestWindow, noteRead, ReceiveWindow, widestWindow } from './receive-window.ts';

const megabyte = 1024 * 1024;

/** An upload over a line that moves in steps of half a round trip, on a clock of its own. */
function upload(t: TestContext, bytes: number, { roundTripMs = 100, bytesPerSecond = Infinity } = {}) {
  const [[clientEnd, clientSide], [serverEnd, serverSide]] = [duplexPair(), duplexPair()];
  const state = { now: 0, read: 0, longestQueue: 0, isReading: true };
  const client = connect('http://manager', { createConnection: () => clientEnd });
  const server = performServerHandshake(serverEnd);
  t.after(() => [client, server].map((session) => session.destroy()));
  const window = ReceiveWindow.attach(server, { now: () => state.now });
  let incoming: ServerHttp2Stream | undefined;
  server.on('stream', (stream: ServerHttp2Stream) => {
    incoming = stream.on('error', () => {});
  });
  client
    .request({ ':method': 'POST' })
    .on('error', () => {})
    .end(Buffer.alloc(bytes));
  const [up, down]: [Buffer[], Buffer[]] = [[], []];
  clientSide.on('data', (chunk: Buffer) => up.push(chunk));
  serverSide.on('data', (chunk: Buffer) => down.push(chunk));
  const step = async (): Promise<void> => {
    const [queue, answers] = [Buffer.concat(up.splice(0)), Buffer.concat(down.splice(0))];
    const room = (bytesPerSecond * roundTripMs) / 2_000;
    state.longestQueue = Math.max(state.longestQueue, queue.length);
    state.now += roundTripMs / 2;
    up.push(queue.subarray(room));
    if (queue.length > 0) serverSide.write(queue.subarray(0, room));
    if (answers.length > 0) clientSide.write(answers);
    for (let turns = 0; turns < 20; turns++) {
      await turn();
      while (state.isReading && incoming) {
        const chunk: Buffer | null = incoming.read();
        if (chunk === null) break;
        noteRead(incoming, chunk.length);
        state.read += chunk.length;
      }
    }
  };
  /** @returns the round trips since the start. */
  const until = async (isDone: () => boolean): Promise<number> => {
    while (!isDone()) {
      assert.ok(state.now < 1_000 * roundTripMs, `stuck after ${state.read} bytes`);
      await step();
    }
    return state.now / roundTripMs;
  };
  return { state, window, until, unread: () => incoming?.readableLength ?? 0 };
}

for (const roundTripMs of [20, 100, 320])
  test(`10 MB take few round trips of ${roundTripMs} ms, where a fixed window needs 160`, async (t) => {
    const { state, until } = upload(t, 10 * megabyte, { roundTripMs });
    const trips = await until(() => state.read === 10 * megabyte);
    t.diagnostic(`${trips} round trips`);
    assert.ok(trips <= 15, `${trips} round trips`);
  });

test('on a slow line, other calls wait behind at most two seconds of data', async (t) => {
  const bytesPerSecond = 125_000;
  const { state, until } = upload(t, 2 * megabyte, { bytesPerSecond });
  await until(() => state.read === 2 * megabyte);
  assert.ok(state.longestQueue <= 2.2 * bytesPerSecond, `${state.longestQueue} bytes were queued`);
});

test('a reader that stalls holds one window, and gets the rest after the window has shrunk', async (t) => {
  const { state, window, until, unread } = upload(t, 12 * megabyte);
  await until(() => state.read > 4 * megabyte);
  state.isReading = false;
  const stalled = state.now;
  await until(() => state.now > stalled + 1_000);
  assert.ok(unread() > narrowestWindow && unread() <= widestWindow + 2 * narrowestWindow, `${unread()} bytes wait`);
  window.narrow();
  await until(() => !window.isWide);
  state.isReading = true;
  await until(() => state.read === 12 * megabyte);
});

test('a transfer goes on whenever its window shrinks', async (t) => {
  for (let point = 100_000; point < 4 * megabyte; point *= 1.6) {
    const { state, window, until } = upload(t, 5 * megabyte, { bytesPerSecond: 3_000_000 });
    await until(() => state.read > point);
    await until(() => {
      window.narrow();
      return !window.isWide || state.read === 5 * megabyte;
    });
    await until(() => state.read === 5 * megabyte);
  }
});
