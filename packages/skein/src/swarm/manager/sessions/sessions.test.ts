import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestClock } from '../../../base/time/testing-clock.ts';
import { SessionTable } from './sessions.ts';

test('after being suspended, a manager gives its nodes a new grace period', async (t) => {
  const clock = new TestClock(Date.now());
  const expired: string[] = [];
  const sessions = new SessionTable({
    clock,
    heartbeatPeriodMs: () => 5_000,
    isOverloaded: () => false,
    expired: (nodeId) => expired.push(nodeId),
  });
  t.after(() => sessions.endAll());
  sessions.register('n1', { address: '192.0.2.1', ping: async () => true });
  const now = clock.date.bind(clock);
  const stoodStill = t.mock.method(clock, 'date', () => now() + 20_000);
  await clock.advanceAsync(15_000);
  assert.deepEqual(expired, []);
  stoodStill.mock.restore();
  await clock.advanceAsync(15_000);
  assert.deepEqual(expired, ['n1']);
});

test('nodes send their heartbeats in groups of 100, once in each period', async (t) => {
  const clock = new TestClock(Date.UTC(2026, 0, 1));
  const sessions = new SessionTable({
    clock,
    heartbeatPeriodMs: () => 5_000,
    isOverloaded: () => false,
    expired: assert.fail,
  });
  t.after(() => sessions.endAll());
  const due = new Map<number, number>();
  for (let node = 0; node < 250; node++) {
    await clock.advanceAsync(37);
    const { nodeId, sessionId } = sessions.register(`n${node}`, { address: '192.0.2.1', ping: async () => true });
    const pauseMs = sessions.heartbeat(nodeId, sessionId).dueMs;
    assert.ok(pauseMs >= 500 && pauseMs <= 5_500, `${pauseMs} ms`);
    const moment = (clock.date() + pauseMs) % 5_000;
    due.set(moment, (due.get(moment) ?? 0) + 1);
  }
  assert.deepEqual(
    [...due],
    [
      [0, 100],
      [1_000, 100],
      [2_000, 50],
    ],
  );
});

test('a node has a longer grace while it was told to be patient, or if the leader has become overloaded since', async (t) => {
  const clock = new TestClock(Date.now());
  const expired = new Map<string, number>();
  let isOverloaded = false;
  const sessions = new SessionTable({
    clock,
    heartbeatPeriodMs: () => 5_000,
    isOverloaded: () => isOverloaded,
    expired: (nodeId) => expired.set(nodeId, clock.elapsed() - begin),
  });
  t.after(() => sessions.endAll());
  const register = (nodeId: string) => sessions.register(nodeId, { address: '192.0.2.1', ping: async () => true });
  const begin = clock.elapsed();
  register('before');
  await clock.advanceAsync(10_000);
  isOverloaded = true;
  assert.equal(register('meanwhile').isPatient, true);
  const { sessionId } = register('afterwards');
  await clock.advanceAsync(10_000);
  isOverloaded = false;
  assert.equal(sessions.heartbeat('afterwards', sessionId).isPatient, false);
  await clock.advanceAsync(60_000);
  assert.deepEqual(Object.fromEntries(expired), { afterwards: 35_000, meanwhile: 55_000, before: 60_000 });
});
