import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { watchSilence } from './silence.ts';

function watched(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'], now: 0 });
  const manager = { answers: true, mayBeSlow: false, pings: 0, endedAt: undefined as number | undefined };
  const connection = {
    ping(answered: () => void) {
      manager.pings++;
      if (manager.answers) answered();
    },
    abort() {
      manager.endedAt ??= Date.now();
    },
  };
  const watch = watchSilence(connection, () => !manager.mayBeSlow);
  t.after(() => watch[Symbol.dispose]());
  const pass = (seconds: number) => {
    for (let second = 0; second < seconds; second++) t.mock.timers.tick(1_000);
  };
  return { manager, pass };
}

test('a connection ends 4 s after the last answer', (t) => {
  const { manager, pass } = watched(t);
  pass(10);
  manager.answers = false;
  pass(10);
  assert.deepEqual([manager.pings, manager.endedAt], [11, 14_000]);
});

test('a manager that may be slow gets no pings', (t) => {
  const { manager, pass } = watched(t);
  Object.assign(manager, { answers: false, mayBeSlow: true });
  pass(10);
  assert.deepEqual([manager.pings, manager.endedAt], [0, undefined]);
});

test('a pause of the node itself is not the silence of its manager', (t) => {
  const { manager, pass } = watched(t);
  manager.answers = false;
  pass(1);
  t.mock.timers.tick(10_000);
  assert.equal(manager.endedAt, undefined);
});
