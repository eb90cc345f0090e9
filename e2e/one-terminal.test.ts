/** A swarm without a registry, run from one manager: its images reach the nodes, and its commands the tasks. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { eventually } from '../packages/skein/src/common/testing.ts';
import { Cluster } from './support/cluster.ts';

const quick = '--detach --stop-grace-period 0s --restart-delay 1s --update-monitor 1s --rollback-monitor 1s';
const patienceMs = 90_000;

test('a swarm without a registry', async (context) => {
  // node1 leads, node2 is the manager that has the images, and node3 is a worker without any.
  await using cluster = await Cluster.start('terminal', 3, { managers: 2, image: false });
  await cluster.importUbuntu(['node2']);
  const shell = (host: string, script: string) => cluster.run(host, ['sh', '-c', script], { timeoutMs: patienceMs });
  const must = (host: string, script: string) =>
    cluster.must(host, ['sh', '-ec', script], { timeoutMs: patienceMs }).trim();
  const idOf = (image: string) => must('node2', `docker image inspect -f {{.Id}} ${image}`);
  const build = (name: string, version: string): string => {
    must('node2', `docker run --name work ubuntu sh -c "echo ${version} > /version"`);
    return must('node2', `docker commit -c 'CMD ["sleep", "infinity"]' work ${name}; docker rm work >/dev/null`);
  };
  const untilRuns = (host: string, service: string, id: string) =>
    eventually(
      `${service} runs ${id} on ${host}`,
      () => {
        const images = `docker ps -q -f name=${service}. | xargs -r docker inspect -f {{.Image}}`;
        return shell(host, images).stdout.trim() === id;
      },
      patienceMs,
    );
  const untilError = (service: string, expected: RegExp) =>
    eventually(
      `${service} reports ${expected}`,
      () => expected.test(must('node1', `docker service ps --no-trunc --format {{.Error}} ${service}`)),
      patienceMs,
    );
  const received = (host: string): number[] =>
    readFileSync(cluster.lab.host(host).paths.log, 'utf8')
      .split('\n')
      .filter((line) => line.includes('received an image from a manager'))
      .map((line) => (JSON.parse(line) as { bytes: number }).bytes);
  const first = build('app', 'one');

  await context.test('a worker gets an image from a manager that does not lead', async () => {
    const { stderr } = shell('node1', `docker service create ${quick} --name app --constraint node.role==worker app`);
    assert.match(stderr, /^image app:latest was built or loaded on node2: /);
    await untilRuns('node3', 'app', first);
    assert.equal(must('node1', 'docker service ls --format {{.Image}}'), 'app:latest');
    assert.equal(must('node1', 'docker images -q'), '', 'a node without a task gets no image');
  });

  await context.test('a new build rolls out on request, and only its own layer travels', async () => {
    const second = build('app', 'two');
    must('node1', 'docker service update --detach --label-add scaled=yes app');
    must('node2', 'docker service update --detach --image app app');
    await untilRuns('node3', 'app', second);
    const [whole = 0, change = 0] = received('node3');
    assert.ok(change > 0 && change < 20_000 && whole > 500_000, `received ${whole} and ${change} bytes`);
  });

  await context.test(
    'a rollback finds the earlier build after the tag has moved and all nodes were pruned',
    async () => {
      must('node3', 'docker container prune -f');
      for (const host of ['node2', 'node3']) must(host, 'docker image prune -f');
      assert.notEqual(shell('node3', `docker image inspect ${first}`).exitCode, 0);
      must('node1', 'docker service rollback --detach app');
      await untilRuns('node3', 'app', first);
    },
  );

  await context.test("a client that resolves nothing gets the manager's image, not the node's own", async () => {
    must('node3', `docker tag ${first} other`);
    const other = build('other', 'three');
    must('node1', `docker service create ${quick} --no-resolve-image --name other --mode global other`);
    for (const host of ['node1', 'node2', 'node3']) await untilRuns(host, 'other', other);
  });

  await context.test('tasks say when no manager has their image, or when it is for another platform', async () => {
    const options = `${quick} --no-resolve-image --restart-condition none --constraint node.role==worker`;
    must('node2', 'tar -C /etc -c hostname | docker import - lost');
    must('node1', `docker service create ${options} --name lost --replicas 0 lost@${idOf('lost')} true`);
    must('node2', 'docker rmi lost; docker service scale --detach lost=1');
    await untilError('lost', /could not get image lost@sha256:\w+: no manager has sha256:\w+: build or load it/);
    must('node2', 'tar -C /etc -c hostname | docker import --platform linux/s390x - foreign');
    must('node1', `docker service create ${options} --name foreign foreign true`);
    await untilError('foreign', /image foreign:latest was built for linux\/s390x, which this node cannot run/);
    must('node1', 'docker service rm lost foreign');
  });
});
