import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { MeshLease } from './mesh-lease.ts';

test('a lease never runs out while it is kept, goes on after a failed write, and ends with its owner', (t) => {
  let now = 100_000_000_000n;
  t.mock.timers.enable({ apis: ['setInterval'] });
  t.mock.method(process.hrtime, 'bigint', () => now);
  let until = 0n;
  let isBroken = false;
  /** @returns for each second whether the lease holds. */
  const pass = (seconds: number) =>
    Array.from({ length: seconds }, () => {
      now += 1_000_000_000n;
      t.mock.timers.tick(1000);
      return until > now;
    });

  const lease = new MeshLease(silentLogger());
  lease.keep((end) => {
    if (isBroken) throw new Error('the map is closed');
    until = end;
  });
  assert.deepEqual(new Set(pass(120)), new Set([true]));
  isBroken = true;
  assert.equal(pass(15).at(-1), false);
  isBroken = false;
  assert.equal(pass(10).at(-1), true);

  lease[Symbol.dispose]();
  assert.deepEqual(new Set(pass(60)), new Set([false]));
  assert.notEqual(until, 0n, '0 would mean another kind of network');
});
