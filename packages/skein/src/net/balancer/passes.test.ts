import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { CpuBudget } from './cpu-budget.ts';
import { Passes } from './passes.ts';

test('changes during a pass wait until the pause after it is over, and are programmed together', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const spend = t.mock.method(CpuBudget.prototype, 'spend', () => undefined);
  t.mock.method(CpuBudget.prototype, 'waitMs', () => (spend.mock.callCount() > 0 ? 400 : 0));
  const programmed: string[][] = [];
  const busy = Promise.withResolvers<number>();
  await using passes = new Passes((networks) => {
    programmed.push([...networks]);
    return busy.promise;
  });
  passes.schedule('a');
  t.mock.timers.tick(20);
  for (const network of ['b', 'c', 'b']) passes.schedule(network);
  t.mock.timers.tick(1_000);
  busy.resolve(1_000);
  await turn();
  t.mock.timers.tick(399);
  assert.deepEqual(programmed, [['a']]);
  t.mock.timers.tick(1);
  assert.deepEqual(programmed, [['a'], ['b', 'c']]);
});
