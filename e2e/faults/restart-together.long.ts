/** Daemons of many hosts are killed and return at the same time. Each host soon finds all others again. */
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { everyoneKnowsAll } from './nodes/reunion.ts';

/** Counted from the start of the last daemon. Regular exchanges happen every 30 s, so they are not what reunites the hosts. */
const reunionMs = 12_000;

test('daemons that restart together find each other again', async (context) => {
  await using cluster = await Cluster.start('restart-together', 5, { managers: 1 });
  const names = cluster.lab.hosts().map(({ name }) => name);
  cluster.must('node1', 'docker network create -d overlay red');
  cluster.must('node1', 'docker service create --detach --name red --network red --mode global ubuntu sleep infinity');
  await everyoneKnowsAll(cluster);

  const together = { workers: names.slice(1), 'all hosts': names, 'every other host': names.filter((_, at) => at % 2) };
  for (const [who, victims] of Object.entries(together)) {
    await context.test(who, async () => {
      await Promise.all(victims.map((host) => cluster.lab.stopDaemon(host, 'SIGKILL')));
      await Promise.all(victims.map((host) => cluster.lab.startDaemon(host)));
      await everyoneKnowsAll(cluster, names, reunionMs);
    });
  }
});
