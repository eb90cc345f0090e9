/**
 * Faults and users' commands overlap on three real managers. The simulation searches far more orders, but its models may be wrong.
 * SKEIN_MINUTES changes the duration. A run of more than 30 minutes needs `node --conditions=source --test` instead of the runner.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../packages/gossip/src/simulation/seeded-random.ts';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { ManagerClients } from './managers/clients.ts';
import { planOf, Scene } from './nemesis/actions.ts';
import { Application, hosts } from './nemesis/application.ts';
import { assertAtRest, assertNoMoreThan, kernelObjects, largest, undo } from './nemesis/at-rest.ts';

const minutes = Number(process.env.SKEIN_MINUTES ?? 10);
const first = testSeed();
const recoveryMs = 150_000;
const watched = ['skeind', 'skein-names'];
/** The last third of the rounds may need this much more than the first half. */
const slack = { megabytes: 40, descriptors: 30 };

test(`${minutes} minutes of faults, from seed ${first}`, { timeout: (minutes + 19) * 60_000 }, async (t) => {
  await using cluster = await Cluster.start('nemesis', hosts.length, { managers: hosts.length, image: false });
  await Application.loadImage(cluster);
  const empty = kernelObjects(cluster);
  using application = await Application.deploy(cluster);
  const scene = new Scene(cluster, application);
  const untilAtRest = () =>
    eventually(
      'the swarm is at rest',
      () =>
        undo(cluster)
          .then(() => assertAtRest(scene))
          .then(() => true),
      recoveryMs,
    );
  await untilAtRest();

  await t.test('the checks notice planted faults', async () => {
    const number = (await application.ask('lpop', 'log')).trim();
    await assert.rejects(application.assertWhole(), /lost writes/);
    await application.ask('lpush', 'log', number);

    cluster.must('node2', 'docker run -d --name second --network none ubuntu redis-server');
    await eventually('two writers are seen', () => application.twoWriters.size > 0);
    await assert.rejects(assertAtRest(scene), /running containers/);
    cluster.must('node2', 'docker rm -f second');
    application.twoWriters.clear();

    const rule =
      'table inet planted { chain drops { type filter hook prerouting priority -400; tcp dport 8080 drop; }; }';
    cluster.must('node3', ['nft', rule]);
    await assert.rejects(assertAtRest(scene), /the published port of node3/);
    cluster.must('node3', 'nft delete table inet planted');
  });

  const sizes: ReturnType<typeof largest>[][] = [];
  for (let [seed, end] = [first, Date.now() + minutes * 60_000]; Date.now() < end; seed++) {
    const plan = planOf(seed);
    console.log(
      `seed ${seed}: ${plan.map(({ name, host, lastsMs }) => `${name} (${host}, ${lastsMs} ms)`).join(', ')}`,
    );
    const sockets = hosts.map((host) => cluster.lab.host(host).paths.socket);
    const configs = new ManagerClients(sockets, seededRandom(seed).next, `c${seed}-`);
    const writing = configs.run(1);
    await Promise.all(plan.map((step) => scene.play(step))).finally(() => configs.stop());
    await writing;
    await untilAtRest();
    await t.test(`seed ${seed} loses no config`, async () =>
      assert.deepEqual([...configs.errors, ...(await configs.differences())], []),
    );
    const writes = await application.assertWhole();
    sizes.push(watched.map((name) => largest(scene, name)));
    console.log(`  at rest, with ${writes} writes; ${watched}: ${JSON.stringify(sizes.at(-1))}`);
  }

  await t.test('memory and descriptors stay flat', () => {
    const [early, late] = [sizes.slice(0, Math.ceil(sizes.length / 2)), sizes.slice(-Math.ceil(sizes.length / 3))];
    for (const [index, name] of watched.entries())
      for (const kind of ['megabytes', 'descriptors'] as const) {
        const [before = 0, after = 0] = [early, late].map((rounds) =>
          Math.max(...rounds.map((each) => each[index]?.[kind] ?? 0)),
        );
        assert.ok(after <= before + slack[kind], `${name}: ${before} ${kind} became ${after}`);
      }
  });

  await t.test('the kernel has no more objects than at the start', async () => {
    cluster.must('node1', 'docker service rm db web client');
    await eventually('the network is removed', () => cluster.must('node1', 'docker network rm net'));
    await eventually('nothing is left', () => assertNoMoreThan(empty, cluster) ?? true, 90_000);
  });
});
