/**
 * Random kills and freezes of managers and their etcds, on the store alone. SKEIN_CHAOS_SECONDS, SKEIN_CHAOS_MANAGERS and
 * SKEIN_SEED change the length, size and order.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually, testSeed } from '../../base/testing.ts';
import { ChaosGroup, type History, listNames, longestPause, runClients, violations } from './testing/chaos.ts';
import type { MemberState } from './testing/member.ts';

const seconds = Number(process.env.SKEIN_CHAOS_SECONDS ?? 8);
const managers = Number(process.env.SKEIN_CHAOS_MANAGERS ?? 3);
const seed = testSeed();

/** A small generator of random numbers below one (mulberry32), so that a run can be repeated. */
function generator(start: number): () => number {
  let state = start;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let value = Math.imul(state ^ (state >>> 15), 1 | state);
    value = (value + Math.imul(value ^ (value >>> 7), 61 | value)) ^ value;
    return ((value ^ (value >>> 14)) >>> 0) / 2 ** 32;
  };
}

async function causeFault(group: ChaosGroup, random: () => number, history: History): Promise<void> {
  const any = group.nodeIds[Math.floor(random() * group.nodeIds.length)] ?? '';
  const target = random() < 0.75 ? ((await group.leader()) ?? any) : any;
  const kind = (['kill', 'freeze', 'killEtcd', 'freezeEtcd'] as const)[Math.floor(random() * 4)] ?? 'kill';
  const milliseconds = Math.round(500 + random() * 1_500);
  history.faults.push(`${Math.round(performance.now())} ms: ${kind} ${target} for ${milliseconds} ms`);
  await group[kind](target, milliseconds);
}

test(`${managers} managers lose no acknowledged write, whatever fails`, async (t) => {
  // Short timeouts make short faults cause elections. They differ, as during an upgrade.
  await using group = await ChaosGroup.start(managers, [750, 1_000, 2_000]);
  const history: History = { writes: [], reads: [], faults: [] };
  const random = generator(seed);
  const stop = new AbortController();
  t.after(() => stop.abort());
  const clients = runClients(group, 4, history, stop.signal);
  await sleep(500);
  const single: number[] = [];
  for (const end = Date.now() + seconds * 1_000; Date.now() < end; await sleep(500 + random() * 1_500)) {
    const start = performance.now();
    await causeFault(group, random, history);
    // The next fault may come before the last one is over. Then there may be no majority for a while.
    if (random() < 0.3) continue;
    await eventually('everybody knows the leader again', () => group.isCalm());
    single.push(longestPause(history, start));
    history.faults.push(`  paused for ${single.at(-1)} ms`);
  }
  await eventually('clients have done enough', () => history.writes.length > 50 && history.reads.length > 20);
  stop.abort();
  await clients;

  const states = await eventually('all managers have the same version', async () => {
    const all = await Promise.all(group.nodeIds.map((nodeId) => group.ask(nodeId, { ask: 'state' }, 2_000)));
    return new Set((all as MemberState[]).map(({ version }) => version)).size === 1 && all;
  });
  const contents = await Promise.all(
    group.nodeIds.map(async (nodeId) => {
      const lists = new Map<string, string[]>();
      for (const list of listNames)
        lists.set(
          list,
          String(await group.ask(nodeId, { ask: 'read', list }, 5_000))
            .split(' ')
            .filter(Boolean),
        );
      return lists;
    }),
  );
  const report =
    `seed ${seed}: ${history.writes.length} writes, ${history.reads.length} reads, ${history.faults.length} faults, ` +
    `pauses after single faults ${single.toSorted((a, b) => a - b).join(', ')} ms`;
  t.diagnostic(report);
  const details = `${report}\n${history.faults.join('\n')}\n${JSON.stringify(states)}`;
  assert.deepEqual(violations(history, contents[0] ?? new Map()), [], details);
  for (const other of contents) assert.deepEqual(other, contents[0], details);
});

test('overloaded managers, which run for only 20 ms of every 520, still find a new leader', async () => {
  await using group = await ChaosGroup.start(3);
  const leader = (await eventually('a leader', () => group.leader())) ?? '';
  const relief = new AbortController();
  const overload = group.overload({ runMs: 20, waitMs: 500 }, relief.signal);
  await group.kill(leader);
  const others = group.nodeIds.filter((nodeId) => nodeId !== leader);
  const leads = async (nodeId: string): Promise<boolean> =>
    ((await group.ask(nodeId, { ask: 'state' }, 5_000)) as MemberState).state === 'leading';
  try {
    await eventually(
      'another manager leads',
      async () => (await Promise.all(others.map((nodeId) => leads(nodeId).catch(() => false)))).includes(true),
      60_000,
    );
  } finally {
    relief.abort();
    await overload;
  }
});
