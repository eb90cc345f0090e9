/** When managers elect a new leader, and when they do not. Each manager is a process with a real etcd. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually } from '../../base/testing.ts';
import { ChaosGroup } from './testing/chaos.ts';
import type { MemberState } from './testing/member.ts';

const patienceMs = 30_000;
const stallMs = 2_000;

const write = (group: ChaosGroup, nodeId: string, timeoutMs = patienceMs) =>
  group.ask(nodeId, { ask: 'append', list: 'a', word: 'w' }, timeoutMs);

async function calmLeader(group: ChaosGroup): Promise<string> {
  await eventually('all managers know the leader', () => group.isCalm());
  return await eventually('a leader', () => group.leader());
}

/** @returns the milliseconds until one of these managers has acknowledged a write. */
async function timeToWrite(group: ChaosGroup, nodeIds: readonly string[]): Promise<number> {
  const started = performance.now();
  const probe = () => Promise.any(nodeIds.map((nodeId) => write(group, nodeId, 2_000)));
  await eventually('a manager accepts writes', probe, patienceMs, 50);
  return Math.round(performance.now() - started);
}

test('a stall of two seconds causes no election and no error, but a silent leader is replaced', async (t) => {
  await using group = await ChaosGroup.start(3);
  const leader = await calmLeader(group);
  const changes = () =>
    Promise.all(
      group.nodeIds.map(async (id) => ((await group.ask(id, { ask: 'state' }, patienceMs)) as MemberState).changes),
    );
  const before = await changes();
  const stalls = [
    () => group.freezeEtcd(leader, stallMs),
    () => group.freeze(leader, stallMs),
    () => Promise.all(group.nodeIds.map((nodeId) => group.freezeEtcd(nodeId, stallMs))),
  ];
  for (const stall of stalls) {
    const stalled = stall();
    const reads = group.nodeIds.map((nodeId) => group.ask(nodeId, { ask: 'read', list: 'a' }, patienceMs));
    // The second write finds the first one waiting.
    await Promise.all([stalled, write(group, leader), ...reads, sleep(stallMs - 100).then(() => write(group, leader))]);
  }
  assert.deepEqual(await changes(), before);

  group.silence(leader);
  const others = group.nodeIds.filter((nodeId) => nodeId !== leader);
  t.diagnostic(`writes resumed ${await timeToWrite(group, others)} ms after the leader fell silent`);
});

test('a leader that is certainly dead is replaced long before the election timeout', async (t) => {
  await using group = await ChaosGroup.start(3, [50_000]);
  const first = await calmLeader(group);
  group.killEtcd(first);
  t.diagnostic(`writes resumed ${await timeToWrite(group, group.nodeIds)} ms after the death of the leader's etcd`);
  const second = await calmLeader(group);
  await Promise.all(group.nodeIds.map((nodeId) => group.ask(nodeId, { ask: 'read', list: 'a' }, patienceMs)));
  await group.kill(second);
  const others = group.nodeIds.filter((nodeId) => nodeId !== second);
  t.diagnostic(`writes resumed ${await timeToWrite(group, others)} ms after the death of the leader's daemon`);
});

test('a manager with the short timeout of earlier releases cannot depose a slow leader', async () => {
  await using group = await ChaosGroup.start(3, [10_000, 750, 10_000]);
  assert.equal(await calmLeader(group), 'm1');
  const changes = async () => ((await group.ask('m1', { ask: 'state' }, patienceMs)) as MemberState).changes;
  const before = await changes();
  await group.freeze('m1', stallMs);
  await write(group, 'm1');
  assert.deepEqual([await calmLeader(group), await changes()], ['m1', before]);
});
