import { test } from 'node:test';
import * as fc from 'fast-check';
import { History, step } from './testing/history.ts';
import { checkAtRest, checkNothingLeft, watchSafety } from './testing/invariants.ts';

const runs = 60;

test('a cluster that settles matches its specs, allocates nothing twice, and leaves nothing behind (random histories)', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 25 }), async (steps) => {
      await using history = new History(checkAtRest);
      watchSafety(history.cluster);
      for (const each of steps) {
        await history.apply(each);
        history.cluster.checkFailures();
      }
      history.settle();
      history.removeAll();
      checkNothingLeft(history.cluster);
      history.cluster.checkFailures();
    }),
    { numRuns: runs },
  );
});
