import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '../../../base/index.ts';
import { TestClock } from '../../../base/time/testing-clock.ts';
import { HostWatch } from './host-watch.ts';
import type { RegisteredNode } from './sessions.ts';
import type { HostWitness } from './witness.ts';

const silenceMs = 1_500;

/** Nodes from 10.0.0.1 on, whose state the test controls. */
function setUp(t: { after(action: () => void): void }, count: number, more: Partial<HostWitness> = {}) {
  const clock = new TestClock(Date.now());
  const lost = new Set<string>();
  const answering = new Set<string>();
  const ponging = new Set<string>();
  const gone: string[] = [];
  const begin = clock.date();
  const nodes = Array.from({ length: count }, (_, index): RegisteredNode => {
    const nodeId = `n${index + 1}`;
    const address = `10.0.0.${index + 1}`;
    const ping = () => Promise.resolve(ponging.has(nodeId));
    return { nodeId, address, ping, isPatient: false, sessionId: nodeId, ended: new AbortController().signal };
  });
  const watch = new HostWatch({
    gossipAddress: ({ address }) => address,
    witness: { lost: () => [...lost], answers: (address) => Promise.resolve(answering.has(address)), ...more },
    nodes: () => nodes.filter(({ nodeId }) => !gone.some((each) => each.startsWith(`${nodeId} `))),
    silenceMs: () => silenceMs,
    gone: (nodeId) => gone.push(`${nodeId} ${clock.date() - begin}`),
    clock,
    logger: silentLogger(),
  });
  t.after(() => watch.close());
  return { clock, lost, answering, ponging, gone };
}

test('a host is gone if the gossip has lost it and it does not answer for 1.5 s', async (t) => {
  const { clock, lost, gone } = setUp(t, 4);
  await clock.advanceAsync(10_000);
  lost.add('10.0.0.2');
  await clock.advanceAsync(10_000);
  assert.deepEqual(gone, ['n2 11600']);
});

test('a witness that announces losses is not polled, and a host is gone just as soon', async (t) => {
  const listeners = new Set<() => void>();
  const onLost = (listener: () => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };
  const lost = t.mock.fn((): string[] => []);
  const { clock, gone } = setUp(t, 4, { lost, onLost });
  await clock.advanceAsync(5_000);
  assert.equal(lost.mock.callCount(), 1);
  lost.mock.mockImplementation(() => ['10.0.0.2']);
  for (const listener of listeners) listener();
  await setImmediate();
  await clock.advanceAsync(10_000);
  assert.deepEqual(gone, ['n2 6500']);
  assert.equal(listeners.size, 0);
});

test('a host is not gone while its kernel or its daemon answers, even if the gossip has lost it', async (t) => {
  const { clock, lost, answering, ponging, gone } = setUp(t, 5);
  for (const address of ['10.0.0.1', '10.0.0.2']) lost.add(address);
  answering.add('10.0.0.1');
  ponging.add('n2');
  await clock.advanceAsync(60_000);
  assert.deepEqual(gone, []);
  answering.clear(); // First the daemon is killed, then the host dies.
  await clock.advanceAsync(60_000);
  assert.deepEqual(gone, ['n1 61600']);
});

test('an intermittent host is not gone, because each answer restarts the timer', async (t) => {
  const { clock, lost, answering, gone } = setUp(t, 3);
  for (let round = 0; round < 10; round++) {
    lost.add('10.0.0.1');
    await clock.advanceAsync(1_400);
    if (round % 2 === 0) lost.clear();
    else answering.add('10.0.0.1');
    await clock.advanceAsync(200);
    answering.clear();
  }
  assert.deepEqual(gone, []);
});

test('a manager that loses most nodes at once assumes that it is cut off itself', async (t) => {
  const { clock, lost, gone } = setUp(t, 5);
  for (const address of ['10.0.0.1', '10.0.0.2', '10.0.0.3']) lost.add(address);
  await clock.advanceAsync(60_000);
  assert.deepEqual(gone, []);
  lost.delete('10.0.0.3');
  await clock.advanceAsync(2_000);
  assert.deepEqual(gone, ['n1 61600', 'n2 61600']);
  const alone = setUp(t, 1);
  alone.lost.add('10.0.0.1');
  await alone.clock.advanceAsync(60_000);
  assert.deepEqual(alone.gone, []);
});
