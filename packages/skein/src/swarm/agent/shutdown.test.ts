import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLogger } from '../../base/index.ts';
import { TestClock } from '../../base/time/testing-clock.ts';
import { awaitMoves, shutdownTimes } from './shutdown.ts';

/** @param answer gets the virtual milliseconds since the start. @returns the announcements. */
async function play(answer: (ms: number) => string[]) {
  const clock = new TestClock();
  const began = clock.elapsed();
  const calls: { ms: number; isUrgent: boolean }[] = [];
  const announce = async (isUrgent: boolean) => {
    calls.push({ ms: clock.elapsed() - began, isUrgent });
    return answer(clock.elapsed() - began);
  };
  const waiting = awaitMoves(announce, clock, silentLogger());
  for (await turn(); clock.pending > 0; await turn()) clock.advance(250);
  await waiting;
  return calls;
}

test('a host does not wait for a leader that names no task', async () => {
  assert.deepEqual(await play(() => []), [{ ms: 0, isUrgent: false }]);
});

test('a host outwaits an election, but not a swarm without a leader', async () => {
  const electing = await play((ms) => (ms < 3_000 ? assert.fail('no session') : ms < 9_000 ? ['web.1'] : []));
  const alone = await play(() => assert.fail('no session'));
  assert.deepEqual([electing.at(-1)?.ms, alone.at(-1)?.ms], [9_000, 5_000]);
});

test('a host whose tasks do not move becomes urgent, and then gives up', async () => {
  const calls = await play(() => ['web.1']);
  assert.deepEqual(
    [calls.find(({ isUrgent }) => isUrgent)?.ms, calls.at(-1)?.ms],
    [shutdownTimes.urgentMs, shutdownTimes.longestMs],
  );
});
