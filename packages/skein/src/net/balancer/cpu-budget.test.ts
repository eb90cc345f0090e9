import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CpuBudget } from './cpu-budget.ts';

test('single short passes do not wait', () => {
  const budget = new CpuBudget();
  assert.equal(budget.waitMs(0), 0);
  for (let now = 0; now < 10_000; now += 200) {
    budget.spend(30, now);
    assert.equal(budget.waitMs(now), 0, `at ${now} ms`);
  }
});

test('the pause between continuous passes is four times as long as a pass', () => {
  const budget = new CpuBudget();
  let [now, busy] = [0, 0];
  while (now < 20_000) {
    now += budget.waitMs(now) + 60;
    busy += 60;
    budget.spend(60, now);
  }
  assert.ok(busy / now > 0.19 && busy / now < 0.22, `${busy} ms of ${now}`);
});

test('no pause is longer than a second', () => {
  const budget = new CpuBudget();
  budget.spend(60_000, 5);
  assert.equal(budget.waitMs(5), 1000);
  assert.equal(budget.waitMs(905), 100);
  assert.equal(budget.waitMs(2000), 0);
});
