/** Seeded histories of crashes and mistakes. The rules are those of docs/guides/volumes.md. */
import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { seededRandom } from '../../../../../gossip/src/simulation/seeded-random.ts';
import { isLong, testSeed } from '../../../base/testing.ts';
import { History } from '../testing/volume-model/history.ts';

const histories = isLong ? 10_000 : 100;

test(`${histories} histories break no rule`, async (t) => {
  const sums = { starts: 0, guests: 0, removals: 0, excuses: 0 };
  const { randomBytes } = crypto;
  t.after(() => Object.assign(crypto, { randomBytes }) && syncBuiltinESMExports());
  for (let seed = testSeed(); seed < testSeed() + histories; seed++) {
    const [random, ids] = [seededRandom(seed), seededRandom(~seed)];
    // IDs decide the order of tasks of the same age.
    Object.assign(crypto, { randomBytes: (length: number) => Buffer.from(ids.bytes(length)) });
    syncBuiltinESMExports();
    const checks = await History.play((count) => Math.floor(random.next() * count)).catch((error: Error) =>
      assert.fail(`SKEIN_SEED=${seed}: ${error.message}`),
    );
    for (const key of Object.keys(sums) as (keyof typeof sums)[]) sums[key] += checks[key];
  }
  t.diagnostic(JSON.stringify(sums));
  assert.ok(sums.starts > histories && sums.guests > 0 && sums.removals > 0, 'the histories try too little');
});
