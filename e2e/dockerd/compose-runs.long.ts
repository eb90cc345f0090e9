/** Projects run under Compose 5 on dockerd 26.1, and on two nodes of Skein. Their containers see the same. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster } from '../support/cluster.ts';
import { currentCompose } from '../support/compose.ts';
import { Engine } from './clients/engine.ts';
import { Deployment, type Side } from './compose-runs/deployment.ts';
import { projects, type Seen } from './compose-runs/projects.ts';
import { seededProject } from './compose-runs/seeded.ts';

const seeds = [0, 1, 2, 3].map((step) => testSeed() + step);
const all = { ...projects, ...Object.fromEntries(seeds.map((seed) => [`seed${seed}`, seededProject(seed)])) };

test('Compose projects at run time', { skip: currentCompose.skip }, async (context) => {
  await using cluster = await Cluster.start('compose-runs', 3, { daemons: false });
  // No server answers queries for outside names here.
  cluster.skipFinalChecks('names');
  const [manager, worker] = await Promise.all([
    Engine.start(cluster, 'skein', 'node1'),
    Engine.start(cluster, 'skein', 'node2'),
    Engine.start(cluster, 'dockerd', 'node3'),
  ]);
  const join = /swarm join --token.*/.exec(await manager.docker('swarm init --advertise-addr eth0'));
  await worker.docker(join?.[0] ?? assert.fail('swarm init names no token'));
  const sides: Side[] = [
    { cluster, tool: 'compose', hosts: ['node3'] },
    { cluster, tool: 'skein', hosts: ['node1', 'node2'] },
  ];

  for (const [name, { files, observe, differences = {} }] of Object.entries(all)) {
    if (!name.includes(process.env.SKEIN_PART ?? '')) continue;
    await context.test(name, async () => {
      const both = sides.map(async (side): Promise<Seen> => {
        using deployment = new Deployment(side, name, files);
        try {
          return await observe(deployment);
        } finally {
          await deployment.down();
        }
      });
      await Promise.allSettled(both);
      const [compose = {}, skein] = await Promise.all(both);
      if (process.env.SKEIN_LOG_LEVEL) console.log(compose);
      const answers = Object.values(compose);
      assert.ok(answers.filter((answer) => answer === '-').length < answers.length / 2, 'most requests have failed');
      assert.deepEqual(skein, { ...compose, ...differences });
      for (const [question, answer] of Object.entries(differences))
        assert.notEqual(compose[question], answer, `no difference: ${question}`);
    });
  }
});
