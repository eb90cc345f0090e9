/**
 * `skein migrate` exits with 0 only if everything has arrived and runs: with objects that an engine refuses, power cuts, and
 * the journal of a release. The long form has both image stores, and also cuts the power before the steps that the seed chooses.
 */

import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { isLong, testSeed } from '../../packages/skein/src/base/testing.ts';
import { eventually } from '../support/cluster.ts';
import { dockerdSocket, type ImageStore } from '../support/dockerd.ts';
import { chooseSteps, MigratingSwarm, migrateTimeoutMs } from '../support/migration.ts';
import { cutPower } from '../support/power-cut.ts';
import { releaseBinary } from '../support/releases.ts';

const host = 'node1';
const idle = '--stop-signal SIGKILL ubuntu sleep infinity';
/** It needs longer than dockerd's 10 s, and logs more than a pipe holds. */
const slowStop = `trap 'trap "" TERM; if [ -e /data/slow ]; then rm /data/slow; sleep 12; seq 100000; echo flushed >>/data/log; fi; exit' TERM
while :; do sleep 0.2; done`;

/** Gives both files of a journal the members that 0.2.0 wrote. @param refused the ID of a container that never arrived. */
function rewriteAsRelease(journal: string, list: string, refused: string): void {
  const known = 'format phase begun done dockerd skeind settings nodeAddress bridges containers tasks'.split(' ');
  const record = JSON.parse(readFileSync(journal, 'utf8'));
  for (const engine of [record.dockerd, record.skeind]) delete engine.pidFile;
  writeFileSync(journal, JSON.stringify(Object.fromEntries(known.map((name) => [name, record[name]]))));
  const { there, back, reached } = JSON.parse(readFileSync(list, 'utf8'));
  for (const direction of [there, back]) delete direction.refusals;
  delete there.inventory.volumePlugins;
  delete there.fingerprints[refused];
  there.containers[refused] = '';
  writeFileSync(list, JSON.stringify({ there, back, reached }));
}

async function migrateWithGaps(context: TestContext, store: ImageStore, steps: readonly number[]): Promise<void> {
  if (isLong) context.diagnostic(`seed ${testSeed()} cuts the power before the steps ${steps.join(', ')}`);
  await using swarm = await MigratingSwarm.start('migrate-gaps', 1, 1, '28', [store]);
  const { cluster } = swarm;
  const docker = (command: string, ...more: string[]): string => swarm.docker(host, [...command.split(' '), ...more]);
  const { data } = cluster.lab.host(host).paths;
  const journal = join(swarm.directory(host), 'journal.json');
  const [disk, other] = [join(cluster.lab.paths.data, 'disk'), join(cluster.lab.paths.data, 'other')];
  const containers = (): string =>
    docker('ps --all --filter label=own --format {{.Names}}:{{.State}}').split('\n').sort().join(' ');
  const inStore = (script: string): string => docker(`exec ${docker('ps --quiet --filter name=^store')} sh -c`, script);
  const assertWhole = (engine: 'dockerd' | 'skeind'): void => {
    assert.equal(docker('info --format {{.DockerRootDir}}'), engine === 'dockerd' ? join(data, 'docker') : data);
    assert.match(containers(), /^backup:(created|exited) ledger:running$/);
    assert.equal(docker('exec ledger cat /file /files/file'), 'layer\nvolume');
    assert.equal(inStore('cat /data/log'), 'flushed');
  };

  await cluster.importUbuntu([host], () => ['docker', '-H', dockerdSocket]);
  for (const directory of [disk, other]) mkdirSync(directory);
  const create = 'service create --detach --no-resolve-image --endpoint-mode dnsrr';
  docker(`${create} --name store --stop-grace-period 90s --mount source=data,target=/data ubuntu sh -c`, slowStop);
  // Its first task leaves a container that has never run.
  docker(`${create} --name failed --restart-condition none --stop-signal SIGKILL ubuntu no-such-program`);
  docker('network create --subnet 192.168.77.0/24 local');
  docker('volume create --label kind=files files');
  docker(
    `run --detach --label own --name ledger --network local -v files:/files --mount type=bind,src=${other},dst=/other ${idle}`,
  );
  docker('exec ledger sh -c', 'echo layer >/file; echo volume >/files/file');
  docker(`run --label own --name backup --mount type=bind,src=${disk},dst=/disk ubuntu touch /done`);
  await swarm.untilRunning('store', 1);
  await eventually(
    'the task has failed',
    () => /^Failed/.test(docker('service ps --format {{.CurrentState}} failed')) || undefined,
  );
  docker('service update --detach failed --args', 'sleep infinity');
  await swarm.untilRunning('failed', 1);
  await eventually(
    'its update ends',
    () => docker('service inspect --format {{.UpdateStatus.State}} failed') === 'completed' || undefined,
  );

  await context.test('the dry run names each object that Skein would refuse', () => {
    // dockerd accepts a subnet inside the host's own.
    docker('network create --subnet 172.31.1.240/28 inner');
    docker(`${create} --name windows --replicas 0 --credential-spec file://spec.json ubuntu`);
    swarm.docker(host, 'config create --template-driver golang broken -', '{{ end }}');
    rmSync(disk, { recursive: true });
    const obstacles = swarm.refusal(host, ['--dry-run']).split('Obstacles:\n')[1] ?? '';
    assert.deepEqual(
      [...obstacles.matchAll(/^ {2}(\w+ \w+):/gm)].map(([, subject]) => subject).sort(),
      ['config broken', 'container backup', 'network inner', 'service windows'],
      obstacles,
    );
    for (const object of ['network rm inner', 'service rm windows', 'config rm broken']) docker(object);
    mkdirSync(disk);
  });

  await context.test('a task gets its grace period, and a power cut loses nothing', async () => {
    inStore('touch /data/slow');
    await swarm.killAt(host, 4, { delayMs: 0 });
    await cutPower(cluster, host);
    // The disks do not come back.
    for (const directory of [disk, other]) rmSync(directory, { recursive: true });
    const output = swarm.refusal(host);
    assert.match(
      output,
      /^Missing:\n {2}container ledger is not in skeind: .*bind source.*\n {2}container backup is not in skeind: .*\nskein: /m,
    );
    assert.equal(inStore('cat /data/log'), 'flushed');
  });

  await context.test('--finish keeps what never arrived, and the same command completes the move', () => {
    assert.match(swarm.refusal(host, ['--finish']), /add: --abandon container\/ledger --abandon container\/backup/);
    assert.match(swarm.refusal(host, ['--finish', '--abandon', 'ledger']), /add: --abandon container\/backup/);
    assert.match(swarm.refusal(host, ['--finish', '--abandon', 'legder']), /legder does not name one object/);
    for (const directory of [disk, other]) mkdirSync(directory);
    assert.match(swarm.migrate(host), /This host runs Skein\./);
    assertWhole('skeind');
  });

  await context.test('the way back asks dockerd first, and keeps its journal until everything runs', async () => {
    rmSync(disk, { recursive: true });
    assert.match(
      swarm.refusal(host, ['--undo']),
      /Obstacles:\n {2}container backup: dockerd refuses it: .*bind source.*\nskein: /,
    );
    mkdirSync(disk);
    await swarm.killAt(host, 4, { flags: ['--undo'], delayMs: 0 });
    await cutPower(cluster, host);
    rmSync(other, { recursive: true });
    const output = swarm.refusal(host, ['--undo']);
    assert.match(output, /^Missing:\n {2}container ledger .*bind source.*\nskein: /m);
    assert.doesNotMatch(output, /earlier volume/);
    mkdirSync(other);
    swarm.migrate(host, ['--undo']);
    assert.ok(!existsSync(journal));
    assertWhole('dockerd');
    await cluster.lab.startDaemon(host);
  });

  // It does not restart after a power cut, which the doctor would report, and the release would wait for its task.
  docker('service rm failed');
  // Otherwise, a power cut before the command has stopped it ends it for good, as on any host.
  if (isLong) docker('update --restart always ledger');

  for (const step of steps) {
    await context.test(`a power cut before step ${step} of either direction loses nothing`, async () => {
      for (const flags of [[], ['--undo']]) {
        await swarm.killAt(host, flags.length > 0 ? Math.min(step, 6) : step, { flags, delayMs: 0 });
        await cutPower(cluster, host);
        swarm.migrate(host, flags);
        assertWhole(flags.length > 0 ? 'dockerd' : 'skeind');
      }
      await cluster.lab.startDaemon(host);
    });
  }

  for (const flags of isLong ? [['--undo'], []] : []) {
    await context.test(`"migrate ${flags}" takes over from an interrupted release`, async () => {
      await swarm.killAt(host, 6, { program: releaseBinary('0.2.0') });
      swarm.migrate(host, flags);
      assertWhole(flags.length > 0 ? 'dockerd' : 'skeind');
      if (flags.length === 0) swarm.migrate(host, ['--undo']);
      await cluster.lab.startDaemon(host);
    });
  }

  await context.test('--finish keeps what a release has left behind, but not what the user has removed', () => {
    const id = docker('inspect --format {{.Id}} backup');
    const record = join(data, 'docker/containers', id);
    const list = join(swarm.directory(host), 'objects/objects.json');
    // 0.2.0 only warned of a container that Skein refused. The gate imitates that, which saves it the release's build.
    if (isLong) {
      rmSync(disk, { recursive: true });
      cluster.must(host, swarm.migrateCommand(host, [], releaseBinary('0.2.0')), { timeoutMs: migrateTimeoutMs });
    } else {
      swarm.migrate(host);
      docker('rm backup');
      rmSync(disk, { recursive: true });
      rewriteAsRelease(journal, list, id);
    }
    for (const object of ['rm --force ledger', 'network rm local', 'volume rm files']) docker(object);
    assert.match(swarm.refusal(host, ['--finish']), /^Missing:\n {2}container backup is not in skeind\nskein: /);
    renameSync(list, `${list}.away`);
    for (const flag of ['--finish', '--undo'])
      assert.match(swarm.refusal(host, [flag]), /list of dockerd's objects is missing/);
    renameSync(`${list}.away`, list);
    assert.match(readFileSync(join(record, 'config.v2.json'), 'utf8'), /backup/);
    swarm.migrate(host, ['--finish', '--abandon', 'container/backup']);
    assert.ok(!existsSync(record) && !existsSync(journal));
  });
}

const stores: ImageStore[] = isLong ? ['classic', 'containerd'] : ['classic'];
for (const [turn, store] of stores.entries())
  test(`skein migrate names what is missing, and completes the work when it is repeated: ${store} store`, (context) =>
    migrateWithGaps(context, store, isLong ? chooseSteps([2, 3, 4, 5, 6, 7, 8], turn) : []));
