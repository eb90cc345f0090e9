import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedCluster, type SimulatedNode } from './index.ts';
import { seedOf } from './testing.ts';

const NODES = 20;
const SECOND = 1_000;
/** Resolution of the detection times, in ms. */
const STEP = 20;

/** A stable cluster at 1 % loss, at a random point of its probe interval. */
async function stableCluster(seed: number, size = NODES): Promise<SimulatedCluster> {
  const formed = new SimulatedCluster(seedOf(seed), 'objects');
  Object.assign(formed.network.conditions, { loss: 0.01, minDelay: 1, maxDelay: 20 });
  for (let index = 0; index < size; index++) await formed.add(index);
  for (const { db } of formed.nodes) void db.bootstrap([formed.addressOf(0).host]);
  const isWhole = (): boolean => formed.nodes.every(({ db }) => db.stats().members === size);
  assert.ok(await formed.clock.until(isWhole, 60 * SECOND), `seed ${seed}: not formed`);
  await formed.clock.advance((10 + formed.random.next()) * SECOND);
  return formed;
}

function failures({ nodes }: SimulatedCluster): number {
  return nodes.reduce((sum, { db }) => sum + db.stats().failures, 0);
}

/** When each of the nodes first notices a failure, in ms from now. */
async function detectionTimes({ clock }: SimulatedCluster, nodes: readonly SimulatedNode[]): Promise<number[]> {
  const times = new Map<SimulatedNode, number>();
  const begin = clock.now();
  const haveAll = (): boolean => {
    for (const node of nodes)
      if (node.db.stats().failures > 0 && !times.has(node)) times.set(node, clock.now() - begin);
    return times.size === nodes.length;
  };
  assert.ok(
    await clock.until(haveAll, 60 * SECOND, STEP),
    `${nodes.length - times.size} nodes have not detectionTimes`,
  );
  return [...times.values()];
}

function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

test('half of 20 nodes detect a dead host within 2.5 s, and 99 % within 5 s', async (t) => {
  const times: number[] = [];
  // All nodes notice a death at nearly the same time. So a 99th percentile needs hundreds of deaths.
  for (let seed = 1; seed <= 300; seed++) {
    await using cluster = await stableCluster(seed);
    const [victim, ...others] = cluster.nodes;
    assert.ok(victim);
    await cluster.crash(victim);
    times.push(...(await detectionTimes(cluster, others)));
  }
  const [p50, p99] = [quantile(times, 0.5), quantile(times, 0.99)];
  t.diagnostic(`first ${Math.min(...times)} ms, p50 ${p50}, p90 ${quantile(times, 0.9)}, p99 ${p99}`);
  assert.ok(p50 <= 2.5 * SECOND, `p50 ${p50} ms`);
  assert.ok(p99 <= 5 * SECOND, `p99 ${p99} ms`);
  // The second half of a probe whose ping was lost before the death, the suspicion, and the check of the host.
  assert.ok(
    Math.min(...times) >= 250 + 780 + 300,
    'a host may be unreachable for a second without being declared dead',
  );
});

// In so small a cluster, each confirmation is needed.
for (const hasLeft of [false, true])
  test(`${hasLeft ? 'after one has left, the others of' : 'all of'} four nodes detect a dead host within 5 s`, async () => {
    for (let seed = 1; seed <= 100; seed++) {
      await using cluster = await stableCluster(seed, 4);
      Object.assign(cluster.network.conditions, { loss: 0, maxDelay: 2 });
      const [victim, ...others] = cluster.nodes;
      assert.ok(victim);
      if (hasLeft) await Promise.all([others.pop()?.db.leave(), cluster.clock.advance(3 * SECOND)]);
      await cluster.crash(victim);
      const slowest = Math.max(...(await detectionTimes(cluster, others)));
      assert.ok(slowest <= 5 * SECOND, `seed ${seed}: ${slowest} ms`);
    }
  });

test('a node answers pings across a round trip of 600 ms, and an unreachable one does not', async () => {
  await using cluster = await stableCluster(1, 2);
  const [asker, other] = cluster.nodes;
  assert.ok(asker && other);
  const ask = async (): Promise<boolean | undefined> => {
    let isThere: boolean | undefined;
    void asker.db.answersPing(other.address.host).then((answer) => {
      isThere = answer;
    });
    await cluster.clock.advance(1.1 * SECOND);
    return isThere;
  };
  Object.assign(cluster.network.conditions, { loss: 0, minDelay: 300, maxDelay: 300 });
  assert.equal(await ask(), true);
  cluster.network.partition([other.address]);
  assert.equal(await ask(), false);
});

test('no node is declared dead if 3 of 20 processes stop for 2 s of every 5, at 1 % loss', async () => {
  for (let seed = 1; seed <= 12; seed++) {
    await using cluster = await stableCluster(seed);
    const victims = cluster.nodes.slice(-3);
    for (let round = 0; round < 6; round++) {
      for (const victim of victims) cluster.stop(victim);
      await cluster.clock.advance(2 * SECOND);
      for (const victim of victims) cluster.continue(victim);
      await cluster.clock.advance(3 * SECOND);
    }
    assert.equal(failures(cluster), 0, `seed ${seed}`);
  }
});

test("a killed or stopped daemon whose host answers gets upstream's suspicion time", async (t) => {
  for (const end of ['killed', 'stopped'] as const) {
    const times: number[] = [];
    for (let seed = 1; seed <= 5; seed++) {
      await using cluster = await stableCluster(seed);
      const [victim, ...others] = cluster.nodes;
      assert.ok(victim);
      if (end === 'stopped') cluster.stop(victim);
      else {
        await cluster.crash(victim);
        cluster.network.refuse(victim.address);
      }
      times.push(...(await detectionTimes(cluster, others)));
    }
    t.diagnostic(`${end}: first ${Math.min(...times)} ms, p50 ${quantile(times, 0.5)}`);
    assert.ok(Math.min(...times) > 5.2 * SECOND, `${end}: ${Math.min(...times)} ms`);
    assert.ok(quantile(times, 0.5) < 9 * SECOND, `${end}: p50 ${quantile(times, 0.5)} ms`);
  }
});

test('a daemon that has announced its restart stays a member for two minutes, unless its host dies', async () => {
  for (const isHostDying of [false, true]) {
    await using cluster = await stableCluster(3, 5);
    const [victim, ...others] = cluster.nodes;
    assert.ok(victim);
    await Promise.all([victim.db.announceRestart(), cluster.clock.advance(SECOND)]);
    await cluster.crash(victim);
    cluster.network.refuse(victim.address);
    await cluster.clock.advance(100 * SECOND);
    assert.equal(failures(cluster), 0);
    if (isHostDying) cluster.network.unplug(victim.address);
    const longest = Math.max(...(await detectionTimes(cluster, others)));
    assert.ok(isHostDying ? longest < 3 * SECOND : longest > 20 * SECOND && longest < 30 * SECOND, `${longest} ms`);
  }
});

test('a node that was cut off for three seconds and declared dead is back within 5 s', async () => {
  for (let seed = 1; seed <= 25; seed++) {
    await using cluster = await stableCluster(seed);
    const [victim, ...others] = cluster.nodes;
    assert.ok(victim);
    const announced: string[] = [];
    others[0]?.db.onPeerLost(() => announced.push(...(others[0]?.db.failedHosts() ?? [])));
    cluster.network.partition([victim.address]);
    await cluster.clock.advance(3 * SECOND);
    // One death in ten takes longer to notice.
    await detectionTimes(cluster, others);
    assert.deepEqual(announced, [victim.address.host]);
    assert.deepEqual(others[0]?.db.failedHosts(), [victim.address.host]);
    const isComplete = (): boolean => cluster.nodes.every(({ db }) => db.stats().members === NODES);
    cluster.network.heal();
    assert.ok(await cluster.clock.until(isComplete, 5 * SECOND, STEP), `seed ${seed}: not complete within 5 s`);
    assert.deepEqual(others[0]?.db.failedHosts(), []);
    // The node suspected all others, but nobody confirmed that.
    assert.equal(victim.db.stats().failures, 0);
  }
});

test('each of 20 idle nodes sends less than 550 bytes of gossip per second', async (t) => {
  await using cluster = new SimulatedCluster(seedOf(1), 'bytes');
  const keys = [1, 2, 3].map((byte) => new Uint8Array(16).fill(byte));
  for (let index = 0; index < NODES; index++) await cluster.add(index, { keys });
  for (const { db } of cluster.nodes) void db.bootstrap([cluster.addressOf(0).host]);
  await cluster.clock.advance(30 * SECOND);
  for (const { db } of cluster.nodes) {
    void db.joinNetwork('network');
    db.createEntry('overlay_peer_table', 'network', db.nodeName, new Uint8Array(60));
  }
  await cluster.clock.advance(30 * SECOND);
  const before = cluster.network.bytes;
  await cluster.clock.advance(60 * SECOND);
  const rate = (cluster.network.bytes - before) / 60 / NODES;
  t.diagnostic(`${Math.round(rate)} B/s`);
  assert.ok(rate < 550, `${rate} B/s`);
});
