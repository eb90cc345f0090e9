import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inOrderOfTime } from './log-order.ts';

test('the newest line comes last, also if a node fails afterwards', async () => {
  async function* entries() {
    for (const text of ['3', '1a', '2', '1b']) yield { timestamp: `0${text[0]}`, line: Buffer.from(text) };
    throw new Error('node a is not available');
  }
  const seen: string[] = [];
  await assert.rejects(async () => {
    for await (const { line } of inOrderOfTime(entries())) seen.push(String(line));
  }, /not available/);
  assert.deepEqual(seen, ['1a', '1b', '2', '3']);
});
