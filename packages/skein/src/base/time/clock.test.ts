import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { withTimeout } from './clock.ts';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** Timers fire in the order of their ends, so the timeout comes first on any machine. */
async function isAbortedAfterCollection(limit: (signal: AbortSignal, ms: number) => AbortSignal): Promise<boolean> {
  const limited = limit(new AbortController().signal, 10);
  await sleep(100);
  collectGarbage();
  await sleep(1);
  return limited.aborted;
}

test('a timeout that is only polled survives a garbage collection', async () => {
  assert.ok(await isAbortedAfterCollection(withTimeout));
});

test('a timeout may have a fraction of a millisecond', async () => {
  const signal = withTimeout(new AbortController().signal, 1.5);
  await sleep(10);
  assert.equal(signal.reason?.name, 'TimeoutError');
});
