/** Two managers of 0.2.0 are upgraded, and one goes back. Connections stay open, and so does the API's socket. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';
import { commandOf, shell, type Version } from '../support/upgrade.ts';
import { bindDataRoot, Project, prepareDowngrade, watchFacts } from '../support/upgrade-next.ts';
import { assertServiceUpdates, startWorkload, watchManagers } from '../support/upgrade-workload.ts';

test('a swarm of 0.2.0 is upgraded', async (context) => {
  const options = { skein: commandOf('0.2.0'), managers: 2, profile: 'jumbo' } as const;
  await using cluster = await Cluster.start('upgrade-third', 2, options);
  await startWorkload(cluster);
  // Both have their data on node2, and no constraint. One has no task left that would show its node.
  const withData = ['running', 'resting'];
  for (const name of withData)
    shell(
      cluster,
      'node1',
      `docker service create -d --no-resolve-image --name ${name} --constraint node.hostname==node2 --stop-signal KILL \\
        --mount src=${name},dst=/data ubuntu sh -c 'echo start >>/data/starts; exec sleep infinity'`,
    );
  const untilStarts = (count: number): Promise<unknown> => {
    const files = withData.map((name) => join(cluster.lab.host('node2').paths.data, 'volumes', name, '_data/starts'));
    const have = (): boolean => files.every((file) => readFileSync(file, 'utf8') === 'start\n'.repeat(count));
    return eventually(`both have started ${count} times on their volumes`, have, 60_000);
  };
  await untilStarts(1);
  shell(cluster, 'node1', 'docker service update -d --constraint-rm node.hostname==node2 running');
  shell(cluster, 'node1', 'docker service update -d --constraint-rm node.hostname==node2 --replicas 0 resting');
  await cluster.untilGone('resting');
  const project = new Project(cluster, '0.2.0');
  const base = project.build('--target base');
  const assertKeepsFacts = await watchFacts(cluster);
  const assertChanges = await watchManagers(cluster, '0.2.0');

  /** The keeper of each version hands the socket to the daemon of the other. */
  async function assertKeepsSocket(host: string, version: Version): Promise<void> {
    const socket = (): string => shell(cluster, host, 'stat --format=%i /run/skein.sock');
    const before = socket();
    await assertChanges(host, version);
    assert.equal(socket(), before);
  }

  for (const host of ['node1', 'node2'])
    await context.test(`${host} is upgraded`, () => assertKeepsSocket(host, 'current'));

  await context.test('the facts keep their entries', assertKeepsFacts);

  await context.test('a private bind of the data root still works, with a warning', () => {
    const { exitCode, stderr } = bindDataRoot(cluster);
    assert.match(stderr, /^WARNING: the bind of \S+ with the propagation rprivate /);
    assert.equal(exitCode, 0);
  });

  await context.test('docker build keeps a sound image, and corrects one that lost a file', () => {
    assert.equal(project.build('--target base'), base);
    assert.equal(shell(cluster, 'node1', `docker run --rm ${project.build()} cat /data/seed`), 'seed');
  });

  await project.deployAgain(context);

  await context.test('the flow cache stays off', () =>
    assert.match(cluster.must('node1', 'skein info'), /Flow Cache: off$/m),
  );

  await context.test('a new network has the jumbo frames of 0.1.0 only with the option', () => {
    const mtuWith = (name: string, option: string): string =>
      shell(
        cluster,
        'node2',
        `docker network create -d overlay --attachable ${option} ${name} >/dev/null
        docker run -d --name ${name} --network ${name} --stop-signal KILL ubuntu sleep infinity >/dev/null
        docker exec ${name} cat /sys/class/net/eth0/mtu`,
      );
    assert.equal(mtuWith('plain', ''), '1450');
    assert.equal(mtuWith('jumbo', '--opt com.docker.network.driver.mtu=9001'), '8951');
  });

  await context.test('services return to the volumes that they had before', async () => {
    const crowd =
      '--name crowd --replicas 3 --constraint node.hostname==node2 --stop-signal KILL ubuntu sleep infinity';
    shell(cluster, 'node1', `docker service create -d --no-resolve-image ${crowd}`);
    shell(cluster, 'node1', 'docker service update -d --force running; docker service scale -d resting=1');
    await untilStarts(2);
    shell(cluster, 'node1', 'docker service rm crowd running resting');
    await Promise.all(['crowd', ...withData].map((name) => cluster.untilGone(name)));
  });

  await context.test('node1 goes back as the manual says', async () => {
    prepareDowngrade(cluster, '0.2.0');
    await assertKeepsSocket('node1', '0.2.0');
    project.assertHasData();
  });

  await context.test('node2 goes back with containers of the new version', () => assertKeepsSocket('node2', '0.2.0'));
  await context.test('the old service can be updated', () => assertServiceUpdates(cluster));
});
