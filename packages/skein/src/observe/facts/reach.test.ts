import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test } from 'node:test';
import { reach } from './reach.ts';

/** Reaches a host that misses the first attempts of each protocol, and then answers TCP with this event. */
async function reached(lost: number, ...event: [name: string, error?: Error]) {
  const sockets: Socket[] = [];
  let pings = 0;
  const dial = (): Socket => {
    const socket = new Socket();
    if (sockets.push(socket) > lost) setImmediate(() => socket.emit(...event));
    return socket;
  };
  const [{ tcp, udp } = assert.fail()] = await reach({ dial, answersPing: async () => ++pings > lost }, ['192.0.2.1']);
  assert.ok(sockets.every(({ destroyed }) => destroyed));
  return { tcp, udp };
}

test('lost packets do not make a port look closed', async () => {
  assert.deepEqual(await reached(2, 'connect'), { tcp: '', udp: true });
});

test('a port that never answers, or that refuses, is reported', async () => {
  assert.deepEqual(await reached(3, 'connect'), { tcp: 'no answer', udp: false });
  assert.deepEqual(await reached(0, 'error', new Error('refused')), { tcp: 'refused', udp: true });
});
