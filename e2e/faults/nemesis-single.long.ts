/**
 * The nemesis hits the managers with one fault at a time, while clients create, change, read and delete through all of them.
 * Writes resume without the manager that is hit, none is lost, no read goes back in time, and no container restarts.
 * The test prints how long writes pause.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { ManagerClients } from './managers/clients.ts';
import { hosts } from './nemesis/application.ts';
import { managerFaults as faults } from './nemesis/faults.ts';

const seconds = 600;
const seed = testSeed();
/** One that keeps to each manager, and two that change. */
const clients = hosts.length + 2;
/** Share of faults that hit the leader. */
const leaderShare = 0.75;
const electionMs = 4_000;
const longestFaultMs = 2 * electionMs;
const calmMs = 2_000;

test(`${seconds} s of faults, seed ${seed}`, { timeout: (seconds + 240) * 1000 }, async (context) => {
  await using cluster = await Cluster.start('chaos', hosts.length, {
    managers: hosts.length,
    daemonFlags: { node3: ['--swarm-raft-election-tick', '3'] },
  });
  cluster.must(
    'node1',
    'docker service create --quiet --no-resolve-image --name stays --mode global ubuntu sleep infinity',
  );
  const containers = (): string[] => hosts.map((host) => cluster.must(host, 'docker ps -q --no-trunc').trim());
  const before = containers();
  const random = seededRandom(seed).next;
  const managers = new ManagerClients(
    hosts.map((host) => cluster.lab.host(host).paths.socket),
    seededRandom(seed + 1).next,
  );
  using clientsEnd = new DisposableStack();
  clientsEnd.defer(() => managers.stop());
  const running = managers.run(clients);
  const pauses: number[] = [];
  let withoutLeader = 0;
  await sleep(calmMs);
  for (const end = Date.now() + seconds * 1000; Date.now() < end;) {
    const leader = await eventually('a manager knows the leader', () => leaderOf(cluster));
    const others = hosts.filter((host) => host !== leader);
    const host = random() < leaderShare ? leader : (others[Math.floor(random() * others.length)] ?? leader);
    const [name = '', fault] = Object.entries(faults)[Math.floor(random() * Object.keys(faults).length)] ?? [];
    const started = Date.now();
    const lastsMs = random() * longestFaultMs;
    // A fault that outlasts the election timeout heals only after a write, so the other two managers have to cope alone.
    const hold = async (): Promise<void> => {
      await nextWrite(managers, `while the nemesis ${name} on ${host}`);
      if (host === leader) withoutLeader++;
    };
    await fault?.(cluster, { id: 'single', host, lastsMs, hold: lastsMs > electionMs ? hold : undefined });
    await nextWrite(managers, `after the nemesis ${name} on ${host}`);
    await sleep(calmMs);
    const pause = longestPause(managers.writes, started);
    pauses.push(pause);
    context.diagnostic(`${name} ${host}${host === leader ? ', the leader' : ''}: writes paused for ${pause} ms`);
  }
  managers.stop();
  await running;
  assert.deepEqual(managers.errors, [], `seed ${seed}`);
  await eventually('all managers have the same configs', async () => {
    assert.deepEqual(await managers.differences(), [], `seed ${seed}`);
    return true;
  });
  assert.deepEqual(containers(), before, 'no container restarted');
  const sorted = pauses.toSorted((a, b) => a - b);
  const [median = 0, longest = 0] = [sorted[Math.floor(sorted.length / 2)], sorted.at(-1)];
  context.diagnostic(
    `${managers.writes.length} writes, ${pauses.length} faults, pauses: median ${median} ms, longest ${longest} ms`,
  );
  context.diagnostic(`writes resumed ${withoutLeader} times before the former leader was back`);
  assert.ok(withoutLeader > 0, 'no fault of a leader has outlasted the election timeout');
});

// TCP repeats a lost packet after about 3 s, and then after about 6 s. These outages end in between, before the election timeout.
test('writes resume after short outages of the leader', { timeout: 400_000 }, async (context) => {
  await using cluster = await Cluster.start('deaf', hosts.length, { managers: hosts.length, image: false });
  const sockets = hosts.map((host) => cluster.lab.host(host).paths.socket);
  const managers = new ManagerClients(sockets, seededRandom(seed).next);
  using clientsEnd = new DisposableStack();
  clientsEnd.defer(() => managers.stop());
  const running = managers.run(clients);
  for (let outageMs = 3_000; outageMs < electionMs; outageMs += 100) {
    await sleep(calmMs);
    const leader = await eventually('a manager knows the leader', () => leaderOf(cluster));
    const [started, unanswered] = [Date.now(), managers.unanswered];
    await faults['makes the manager deaf']?.(cluster, { id: 'single', host: leader, lastsMs: outageMs });
    await nextWrite(managers, `after an outage of ${outageMs} ms`);
    await sleep(calmMs);
    assert.ok(managers.unanswered > unanswered, `no client has noticed the outage of ${leader}`);
    context.diagnostic(`an outage of ${outageMs} ms paused writes for ${longestPause(managers.writes, started)} ms`);
  }
  managers.stop();
  await running;
  assert.deepEqual(managers.errors, [], `seed ${seed}`);
});

async function nextWrite({ writes }: ManagerClients, when: string): Promise<void> {
  const before = writes.length;
  await eventually(`a write is acknowledged ${when}`, () => writes.length > before);
}

function leaderOf(cluster: Cluster): string {
  for (const host of hosts) {
    const { stdout } = cluster.run(host, ['docker', 'node', 'ls', '--format', '{{.Hostname}} {{.ManagerStatus}}']);
    const leader = /(\w+) Leader/.exec(stdout)?.[1];
    if (leader !== undefined) return leader;
  }
  throw new Error('no manager knows a leader');
}

/** @returns the longest time between two acknowledged writes since `start`. */
function longestPause(writes: readonly number[], start: number): number {
  const times = [start, ...writes.filter((time) => time > start), Date.now()];
  return Math.max(...times.slice(1).map((time, index) => time - (times[index] ?? time)));
}
