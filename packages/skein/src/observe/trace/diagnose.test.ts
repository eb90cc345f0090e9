import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { repeat, untilConclusive, watchMs } from './diagnose.ts';
import { here } from './wording.ts';

/** The other host answers after so many probes. With each of them, the clock advances by the next of `gapsMs`. */
async function repeated(t: TestContext, answerAfter: number, gapsMs: readonly number[]) {
  let now = 0;
  t.mock.method(performance, 'now', () => now);
  const watched = Promise.withResolvers<string>();
  let probes = 0;
  const ask = async () => {
    now += gapsMs[probes] ?? 0;
    if (++probes === answerAfter) watched.resolve('seen');
    return [];
  };
  const result = await repeat({ ask }, [], () => watched.promise, new AbortController().signal);
  return { probes, ...result };
}

test('a probe is repeated three times', async (t) => {
  assert.deepEqual(await repeated(t, 1, [150, 200, 250]), { probes: 3, answer: 'seen', hasPaused: false });
});

test('a probe is repeated for as long as the other host watches', async (t) => {
  assert.deepEqual(await repeated(t, 5, [150, 200, 250, 250, 250]), { probes: 5, answer: 'seen', hasPaused: false });
});

for (const [when, gapsMs] of [
  ['before the first probe', [watchMs]],
  ['between two probes', [150, watchMs]],
] as const) {
  test(`a pause as long as a watch is noticed ${when}`, async (t) => {
    assert.equal((await repeated(t, 1, gapsMs)).hasPaused, true);
  });
}

test('hosts watch again after a pause, and a trace blames nobody if every watch has one', async () => {
  const found = { hops: [], because: 'a row is missing' };
  const hops = [here('node2', 'underlay', 'the packet does not arrive')];
  const doubt = { cause: { hops, because: 'a firewall', fix: 'open the port' }, isDoubtful: true };
  const results = [doubt, doubt, { cause: found, isDoubtful: false }];
  assert.equal(await untilConclusive('node1', async () => results.shift() ?? assert.fail()), found);
  assert.deepEqual(await untilConclusive('node1', async () => doubt), {
    hops,
    because: 'node1 is too busy to send probes steadily, so the other hosts may only have missed them',
    fix: 'run the trace again when node1 has less load',
  });
});
