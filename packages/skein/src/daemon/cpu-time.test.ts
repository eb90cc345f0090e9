import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { whenBusy } from './cpu-time.ts';

/** @returns a function that passes some seconds with this much CPU time in each, and returns the calls so far. */
function watched(context: TestContext) {
  context.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  // The time before the call does not count.
  const state = { cpuMs: 60_000, calls: 0 };
  const timer = whenBusy(
    () => state.calls++,
    () => state.cpuMs,
  );
  context.after(() => timer[Symbol.dispose]());
  return (seconds: number, cpuMs: number): number => {
    for (let second = 0; second < seconds; second++) {
      state.cpuMs += cpuMs;
      context.mock.timers.tick(1_000);
    }
    return state.calls;
  };
}

test('short bursts with rest between them never make a daemon busy', (context) => {
  const pass = watched(context);
  for (let burst = 0; burst < 10; burst++) assert.deepEqual([pass(1, 1_000), pass(60, 10)], [0, 0]);
});

test('a long rest does not delay the notice of a load, which comes once', (context) => {
  const pass = watched(context);
  assert.deepEqual([pass(3_600, 10), pass(3, 1_000), pass(10, 1_000)], [0, 1, 1]);
});

test('a light load counts if it lasts', (context) => {
  const pass = watched(context);
  assert.deepEqual([pass(10, 100), pass(50, 100)], [0, 1]);
});
