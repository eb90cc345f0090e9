import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pino } from 'pino';
import { RepeatedMessages } from './repeats.ts';

test('a repeated message is logged once, and again with a count after a while', () => {
  const lines: string[] = [];
  const logger = pino({ base: undefined, timestamp: false }, { write: (line: string) => lines.push(line) });
  let now = 0;
  const messages = new RepeatedMessages(logger, 1000, () => now);
  for (now = 0; now < 2500; now += 100) messages.warn('a', { task: 'web.1' }, 'task failed');
  messages.warn('b', {}, 'other');
  assert.deepEqual(
    lines.map((line) => JSON.parse(line)),
    [
      { level: 40, task: 'web.1', msg: 'task failed' },
      { level: 40, task: 'web.1', repeated: 9, msg: 'task failed' },
      { level: 40, task: 'web.1', repeated: 9, msg: 'task failed' },
      { level: 40, msg: 'other' },
    ],
  );
});
