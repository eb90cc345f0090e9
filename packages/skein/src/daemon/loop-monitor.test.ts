import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { pino } from 'pino';
import { LoopMonitor } from './loop-monitor.ts';

test('delays of the event loop are reported together, with their count and the longest', async () => {
  const reports: string[] = [];
  const logger = pino({}, { write: (line: string) => reports.push(line) });
  {
    using _monitor = new LoopMonitor(logger, { lookMs: 10, reportMs: 60_000 });
    await sleep(150);
    for (const busyMs of [300, 400]) {
      const end = performance.now() + busyMs;
      while (performance.now() < end);
      await sleep(150);
    }
    assert.deepEqual(reports, [], 'not yet');
  }
  assert.equal(reports.length, 1);
  const { count, longestMs } = JSON.parse(String(reports));
  assert.ok(count >= 2 && longestMs >= 390, String(reports));
});
