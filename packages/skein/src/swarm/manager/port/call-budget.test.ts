import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CallBudget } from './call-budget.ts';

test('calls are delayed when they exceed the rate, but not when somebody sets the clock back', (t) => {
  const budget = new CallBudget({ calls: 100, requestBytes: 100, callsPerSecond: 1, burst: 3 });
  assert.equal(budget.enter(1)?.waitMs, 0);
  const now = Date.now();
  t.mock.method(Date, 'now', () => now - 3_600_000);
  assert.equal(budget.enter(1)?.waitMs, 0);
  assert.equal(budget.enter(1)?.waitMs, 0);
  assert.ok((budget.enter(1)?.waitMs ?? 0) > 0);
});
