/** Two managers of 0.3.0 are upgraded, and one goes back. Connections stay open, and a project keeps its images and data. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { ClusterVolumes } from '../../packages/skein/src/base/engine-api/index.ts';
import { callApi } from '../support/api.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { commandOf } from '../support/upgrade.ts';
import { bindDataRoot, Project, prepareDowngrade, watchFacts } from '../support/upgrade-next.ts';
import { assertServiceUpdates, startWorkload, watchManagers } from '../support/upgrade-workload.ts';

test('a swarm of 0.3.0 is upgraded', async (context) => {
  await using cluster = await Cluster.start('upgrade-fourth', 2, { skein: commandOf('0.3.0'), managers: 2 });
  await startWorkload(cluster);
  // As on a host that came from 0.2.0: the services keep their anonymous volumes, but their tasks began before that.
  const project = new Project(cluster, '0.2.0', '0.3.0');
  const assertKeepsFacts = await watchFacts(cluster);
  const assertChanges = await watchManagers(cluster, '0.3.0');

  for (const host of ['node1', 'node2'])
    await context.test(`${host} is upgraded`, () => assertChanges(host, 'current'));

  await context.test('the facts keep their entries', assertKeepsFacts);
  await context.test('the volume of 0.3.0 has its identity, and the swarm keeps its default', async () => {
    const identities = () =>
      ['node1', 'node2'].flatMap((host) => {
        const volumes = cluster.must(host, 'docker volume ls --quiet --filter name=files').split('\n').filter(Boolean);
        const records = volumes.map((name) => join(cluster.lab.host(host).paths.data, 'volumes', name, 'volume.json'));
        return records.map((path) => JSON.parse(readFileSync(path, 'utf8')).Identity);
      });
    await eventually('the record has it', () => identities().some((identity) => identity?.generation > 0));
    const { body } = await callApi(cluster.lab.host('node1').paths.socket, 'GET', '/skein/volumes');
    assert.equal((body as ClusterVolumes).Default, 'follow');
  });
  await context.test('a host that 0.3.0 installed still refuses a private bind of the data root', () =>
    assert.match(bindDataRoot(cluster).stderr, /must use either propagation mode/),
  );
  await project.deployAgain(context);

  await context.test('node1 goes back as the manual says', async () => {
    prepareDowngrade(cluster, '0.3.0');
    await assertChanges('node1', '0.3.0');
    project.assertHasData();
  });
  await context.test('the old service can be updated', () => assertServiceUpdates(cluster));
});
