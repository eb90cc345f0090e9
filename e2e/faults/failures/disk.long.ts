/** Disk space: the doctor's findings, marks in logs, the automatic clean-up, and `system df` and `prune` for all nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../support/patience.ts';
import { examine } from '../doctor/examine.ts';
import { df, diskAlmostFull, fill, logFillsDisk, shell } from './disk.ts';
import { dataRoot, startWithOwnDisks } from './own-disk.ts';
import { play } from './play.ts';

const megabyte = 1024 ** 2;
const events = `docker events --since 1 --until 0s --filter event=prune --format '{{json .Actor.Attributes}}'`;

test('a node looks after its disk', { timeout: 1_200_000 }, async (t) => {
  await using cluster = await startWithOwnDisks('disk-space', 2, 1);
  const manager = (script: string): Promise<string> => shell(cluster, 'node1', script);
  const worker = (script: string): Promise<string> => shell(cluster, 'node2', script);
  const root = dataRoot(cluster, 'node2');
  const configure = async (host: string, settings: object): Promise<void> => {
    const pid = cluster.lab.hosts().find(({ name }) => name === host)?.daemon;
    await shell(cluster, host, `echo '${JSON.stringify(settings)}' >/run/daemon.json; kill -HUP ${pid}`);
  };
  const logOptions = (): Promise<string> =>
    worker(
      `id=$(docker create ubuntu true); docker inspect -f '{{json .HostConfig.LogConfig.Config}}' $id; docker rm $id`,
    );
  await worker(`mount -o remount,size=256m ${root}`);

  await play(t, cluster, logFillsDisk);
  await cluster.untilGone('chatty');
  await play(t, cluster, diskAlmostFull);

  await t.test('lines that the keeper and the daemon lose are counted in one mark', async () => {
    await using cleanup = new AsyncDisposableStack();
    const script = 'i=0; while sleep 0.02; do i=$((i+1)); echo $i $(printf %0500d 0); echo $i >/dev/shm/n; done';
    await worker(`docker run -d --init --name counter ubuntu sh -c '${script}'`);
    cleanup.defer(async () => void (await worker('docker rm -f counter')));
    const pid = (await worker('docker inspect -f {{.State.Pid}} counter')).trim();
    const printed = async (): Promise<number> => Number(await worker(`cat /proc/${pid}/root/dev/shm/n`));
    const printsMore = async (): Promise<unknown> => {
      const before = await until('it prints', printed);
      return await until('it prints more', async () => (await printed()) > before + 50);
    };
    await printsMore();
    const file = await fill(cluster, cleanup, 65_536);
    await worker(`cat /dev/zero >>${file} || true`);
    await printsMore();
    await cluster.lab.stopDaemon('node2', 'SIGTERM');
    await worker(`cat /dev/zero >>${file} || true`);
    await printsMore();
    await worker(`rm ${file}`);
    await cluster.lab.startDaemon('node2');
    await printsMore();
    const lines = (await worker('docker logs counter')).trim().split('\n');
    assert.ok(lines.some((line) => line.startsWith('skein:')));
    let next = 1;
    for (const line of lines) {
      const lost = /^skein: (\d+) log line/.exec(line)?.[1];
      if (lost === undefined) assert.equal(Number.parseInt(line, 10), next);
      next += Number(lost ?? 1);
    }
  });

  await t.test('a daemon that restarts on a full disk publishes its running tasks', async () => {
    await using cleanup = new AsyncDisposableStack();
    const script = 'while sleep 0.5; do nslookup tasks.kept 2>&1 | grep -c "^Address: "; done';
    await manager(`docker network create -d overlay kept; docker service create --detach --init --name kept \\
      --network kept --publish 8080:80 --mode global ubuntu sh -c '${script}'`);
    cleanup.defer(async () => void (await manager('docker service rm kept')));
    const finds = (count: number) => async (): Promise<boolean> =>
      Number(await manager('docker logs --tail 1 $(docker ps -qf name=kept)')) === count;
    await until('node1 finds both tasks', finds(2));
    await cluster.lab.stopDaemon('node2', 'SIGKILL');
    const file = await fill(cluster, cleanup, 65_536);
    await worker(`cat /dev/zero >>${file} || true`);
    await until('the task on node2 is only a last resort', finds(1));
    await cluster.lab.startDaemon('node2');
    await until('node1 finds both tasks again', finds(2));
  });

  await t.test('under pressure, the build cache goes, and the built image stays', async () => {
    await using cleanup = new AsyncDisposableStack();
    const dockerfile = 'FROM ubuntu\\nRUN head -c 8m /dev/urandom >/big\\n';
    await worker(`printf '${dockerfile}' | DOCKER_BUILDKIT=0 docker build --network none -t built -`);
    await fill(cluster, cleanup, Math.round(0.15 * (await df(cluster, 'size'))) - 2 * megabyte);
    await until('an event names the cache', async () => /build cache.*disk-cleanup/.test(await worker(events)));
    await worker('docker image rm built');
  });

  const registry = `${cluster.lab.hosts()[0]?.address}:5000`;
  const storage = `${dataRoot(cluster, 'node1')}/../registry`;
  const config = `{version: 0.1, storage: {filesystem: {rootdirectory: "${storage}"}}, http: {addr: "${registry}"}}`;
  await manager(
    `echo '${config}' >/run/registry.yml; setsid -f docker-registry serve /run/registry.yml >/dev/null 2>&1`,
  );
  const settings = { 'insecure-registries': [registry] };
  for (const host of ['node1', 'node2']) await configure(host, settings);
  await until('the registry answers', () => manager(`curl -sf http://${registry}/v2/`));
  const tags = async (): Promise<string[]> =>
    (await worker(`docker images --digests --format '{{.Repository}}'`))
      .trim()
      .replaceAll(`${registry}/`, '')
      .split('\n')
      .sort();
  const runs = (version: string): Promise<unknown> =>
    until(`web runs ${version}`, async () =>
      (await worker('docker exec $(docker ps -qf name=web) ls /')).includes(version),
    );

  await t.test('under pressure, the oldest images go that the registry has and no rollback needs', async () => {
    await using cleanup = new AsyncDisposableStack();
    for (const name of ['previous', 'current', 'withdrawn', 'retagged', 'used-later', 'oldest', 'newest']) {
      await manager(`docker run --name ${name} ubuntu sh -c 'head -c 4m /dev/urandom >/${name}'
        docker commit ${name} ${registry}/${name}; docker rm ${name}; docker push ${registry}/${name}`);
    }
    const create = 'docker service create --detach --init --constraint node.hostname==node2 --name web';
    await manager(`${create} ${registry}/previous sleep 1000`);
    await runs('previous');
    await manager(`docker service update --detach --image ${registry}/current web`);
    await runs('current');
    await worker('docker container prune -f');
    for (const name of ['withdrawn', 'retagged', 'used-later', 'oldest', 'newest'])
      await worker(`docker pull ${registry}/${name}`);
    await worker(
      `docker tag ${registry}/retagged ${registry}/retagged:mine; docker run --rm ${registry}/used-later true`,
    );
    await manager(`rm -r ${storage}/docker/registry/v2/repositories/withdrawn`);
    const before = await tags();
    await fill(cluster, cleanup, Math.round(0.15 * (await df(cluster, 'size'))) - 2 * megabyte);
    await until('an event names the image', async () => /oldest.*disk-cleanup/.test(await worker(events)));
    assert.deepEqual(
      await tags(),
      before.filter((name) => name !== 'oldest'),
    );
    assert.deepEqual(
      (await examine(cluster)).findings.filter(({ subject }) => /disk/.test(subject)),
      [],
    );

    await worker(`cat /dev/zero >${root}/more || true`);
    cleanup.defer(async () => void (await worker(`rm ${root}/more`)));
    const stay = ['current', 'previous', 'retagged', 'retagged', 'ubuntu', 'withdrawn'];
    await until('only those stay that have to', async () => {
      assert.deepEqual(await tags(), stay);
      return true;
    });
  });

  await t.test('df and prune cover all nodes, and a rollback then needs no registry', async () => {
    await manager(`rm -r ${storage}/docker/registry/v2/repositories`);
    const slot = '--detach --init --constraint node.hostname==node2 --mount dst=/data --label skein.volumes=share';
    await manager(`docker service create ${slot} --name db ubuntu sh -c 'echo rows >/data/table; echo up; sleep 1000'`);
    const table = `cat ${root}/volumes/*/_data/table`;
    await until('db has data', () => worker(table));
    await manager('docker service scale db=0');
    await worker('docker rm $(docker create -v /unused ubuntu true); docker create --name idle ubuntu true');
    const { stdout } = await cluster.runAsync('node1', 'skein system df --cluster');
    t.diagnostic(stdout);
    assert.match(
      stdout,
      /^NODE +IMAGES +CONTAINERS +VOLUMES +LOGS +BUILD CACHE +DISK SIZE +FREE\nnode1 .*\nnode2 .* 268.4MB /,
    );
    const before = await tags();
    assert.match(await manager('echo n | skein system prune --cluster --all'), /on ALL NODES/);
    assert.deepEqual(await tags(), before);
    const pruned = await manager('skein system prune --cluster --all --volumes --force');
    assert.match(pruned, /Deleted Containers on node2:.*Deleted Volumes on node2:\n\w+\n\nDeleted Images on node2:/s);
    assert.deepEqual(await tags(), ['current', 'previous', 'ubuntu']);
    assert.equal((await worker(table)).trim(), 'rows');
    await manager('docker service rollback --detach web');
    await runs('previous');
    const refused = await cluster.runAsync('node2', 'skein system prune --cluster --force');
    assert.match(refused.stderr, /not a swarm manager/);
  });

  await t.test('a node that cannot be asked is named, and a reload turns the rotation off', async () => {
    assert.match(await logOptions(), /"max-file":"5","max-size":"20m"/);
    await cluster.lab.stopDaemon('node2', 'SIGTERM');
    for (const command of ['df --cluster', 'prune --cluster --force']) {
      const { exitCode, stderr } = await cluster.runAsync('node1', `skein system ${command}`);
      assert.deepEqual([exitCode, /node2 could not be asked/.test(stderr)], [1, true], stderr);
    }
    await cluster.lab.startDaemon('node2');
    await configure('node2', { ...settings, 'log-rotation': false });
    await until('a new log has no limit', async () => /^\{\}/.test(await logOptions()));
  });
});
