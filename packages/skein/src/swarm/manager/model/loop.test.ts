import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { type Clock, silentLogger } from '../../../base/index.ts';
import { NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { TestClock } from '../../../base/time/testing-clock.ts';
import { openStore } from '../../store/index.ts';
import { Loop } from './loop.ts';

const hourMs = 3_600_000;

test('a loop notices commits after the clock jumped past its next run', async () => {
  const time = new TestClock();
  let setForwardMs = 0;
  const clock: Clock = {
    date: () => time.date() + setForwardMs,
    elapsed: () => time.elapsed(),
    setTimeout: (action, milliseconds) => time.setTimeout(action, milliseconds),
    clearTimeout: (timer) => time.clearTimeout(timer),
  };
  using store = openStore({ path: ':memory:', logger: silentLogger() });
  let runs = 0;
  const run = (): number => {
    runs++;
    return clock.date() + hourMs;
  };
  await using loop = new Loop({ store, clock, logger: silentLogger() }, { name: 'test', notice: () => true, run });
  loop.start();
  time.advance(1);
  assert.equal(runs, 1);
  setForwardMs = 2 * hourMs;
  store.update((transaction) => transaction.create('node', create(NodeSchema, { id: 'node' })));
  time.advance(1);
  assert.equal(runs, 2);
});
