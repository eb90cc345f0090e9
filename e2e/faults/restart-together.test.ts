/**
 * Daemons of many hosts are killed and return at the same time. Each host finds all others again, in any order of
 * starting.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';

const hosts = 5;
/**
 * Counted from the start of the last daemon. Regular exchanges happen every 30 s, so they are not what reunites the
 * hosts.
 */
const reunionMs = 12_000;

test('daemons that restart together, on all workers, all hosts or every other host, find each other again', async (context) => {
  await using cluster = await Cluster.start('restart-together', hosts, { managers: 1 });
  const names = cluster.lab.hosts().map(({ name }) => name);
  cluster.must('node1', 'docker network create -d overlay red');
  cluster.must('node1', 'docker service create --quiet --name red --network red --mode global ubuntu sleep infinity');
  const tasks = names.map((host) => ({
    host,
    container: cluster.must(host, 'docker ps -q --filter label=com.docker.swarm.service.name=red').trim(),
  }));
  await everyoneKnowsAll(cluster, tasks);

  const together = { workers: names.slice(1), 'all hosts': names, 'every other host': names.filter((_, at) => at % 2) };
  for (const [who, victims] of Object.entries(together)) {
    await context.test(who, async () => {
      await Promise.all(victims.map((host) => cluster.lab.stopDaemon(host, 'SIGKILL')));
      await Promise.all(victims.map((host) => cluster.lab.startDaemon(host)));
      await everyoneKnowsAll(cluster, tasks);
    });
  }
});

/** Waits until each task's DNS returns the addresses of all tasks, and all of them answer. */
async function everyoneKnowsAll(
  cluster: Cluster,
  tasks: readonly { host: string; container: string }[],
): Promise<void> {
  const script =
    'nslookup tasks.red | sed -n "s/^Address: //p" | while read -r one; do ping -c 1 -W 1 $one >/dev/null && echo $one; done';
  await eventually(
    'every task knows and reaches all',
    () => {
      const seen = tasks.map(({ host, container }) => {
        const { stdout } = cluster.run(host, ['docker', 'exec', container, 'sh', '-c', script]);
        return `${host}: ${stdout.split('\n').filter(Boolean).length}`;
      });
      assert.deepEqual(
        seen,
        tasks.map(({ host }) => `${host}: ${tasks.length}`),
      );
      return true;
    },
    reunionMs,
  );
}
