import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isListedAsEnded } from './ended.ts';

test('a listed address means only the record with that ID, or a rule without a record', () => {
  const records = [{ name: 'db.1.task' }, { name: 'shell', taskAliases: ['0123456789ab'] }, {}];
  const matches = (id: string, address = '10.0.0.5') =>
    records.map((record) => isListedAsEnded(new Map([['net 10.0.0.5', id]]), 'net', address, record));
  assert.deepEqual(matches('task'), [true, false, true]);
  assert.deepEqual(matches('0123456789ab'), [false, true, true]);
  assert.deepEqual(matches('task', '10.0.0.6'), [false, false, false]);
});
