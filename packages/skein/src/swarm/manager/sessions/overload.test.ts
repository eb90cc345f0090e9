import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestClock } from '../../../base/time/testing-clock.ts';
import { Overload } from './overload.ts';

/** @returns a function that lets seconds pass with a busy share, and says after each whether the leader is overloaded. */
function leaderOf(nodes: number) {
  const clock = new TestClock(0);
  const times = { idle: 0, active: 0 };
  const overload = new Overload(
    clock,
    () => nodes,
    () => times,
  );
  return async (seconds: number, share: number) => {
    const answers = [];
    for (let second = 0; second < seconds; second++) {
      times.active += 1_000 * share;
      times.idle += 1_000 * (1 - share);
      await clock.advanceAsync(1_000);
      answers.push(overload.isPresent);
    }
    return answers;
  };
}

test('the leader of a large swarm is overloaded at first, and for 30 s after its thread was saturated', async () => {
  const pass = leaderOf(101);
  assert.equal((await pass(40, 0.5)).indexOf(false), 29);
  assert.deepEqual(await pass(4, 0.9), [false, true, true, true]);
  assert.equal((await pass(40, 0.1)).indexOf(false), 29);
});

test('the leader of a small swarm never is', async () => {
  assert.deepEqual(await leaderOf(100)(3, 1), [false, false, false]);
});
