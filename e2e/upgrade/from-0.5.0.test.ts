/** Two managers of 0.5.0 are upgraded, and one goes back as a worker. Connections stay open, and a project keeps its images and data. */
import { test } from 'node:test';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { Cluster, eventually } from '../support/cluster.ts';
import { changeVersion, commandOf, patienceMs, shell } from '../support/upgrade.ts';
import { Project, watchFacts } from '../support/upgrade-next.ts';
import { assertServes, assertServiceUpdates, startWorkload, watchManagers } from '../support/upgrade-workload.ts';

test('a swarm of 0.5.0 is upgraded', async (context) => {
  await using cluster = await Cluster.start('upgrade-sixth', 2, { skein: commandOf('0.5.0'), managers: 2 });
  await startWorkload(cluster);
  // A service without a label, whose anonymous volume 0.5.0 would empty in an update.
  const flags = '--detach --no-resolve-image --stop-signal KILL --constraint node.hostname==node2 --mount dst=/data';
  shell(cluster, 'node1', `docker service create ${flags} --name lasting ubuntu sleep infinity`);
  const inTask = (line: string) =>
    shell(cluster, 'node2', `docker exec $(docker ps -qf name=^lasting) sh -c '${line}'`);
  await eventually('the task writes', () => inTask('echo rows | tee /data/f') === 'rows', patienceMs);
  const project = new Project(cluster, '0.5.0');
  const assertKeepsFacts = await watchFacts(cluster);
  const assertChanges = await watchManagers(cluster);

  for (const host of ['node1', 'node2'])
    await context.test(`${host} is upgraded`, () => assertChanges(host, 'current'));

  await context.test('the facts keep their entries', assertKeepsFacts);
  await project.deployAgain(context);
  await context.test('a task of 0.5.0 passes its anonymous volume on', async () => {
    shell(cluster, 'node1', 'docker service update --detach --env-add V=2 lasting');
    await eventually('the next task reads', () => inTask('echo $V $(cat /data/f)') === '2 rows', patienceMs);
    shell(cluster, 'node1', 'docker service rm lasting');
    await eventually('it has gone', () => shell(cluster, 'node2', 'docker ps -qf name=^lasting') === '', patienceMs);
  });

  if (isLong) await context.test('the old service can be updated', () => assertServiceUpdates(cluster));
  await context.test('node1 goes back as the manual says', async () => {
    shell(cluster, 'node2', 'docker node demote node1');
    const role = "docker info -f '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}'";
    await eventually('it is a worker', () => shell(cluster, 'node1', role) === 'active false', patienceMs);
    await changeVersion(cluster, 'node1', '0.5.0');
    cluster.must('node1', 'nft delete table inet skein-members');
    await assertServes(cluster, 'node1');
    project.assertHasData();
  });
});
