import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { dial } from './dial.ts';

/** @param fates by address: milliseconds until the answer, and the code of its error. */
async function dialWith(t: TestContext, fates: Record<string, [ms: number, code?: string]>) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const sockets = new Map<Socket, string>();
  const dialed = dial('name', 443, 30_000, {
    lookup: async () => Object.keys(fates).map((address) => ({ address, family: address.includes(':') ? 6 : 4 })),
    connect: (_, address) => {
      const socket = new Socket();
      const [ms, code] = fates[address] ?? [0];
      sockets.set(socket, address);
      setTimeout(() => {
        if (socket.destroyed) return;
        socket.emit(code ? 'error' : 'connect', Object.assign(new Error(`${code} ${address}`), { code }));
      }, ms);
      return socket;
    },
  }).then(
    (socket) => sockets.get(socket),
    (error: Error) => error.message,
  );
  for (let ms = 0; ms <= 30_000; ms += 50) {
    await turn();
    t.mock.timers.tick(50);
  }
  const closed = [...sockets].flatMap(([socket, address]) => (socket.destroyed ? [address] : []));
  return { result: await dialed, tried: [...sockets.values()], closed };
}

test('a distant address is reached although the other family has no route', async (t) => {
  const { result } = await dialWith(t, { '192.0.2.1': [2_500], '2001:db8::1': [0, 'ENETUNREACH'] });
  assert.equal(result, '192.0.2.1');
});

test('a family that never answers delays the other one only briefly', async (t) => {
  const outcome = await dialWith(t, { '2001:db8::1': [1e6], '2001:db8::2': [1e6], '192.0.2.1': [50] });
  assert.deepEqual(outcome, { result: '192.0.2.1', tried: ['2001:db8::1', '192.0.2.1'], closed: ['2001:db8::1'] });
});

test('the error is that of an address with a route', async (t) => {
  const { result } = await dialWith(t, { '2001:db8::1': [0, 'ENETUNREACH'], '192.0.2.1': [400, 'ECONNREFUSED'] });
  assert.equal(result, 'ECONNREFUSED 192.0.2.1');
});

test('silence ends with a timeout', async (t) => {
  const { result, closed } = await dialWith(t, { '192.0.2.1': [1e6] });
  assert.deepEqual([result, closed], ['dial tcp name:443: i/o timeout', ['192.0.2.1']]);
});
