/**
 * The way from a release before the last one: all its daemons stop, and this version starts on every host. Containers keep
 * running, and their connections stay open.
 */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, renameSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { Cluster, eventually } from '../support/cluster.ts';
import type { Release } from '../support/releases.ts';
import { changeVersion, commandOf, patienceMs, shell } from '../support/upgrade.ts';
import { Project } from '../support/upgrade-next.ts';
import {
  assertKeepsData,
  assertServes,
  assertServiceUpdates,
  openConnections,
  runningState,
  startWorkload,
} from '../support/upgrade-workload.ts';

const hosts = ['node1', 'node2', 'node3'];

const nodesOf = (cluster: Cluster): string =>
  shell(cluster, 'node1', "docker node ls --format '{{.Status}}{{.ManagerStatus}}' | sort | xargs");
const untilNodes = (cluster: Cluster, wanted: string): Promise<true> =>
  eventually(`the nodes are ${wanted}`, () => nodesOf(cluster) === wanted, patienceMs);

/** Two managers and a worker. The preview could have only one manager. */
async function startSwarm(release: Release): Promise<Cluster> {
  await using starting = new AsyncDisposableStack();
  const options = { skein: commandOf(release), managers: 1 };
  const cluster = starting.use(await Cluster.start('upgrade-running', hosts.length, options));
  await startWorkload(cluster);
  if (release !== 'preview') {
    // Only now: on a busy machine, several managers of 0.1.0 lose their leader while containers start.
    cluster.must('node1', 'docker node promote node2');
    await untilNodes(cluster, 'Ready ReadyLeader ReadyReachable');
  }
  starting.move();
  return cluster;
}

interface Steps {
  /** The hosts whose containers keep their processes, links and addresses. */
  readonly undisturbed?: readonly string[];
  readonly whileStopped?: () => Promise<void>;
}

async function upgrade(context: TestContext, cluster: Cluster, steps: Steps = {}): Promise<void> {
  const { undisturbed = hosts, whileStopped } = steps;
  const nodes = nodesOf(cluster);
  const assertConnected = await openConnections(cluster);
  const states = () => undisturbed.map((host) => runningState(cluster, host));
  const before = states();
  for (const host of hosts.toReversed()) await cluster.lab.stopDaemon(host, 'SIGTERM');
  await whileStopped?.();
  await Promise.all(hosts.map((host) => changeVersion(cluster, host, 'current')));
  await untilNodes(cluster, nodes);

  await context.test('containers keep running, with their connections and their data', async () => {
    for (const host of hosts) await assertServes(cluster, host);
    await assertConnected();
    assert.deepEqual(states(), before);
    for (const host of hosts) assertKeepsData(cluster, host);
  });
  await context.test('the old service can be updated', () => assertServiceUpdates(cluster));
}

test('a swarm of the preview', async (context) => {
  await using cluster = await startSwarm('preview');
  const dataOf = (host: string): string => cluster.lab.host(host).paths.data;
  const idOf = (host: string, name: string): string => shell(cluster, host, `docker ps -q --no-trunc -f name=^${name}`);
  shell(
    cluster,
    'node1',
    `for mode in bridge none container:bridged; do
      docker run -d --name "on-\${mode%:*}" --network $mode ubuntu sleep infinity
    done
    docker network connect net on-bridge`,
  );
  const attached = idOf('node2', 'attached');

  // It opens the data without converting it, and cuts off the containers. This version has to connect them again.
  await changeVersion(cluster, 'node3', '0.1.0');
  assert.doesNotMatch(shell(cluster, 'node3', 'docker network ls'), /user/);
  const sandbox = join(dataOf('node3'), `sandbox/${idOf('node3', 'echo')}.json`);
  await eventually('0.1.0 connects an empty namespace for the task', () => existsSync(sandbox), patienceMs);

  async function whileStopped(): Promise<void> {
    await context.test('a conversion waits for a missing record', async () => {
      const record = join(dataOf('node2'), `network/sandboxes/${attached}.json`);
      renameSync(record, `${record}.away`);
      await assert.rejects(changeVersion(cluster, 'node2', 'current'), new RegExp(`${record} is missing`));
      renameSync(`${record}.away`, record);
    });
    await context.test(
      'after an interrupted conversion, the preview refuses to start, and changes nothing',
      async () => {
        const obstacle = join(dataOf('node2'), `sandbox/${attached}.json.new`);
        mkdirSync(obstacle, { recursive: true });
        await assert.rejects(changeVersion(cluster, 'node2', 'current'), /EISDIR/);
        rmdirSync(obstacle);
        const state = `nft --stateless list ruleset; ip -br link; ls /run/skein/netns
        find ${dataOf('node2')} -name containerd -prune -o -type f -exec sha256sum {} + | sort`;
        const before = shell(cluster, 'node2', state);
        await assert.rejects(changeVersion(cluster, 'node2', 'preview'), /Install the newer version again/);
        assert.equal(shell(cluster, 'node2', state), before);
      },
    );
  }
  await upgrade(context, cluster, { undisturbed: ['node1', 'node2'], whileStopped });
  await context.test('a new container joins the namespace of an old one', () =>
    assert.match(shell(cluster, 'node1', 'docker run --rm --network container:on-container ubuntu ip link'), /eth0/),
  );
});

test('a swarm of 0.1.0', async (context) => {
  await using cluster = await startSwarm('0.1.0');
  await upgrade(context, cluster);
  await context.test('the doctor names the unconfined containers, and a restart confines them', () => {
    const masks = (): string => shell(cluster, 'node1', 'docker exec bridged cat /proc/mounts');
    assert.doesNotMatch(masks(), / \/proc\/sys /);
    assert.match(cluster.run('node1', 'skein doctor').stdout, /container bridged is not confined/);
    for (const host of hosts) shell(cluster, host, 'docker restart bridged attached');
    assert.match(masks(), / \/proc\/sys proc ro/);
  });
});

test('a swarm of 0.2.0', async (context) => {
  await using cluster = await startSwarm('0.2.0');
  // Both have their data on node2, and no constraint. One has no task left that would show its node.
  const withData = ['running', 'resting'];
  const create = 'docker service create -d --no-resolve-image --constraint node.hostname==node2 --stop-signal KILL';
  for (const name of withData)
    shell(
      cluster,
      'node1',
      `${create} --name ${name} --mount src=${name},dst=/data ubuntu sh -c 'echo start >>/data/starts; exec sleep infinity'`,
    );
  const untilStarts = (count: number): Promise<unknown> => {
    const files = withData.map((name) => join(cluster.lab.host('node2').paths.data, 'volumes', name, '_data/starts'));
    const have = (): boolean => files.every((file) => readFileSync(file, 'utf8') === 'start\n'.repeat(count));
    return eventually(`both have started ${count} times on their volumes`, have, patienceMs);
  };
  await untilStarts(1);
  shell(cluster, 'node1', 'docker service update -d --constraint-rm node.hostname==node2 running');
  shell(cluster, 'node1', 'docker service update -d --constraint-rm node.hostname==node2 --replicas 0 resting');
  await cluster.untilGone('resting');
  const project = new Project(cluster, '0.2.0');

  await upgrade(context, cluster);
  await project.deployChanged(context);
  await context.test('services return to the volumes that they had before', async () => {
    shell(cluster, 'node1', `${create} --name crowd --replicas 3 ubuntu sleep infinity`);
    shell(cluster, 'node1', 'docker service update -d --force running; docker service scale -d resting=1');
    await untilStarts(2);
  });
});

for (const release of ['0.3.0', '0.4.0'] as const)
  test(`a swarm of ${release}`, async (context) => {
    await using cluster = await startSwarm(release);
    // As on a host that came from 0.2.0: the services keep their anonymous volumes, but their tasks began before that.
    const project = release === '0.3.0' ? new Project(cluster, '0.2.0', release) : new Project(cluster, release);
    await upgrade(context, cluster);
    await project.deployAgain(context);
  });
