import assert from 'node:assert/strict';
import { test } from 'node:test';
import { needsAnotherRound, percentOf } from './rounds.ts';

function roundsOf(secondsOf: (index: number) => number): number {
  const durations: number[] = [];
  while (needsAnotherRound(durations)) durations.push(1000 * secondsOf(durations.length));
  return durations.length;
}

const listed = (seconds: number[]) => (index: number) => seconds[index] ?? assert.fail(`round ${index + 1} runs`);

test('rounds repeat while they get shorter, until one is short, and at most ten times', () => {
  assert.equal(roundsOf(listed([1])), 1);
  assert.equal(roundsOf(listed([60, 20, 8, 5, 3, 1.5])), 6);
  assert.equal(roundsOf(listed([60, 5, 5, 5])), 4);
  assert.equal(roundsOf(listed([60, 70, 80])), 3);
  assert.equal(
    roundsOf((index) => 1e6 / 2 ** index),
    10,
  );
});

test('one slow round does not end them', () => {
  assert.equal(roundsOf(listed([60, 10, 30, 6, 1])), 5);
});

test('a round that runs is never at 100 %, and has no percentage if its size is unknown', () => {
  assert.equal(percentOf(1, 250, undefined, 1000), 25);
  assert.equal(percentOf(1, 1200, undefined, 1000), undefined);
  assert.equal(percentOf(1, 0, undefined, 0), undefined);
  assert.equal(percentOf(2, 250, undefined, 1000), undefined);
  assert.equal(percentOf(2, 250, 0.5, 1000), 50);
  assert.equal(percentOf(2, 250, 1, 1000), 99);
});
