import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pace } from './cpu-budget.ts';

test('single short passes do not wait', () => {
  const pace = new Pace();
  assert.equal(pace.waitMs(0), 0);
  for (let now = 0; now < 10_000; now += 200) {
    pace.spend(30, now);
    assert.equal(pace.waitMs(now), 0, `at ${now} ms`);
  }
});

test('the pause between continuous passes is four times as long as a pass', () => {
  const pace = new Pace();
  let [now, busy] = [0, 0];
  while (now < 20_000) {
    now += pace.waitMs(now) + 60;
    busy += 60;
    pace.spend(60, now);
  }
  assert.ok(busy / now > 0.19 && busy / now < 0.22, `${busy} ms of ${now}`);
});

test('no pause is longer than a second', () => {
  const pace = new Pace();
  pace.spend(60_000, 5);
  assert.equal(pace.waitMs(5), 1000);
  assert.equal(pace.waitMs(905), 100);
  assert.equal(pace.waitMs(2000), 0);
});
