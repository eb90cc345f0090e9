import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyedQueue, SerialQueue } from './serial-queue.ts';

test('actions run one after the other, and an error affects only its own action', async () => {
  const queue = new SerialQueue('a test');
  const log: string[] = [];
  const slow = queue.run(async () => {
    log.push('slow begins');
    await sleep(5);
    log.push('slow ends');
    return 1;
  });
  const failing = queue.run(() => {
    log.push('failing');
    throw new Error('as expected');
  });
  const last = queue.run(() => log.push('last'));
  await assert.rejects(failing, /as expected/);
  assert.deepEqual([await slow, await last], [1, 4]);
  assert.deepEqual(log, ['slow begins', 'slow ends', 'failing', 'last']);
});

test('a full queue refuses actions', async () => {
  const queue = new SerialQueue('a test');
  const gate = Promise.withResolvers<void>();
  const first = queue.run(() => gate.promise);
  const waiting = Array.from({ length: 4095 }, () => queue.run(() => undefined));
  await assert.rejects(
    queue.run(() => undefined),
    { code: 'ResourceExhausted' },
  );
  gate.resolve();
  await Promise.all([first, ...waiting]);
});

test('actions with the same key run in order, even after a failure, and other keys do not wait', async () => {
  const queue = new KeyedQueue();
  const done: string[] = [];
  const slow = queue.run('a', async () => {
    await sleep(20);
    done.push('slow');
    return 1;
  });
  const failing = queue.run('a', async () => {
    done.push('failing');
    throw new Error('no');
  });
  const last = queue.run('a', async () => done.push('last'));
  await queue.run('b', async () => done.push('other'));
  await assert.rejects(failing, /no/);
  assert.equal(await slow, 1);
  await queue.settled('a');
  await last;
  assert.deepEqual(done, ['other', 'slow', 'failing', 'last']);
  await queue.settled();
});
