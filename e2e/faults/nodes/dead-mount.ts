/** A network mount hangs on node2. Only what needs that mount waits. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { mountServer } from '../../../packages/skein/src/runtime/container/testing/server-mount.ts';
import type { Cluster } from '../../support/cluster.ts';
import { until } from '../../support/patience.ts';

const point = '/run/nas';
const volume = (name: string): string =>
  `source=${name},volume-opt=type=none,volume-opt=o=bind,volume-opt=device=${point}/data`;
const theMount = `the mount ${point} \\(fuse`;
/** Twenty tasks. The volume `mounted` is in use when the server stops. */
const waiting = {
  binds: { replicas: 14, mount: `type=bind,source=${point}/data`, says: theMount },
  mounted: { replicas: 3, mount: volume('mounted'), says: 'the mount .*/volumes/mounted/_data \\(fuse' },
  unmounted: { replicas: 3, mount: volume('unmounted'), says: `the mount of local volume unmounted .*${point}/data` },
};
/** More than libuv has threads. */
const requests = 5;

/** node2 runs a task of the service `red`. */
export async function deadMount(cluster: Cluster): Promise<void> {
  using files = mkdtempDisposableSync(join(tmpdir(), 'skein-nas-'));
  mkdirSync(join(files.path, 'data'));
  writeFileSync(join(files.path, 'data/file'), 'on the server');
  const { file, arguments: words } = cluster.lab.host('node2').enter([]);
  await using nas = await mountServer(files.path, point, [file, ...words]);
  const manager = (words: string) => cluster.mustAsync('node1', `docker ${words}`);
  const worker = (words: string) => cluster.mustAsync('node2', `docker ${words}`);
  const create = (name: string, flags: string) =>
    manager(
      `service create -dq --no-resolve-image --stop-signal KILL --constraint node.hostname==node2 --label skein.volumes=share --name ${name} ${flags} ubuntu sleep infinity`,
    );
  const tasks = async (names: string): Promise<string[]> =>
    (await manager(`service ps --no-trunc --format {{.CurrentState}}|{{.Error}} ${names}`)).trim().split('\n');
  const allRun = (names: string, count: number) =>
    until(`${names} runs`, async () => {
      const states = (await tasks(names)).map((task) => task.replace(/ .*\|/, ''));
      assert.deepEqual(states, Array(count).fill('Running'));
      return true;
    });
  const neighbour = (await worker('ps --quiet --filter name=^red')).trim();
  await worker(`run -d --name early -v ${point}:/nas --mount ${volume('mounted')},target=/data ubuntu sleep infinity`);

  nas.hang();
  const commands = ['cp early:/nas/data/file -', `run --rm -v ${point}:/nas ubuntu cat /nas/data/file`];
  const delayed = Promise.all(
    commands.flatMap((words) => Array.from({ length: requests }, () => cluster.runAsync('node2', `docker ${words}`))),
  );
  delayed.catch(() => undefined);
  for (const [name, { replicas, mount }] of Object.entries(waiting))
    await create(name, `--replicas ${replicas} --mount ${mount},target=/data`);
  await create('unwanted', `--mount ${volume('unwanted')},target=/data`);
  for (const [name, { replicas, says }] of Object.entries(waiting))
    await until(`the tasks of ${name} name their mount`, async () => {
      const found = await tasks(name);
      assert.equal(found.length, replicas);
      for (const task of found) assert.match(task, new RegExp(`^Preparing .*"waiting for ${says}.*does not answer"$`));
      return true;
    });

  await manager('service rm unwanted');
  await create('other', '--mount source=near,target=/near --mount type=bind,source=/etc,target=/host,readonly');
  await allRun('other', 1);
  const [usage, doctor] = await Promise.all([
    worker('system df --verbose --format {{range.Volumes}}{{.Name}}={{.Size}},{{end}}'),
    cluster.runAsync('node1', 'skein doctor --only services'),
    worker(`exec ${neighbour} nslookup red`),
    worker('cp early:/etc/passwd -'),
  ]);
  assert.match(usage, /\bmounted=-1B,.*near=0B,/);
  assert.match(
    doctor.stdout,
    new RegExp(`binds lacks replicas[^]*waiting for ${theMount}[^]*on node2, check the server`),
  );
  assert.equal(await manager('node inspect --format {{.Status.State}} node2'), 'ready\n');

  nas.resume();
  // They give up if a busy machine needs a minute for the steps above.
  for (const { exitCode, stdout, stderr } of await delayed)
    if (exitCode === 0) assert.match(stdout, /on the server/);
    else assert.match(stderr, /the mount \S*\/nas .* does not answer/);
  const names = Object.keys(waiting).join(' ');
  await allRun(names, 20);
  assert.equal((await worker('ps --quiet --filter name=^red')).trim(), neighbour);
  await manager(`service rm ${names} other`);
  await worker('rm --force early');
  await until('no volume is in use', async () => worker('volume rm --force mounted unmounted unwanted near'));
}
