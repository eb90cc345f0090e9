/**
 * Cuts off hosts, and freezes and restarts daemons, at random, while each task holds an exclusive lock on its volume. No
 * two tasks may ever want the same lock, and every service must recover.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster } from '../support/cluster.ts';
import { allRun, contested, lockers, requests, startLockers } from './nodes/lockers.ts';

const outages = 100;
const seed = testSeed();
const hosts = ['node1', 'node2', 'node3', 'node4'] as const;
type Host = (typeof hosts)[number];
/** More than three missed heartbeats. The shortest outages are not noticed at all. */
const longestOutageMs = 18_000;
const longestPauseMs = 5_000;

test(`${outages} outages, seed ${seed}: no lock is contested`, async () => {
  await using cluster = await Cluster.start('outages', hosts.length, { image: false, managers: 1 });
  await startLockers(cluster);
  const random = seededRandom(seed).next;
  for (let done = 0; done < outages; done++) {
    await playOutage(cluster, random);
    assert.equal(contested(cluster), '');
  }
  await allRun(cluster);
  assert.equal(contested(cluster), '');
});

/** Disturbs one host for a while, sometimes right after a user's request. */
async function playOutage(cluster: Cluster, random: () => number): Promise<void> {
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)] as T;
  const host = pick(hosts);
  const kind = pick(['cut', 'cut', 'freeze', 'restart'] as const);
  const outageMs = Math.round(random() * longestOutageMs);
  const pauseMs = Math.round(random() * longestPauseMs);
  const [request = '', ask] = random() < 0.5 ? pick(Object.entries(requests)) : [];
  const name = pick(lockers);
  console.log(`${kind} ${host} for ${outageMs} ms, pause ${pauseMs} ms${request && `, after ${request} (${name})`}`);
  ask?.(cluster, name);
  const end = await begin(cluster, host, kind);
  try {
    await sleep(outageMs);
  } finally {
    await end();
  }
  await sleep(pauseMs);
}

/** Starts an outage. @returns the function that ends it. */
async function begin(cluster: Cluster, host: Host, kind: 'cut' | 'freeze' | 'restart'): Promise<() => Promise<void>> {
  if (kind === 'restart') {
    await cluster.lab.stopDaemon(host, 'SIGKILL');
    return () => cluster.lab.startDaemon(host);
  }
  if (kind === 'freeze') {
    const { daemon } = cluster.lab.host(host);
    assert.ok(daemon !== undefined);
    process.kill(daemon, 'SIGSTOP');
    return async () => void process.kill(daemon, 'SIGCONT');
  }
  cluster.setReachable([host], false);
  return async () => cluster.setReachable([host], true);
}
