/** Two managers of 0.4.0 are upgraded, and one goes back. Connections stay open, and a project keeps its images and data. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { callApi } from '../support/api.ts';
import { Cluster } from '../support/cluster.ts';
import { commandOf } from '../support/upgrade.ts';
import { Project, prepareDowngrade, watchFacts } from '../support/upgrade-next.ts';
import { Rights } from '../support/upgrade-rights.ts';
import { assertServiceUpdates, startWorkload, watchManagers } from '../support/upgrade-workload.ts';

test('a swarm of 0.4.0 is upgraded', async (context) => {
  await using cluster = await Cluster.start('upgrade-fifth', 2, { skein: commandOf('0.4.0'), managers: 2 });
  await startWorkload(cluster);
  const project = new Project(cluster, '0.4.0');
  const assertKeepsFacts = await watchFacts(cluster);
  const assertChanges = await watchManagers(cluster, '0.4.0');
  using rights = await Rights.grant(cluster);

  await context.test('node1 is upgraded', () => assertChanges('node1', 'current'));
  await context.test('commands fail where a manager of 0.4.0 would keep a key or a login', () => rights.whileMixed());
  await context.test('node2 is upgraded', () => assertChanges('node2', 'current'));
  await context.test("a login that 0.4.0 stored beside another registry's image is not sent", () =>
    rights.checkLogin(),
  );
  await context.test('keys of 0.4.0 work, and can be revoked for good', () => rights.afterUpgrade());

  await context.test('the facts keep their entries', assertKeepsFacts);
  await context.test('services still wait for their volumes by default', async () => {
    const { body } = await callApi(cluster.lab.host('node1').paths.socket, 'GET', '/skein/volumes');
    assert.partialDeepStrictEqual(body, { Default: 'wait' });
  });
  await project.deployAgain(context);

  await context.test('node1 goes back as the manual says', async () => {
    prepareDowngrade(cluster, '0.4.0');
    await assertChanges('node1', '0.4.0');
    project.assertHasData();
  });
  await context.test('0.4.0 keeps the grants of the swarm, and admits no key without them', () =>
    rights.afterDowngrade(),
  );
  await context.test('the old service can be updated', () => assertServiceUpdates(cluster));
});
