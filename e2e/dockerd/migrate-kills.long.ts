/**
 * Kills `skein migrate` in the steps that the seed chooses, on a worker and on a locked manager with a random workload. The next
 * run continues or undoes.
 */

import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { eventually } from '../support/cluster.ts';
import { type DockerdVersion, dockerdSocket, type ImageStore } from '../support/dockerd.ts';
import { chooseSteps, MigratingSwarm } from '../support/migration.ts';
import { deployRandomWorkload } from './migrate/random-workload.ts';

const stepsThere = 8;
const allSteps = [1, 2, 3, 4, 5, 6, 7, 8];
/** A manager gives a node up after three heartbeats of at most 5.5 s. */
const silenceMs = 18_000;
const secret = 'correct horse battery staple';
const portOf = (host: string): number => 8000 + Number(host.replace('node', ''));

/** Repeats the command after each kill, until it ends by itself. */
async function killInSteps(
  swarm: MigratingSwarm,
  host: string,
  steps: readonly number[],
  flags: readonly string[],
  input = '',
): Promise<void> {
  const hasEnded = (): boolean => flags.includes('--undo') && !existsSync(join(swarm.directory(host), 'journal.json'));
  const after = (reached: number): number => steps.find((step) => step > reached) ?? stepsThere + 1;
  for (let step: number | undefined = 0; step !== undefined && !hasEnded();)
    step = await swarm.killAt(host, after(step), { flags, input });
}

async function deploy(swarm: MigratingSwarm): Promise<void> {
  await swarm.cluster.importUbuntu(swarm.hosts, () => ['docker', '-H', dockerdSocket]);
  swarm.docker('node1', 'swarm update --autolock');
  swarm.docker('node1', 'network create --driver overlay net');
  swarm.docker('node1', 'secret create password -', secret);
  // Nothing ties a service to its node, and an empty volume would show.
  for (const [host, other] of [swarm.hosts, swarm.hosts.toReversed()]) {
    swarm.docker('node1', `node update --availability pause ${other}`);
    const options = `--network net --secret password --mount source=data-${host},target=/data --stop-signal SIGKILL`;
    swarm.docker(
      'node1',
      `service create --detach --no-resolve-image --name on-${host} ${options} --publish ${portOf(`${host}`)}:80 ubuntu httpd -f -h /data`,
    );
    await swarm.untilRunning(`on-${host}`, 1);
    swarm.docker('node1', `node update --availability active ${other}`);
    inTask(swarm, `${host}`, `echo ${host} >/data/file`);
  }
  swarm.docker('node2', 'network create --subnet 192.168.77.0/24 local');
  const alone = '--name alone --restart always --network local -p 8080:80 -v files:/files --stop-signal SIGKILL';
  swarm.docker('node2', `run --detach ${alone} ubuntu sleep infinity`);
  swarm.docker('node2', ['exec', 'alone', 'sh', '-c', 'echo volume >/files/file; echo layer >/file']);
}

function inTask(swarm: MigratingSwarm, host: string, script: string): string {
  return swarm.docker(host, ['exec', swarm.docker(host, `ps --quiet --filter name=on-${host}`), 'sh', '-c', script]);
}

const filesBelow = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));

/** @param store of the manager. The worker has the classic one. */
async function migrateWithKills(
  context: TestContext,
  version: DockerdVersion,
  store: ImageStore,
  steps: readonly number[],
  undoneSteps: readonly number[],
): Promise<void> {
  context.diagnostic(`seed ${testSeed()} continues after the steps ${steps}, and undoes after ${undoneSteps}`);
  await using swarm = await MigratingSwarm.start('migrate-kills', 2, 1, version, [store, 'classic']);
  const { cluster } = swarm;
  await deploy(swarm);
  const key = swarm.docker('node1', 'swarm unlock-key --quiet');
  const dataOf = (host: string): string => cluster.lab.host(host).paths.data;
  const tasks = (): string =>
    swarm.docker('node1', 'service ps --no-trunc --format {{.ID}}:{{.Node}} on-node1 on-node2');
  const errors = (): string =>
    swarm.docker('node1', 'service ps --no-trunc --format {{.ID}}:{{.Error}} on-node1 on-node2');
  const original = tasks();
  const assertWhole = async (host: string, engine: 'dockerd' | 'skeind'): Promise<void> => {
    const root = swarm.docker(host, 'info --format {{.DockerRootDir}}');
    assert.equal(root, engine === 'dockerd' ? join(dataOf(host), 'docker') : dataOf(host));
    assert.equal(inTask(swarm, host, 'cat /data/file /run/secrets/password'), `${host}\n${secret}`);
    await eventually(
      'the tasks reach each other',
      () => inTask(swarm, 'node1', 'ping -c 1 -W 2 tasks.on-node2'),
      90_000,
    );
    assert.equal(tasks(), original, `a task was replaced:\n${errors()}`);
    // dockerd's routing mesh needs IPVS, which not every kernel has.
    if (engine === 'skeind') {
      const fetch = `timeout 5 busybox wget -q -O - http://${host}:${portOf(host)}/file`;
      assert.equal(
        await eventually('the published port answers', () => cluster.must('outside', fetch), 90_000),
        `${host}\n`,
      );
    }
    assert.equal(swarm.docker('node2', 'exec alone cat /files/file /file'), 'volume\nlayer');
    assert.equal(swarm.docker('node2', 'inspect --format {{.HostConfig.RestartPolicy.Name}} alone'), 'always');
    assert.equal(swarm.docker('node2', 'ps --all --filter name=alone --format {{.Names}}'), 'alone');
  };
  /** The way back stops skeind. The lab starts it with the flags that a package's unit would have. */
  const startSkeind = async (host: string): Promise<void> => {
    if (!existsSync(join(dataOf(host), 'skeind.pid'))) await cluster.lab.startDaemon(host);
  };

  await context.test('a missing or wrong unlock key changes nothing', async () => {
    const refusal = (input: string): string => cluster.run('node1', swarm.migrateCommand('node1'), { input }).stderr;
    assert.match(refusal(''), /this manager is locked/);
    assert.match(refusal(`SWMKEY-1-${'A'.repeat(43)}\n`), /the unlock key is wrong/);
    assert.ok(!existsSync(swarm.directory('node1')));
  });
  await context.test("the dry run names a container that reads dockerd's files", () => {
    const logs = join(dataOf('node2'), 'docker/containers');
    swarm.docker('node2', `run --detach --name shipper --volume ${logs}:/logs:ro ubuntu sleep infinity`);
    assert.match(swarm.migrate('node2', ['--dry-run']), /shipper binds \S+\/docker\/containers, which stays dockerd's/);
    swarm.docker('node2', 'rm --force shipper');
  });
  await context.test('too little disk changes nothing', () => {
    swarm.docker('node2', 'run --name large ubuntu truncate -s 8000G /sparse');
    // The dry run comes first: without the check, the real one would fill the disk.
    for (const flags of [['--dry-run'], []]) {
      const { exitCode, stdout } = cluster.run('node2', swarm.migrateCommand('node2', flags));
      assert.match(stdout, /needs [\d.]+ ?TB, and has .*: remove images/);
      assert.equal(exitCode, 1);
    }
    assert.ok(!existsSync(join(swarm.directory('node2'), 'journal.json')));
    swarm.docker('node2', 'rm large');
  });
  for (const step of undoneSteps) {
    await context.test(`a worker returns after a kill in step ${step} of ${stepsThere}`, async () => {
      await swarm.killAt('node2', step);
      if (step >= 4)
        assert.match(readFileSync(join(swarm.directory('node2'), 'heartbeats.log'), 'utf8'), /takes the heartbeats/);
      if (step === 4) {
        await sleep(silenceMs);
        assert.equal(swarm.docker('node1', 'node inspect --format {{.Status.State}} node2'), 'ready');
        // From here on, a slow engine on a busy machine must not lose its tasks.
        swarm.docker('node1', 'swarm update --dispatcher-heartbeat 20s');
      }
      swarm.migrate('node2', ['--undo']);
      await assertWhole('node2', 'dockerd');
      await startSkeind('node2');
    });
  }
  await context.test('a worker arrives', async () => {
    await killInSteps(swarm, 'node2', steps, []);
    await assertWhole('node2', 'skeind');
    assert.doesNotMatch(cluster.must('node2', 'iptables-save'), /docker0|br-|:DOCKER /);
    assert.match(cluster.must('node2', 'ip address show skein0'), / 172\.17\.0\.1\/16 /);
  });
  const random = version === '28' ? await deployRandomWorkload(swarm) : undefined;
  const moveManager = (flags: readonly string[]): Promise<void> => {
    const move = (): Promise<void> => killInSteps(swarm, 'node1', steps, flags, key);
    return random ? random.assertSurvives(move) : move();
  };
  await context.test(
    'a locked manager arrives unchanged, and no file has its secret or key in plain text',
    async () => {
      await moveManager([]);
      await assertWhole('node1', 'skeind');
      assert.equal(swarm.docker('node1', 'swarm unlock-key --quiet'), key);
      for (const path of [swarm.directory('node1'), join(dataOf('node1'), 'swarm')].flatMap(filesBelow))
        for (const text of [secret, key]) assert.ok(!readFileSync(path).includes(text), path);
    },
  );
  await context.test('the manager returns unchanged, with a secret and a service that Skein has created', async () => {
    const id = swarm.docker('node1', 'secret create later -', 'later');
    await random?.addOnSkein();
    await moveManager(['--undo']);
    await assertWhole('node1', 'dockerd');
    assert.equal(swarm.docker('node1', 'secret inspect --format {{.ID}} later'), id);
  });
  await context.test("--finish deletes dockerd's files, and keeps the volumes", async () => {
    const needless = swarm.migrateCommand('node2', ['--finish', '--drop-setting', 'icc']);
    assert.match(cluster.run('node2', needless).stderr, /--drop-setting applies only/);
    swarm.migrate('node2', ['--finish']);
    assert.deepEqual(readdirSync(join(dataOf('node2'), 'docker')), ['volumes']);
    assert.equal(readFileSync(join(dataOf('node2'), 'docker/volumes/files/_data/file'), 'utf8'), 'volume\n');
    await assertWhole('node2', 'skeind');
    assert.match(cluster.run('node2', swarm.migrateCommand('node2', ['--undo'])).stderr, /no migration to undo/);
  });
}

const engines = [
  ['28', 'containerd'],
  ['28', 'classic'],
  ['26.1', 'classic'],
  ['20.10', 'classic'],
] as const;
for (const [index, [version, store]] of engines.entries()) {
  // An undo is slow, so the dockerds share one choice of steps. Step 4 also tries the stand-in's heartbeats, so each gets it.
  const share = chooseSteps(allSteps, 0).filter((step) => (step + testSeed()) % engines.length === index);
  const undoneSteps = allSteps.filter((step) => step === 4 || share.includes(step));
  test(`skein migrate continues or undoes after kill -9: dockerd ${version}, ${store} store`, (context) =>
    migrateWithKills(context, version, store, chooseSteps(allSteps, index), undoneSteps));
}
