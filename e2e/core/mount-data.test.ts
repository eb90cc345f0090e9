/** Every mount finds its data, or fails: in images' volumes, jobs, standalone containers and stacks of Docker's client. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { eventually, skeinBinary } from '../support/cluster.ts';
import { startLab } from './parts.ts';

const quick = '--no-resolve-image --stop-signal SIGKILL --update-monitor 1ms --restart-delay 10ms';

test('mounts find their data', { timeout: 400_000, concurrency: true }, async (context) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-mounts-'));
  await using cluster = await startLab('mount-data', 2, { managers: 1 });
  const path = `PATH=${dirname(skeinBinary)}:${process.env.PATH}`;
  const words = (line: string) => ['env', '-C', directory.path, path, 'sh', '-ec', `exec 2>&1; ${line}`];
  const sh = async (line: string, host = 'node1') => (await cluster.mustAsync(host, words(line))).trim();
  const fails = async (line: string, error: RegExp) => {
    const { exitCode, stdout } = await cluster.runAsync('node1', words(line));
    assert.match(stdout, error);
    assert.notEqual(exitCode, 0);
    return stdout;
  };
  const inTask = (task: string, line: string) =>
    eventually(`${task} runs "${line}"`, async () => {
      const { exitCode, stdout } = await cluster.runAsync('node1', words(`skein service exec ${task} sh -c '${line}'`));
      return exitCode === 0 ? { output: stdout.trim() } : undefined;
    }).then(({ output }) => output);
  const job = (name: string, flags: string) =>
    `skein service create -q --no-resolve-image --name ${name} --restart-condition none ${flags} ubuntu ls /data >/dev/null && docker service logs --raw ${name}`;

  // Each host has its own disk there.
  const srv = join(directory.path, 'srv');
  mkdirSync(srv);
  const commits = "docker commit -c 'VOLUME /data /tmp' base pg; docker commit -c 'VOLUME /next' base next";
  const image = `docker create --name base ubuntu true; ${commits}; docker rm base`;
  for (const host of ['node1', 'node2']) await sh(`mount -t tmpfs -o size=1m tmpfs ${srv}; ${image}`, host);

  await Promise.all([
    context.test("an image's volume lasts through updates and scaling, and has one writer", async () => {
      const first = '--update-order start-first';
      const program = "sh -c 'while :; do hostname >>/data/log; sleep 0.2; done'";
      await sh(`docker service create -d ${quick} ${first} --name one pg ${program}`);
      await sh(
        `docker service create -d ${quick} ${first} --name each --mode global --constraint node.role==worker pg ${program}`,
      );
      for (const name of ['one', 'each']) {
        await inTask(name, 'echo rows >/data/f; touch /tmp/lock');
        await sh(`skein service update -q --env-add V=2 ${name}`);
        assert.equal(
          await inTask(name, 'echo $V; cat /data/f; ls /tmp; sleep 0.3; uniq /data/log | wc -l'),
          '2\nrows\n2',
        );
      }
      await sh('skein service scale -d one=0; skein service update -q --force --replicas 1 one');
      assert.equal(await inTask('one', 'cat /data/f'), 'rows');
      const late = 'service update -q --mount-add src=late,dst=/data';
      const said = await fails(`docker ${late} one`, /would start without the files in \/data/);
      await sh(`skein ${late} --label-add skein.volumes.leave=/data one`);
      const { stdout } = await cluster.runAsync('node1', 'skein doctor --only services');
      assert.match(stdout, /one.1 runs without the files that it had/);
      await sh(`skein service update -q ${/--mount-add [^ ]+(?=, or)/.exec(said)?.[0]} one`);
      assert.equal(await inTask('one', 'cat /data/f'), 'rows');
    }),

    context.test('an image that moves its volume is refused while that has files', async () => {
      await sh(`docker service create -d ${quick} --name moved next sleep infinity`);
      await inTask('moved', 'true');
      const update = (image: string) => `skein service update -q --no-resolve-image --image ${image} moved`;
      await sh(update('pg'));
      const task = await inTask('moved', 'echo rows >/data/f; hostname');
      const said = await fails(update('next'), /before it stopped a task: .* without the files in \/data/);
      assert.equal(await inTask('moved', 'hostname'), task);
      // No running task shows the volume, so the new one finds it.
      await sh(`skein service scale moved=0; ${update('next --detach --replicas 1')}`);
      await eventually('the task is rejected', async () =>
        /Rejected.*without the files/.test(await sh('skein service ps --no-trunc moved')),
      );
      await sh(update(`next --mount-add ${/source=[^,]+/.exec(said)?.[0]},target=/next`));
      assert.equal(await inTask('moved', 'cat /next/f'), 'rows');
    }),

    context.test("a stack's network, volume and config follow the file, or nothing changes", async () => {
      const deploy = (network: string, volume: string, list: string, flags = '') => {
        const idle = 'image: ubuntu, command: sleep infinity, stop_signal: SIGKILL, configs: [list], volumes: [v:/v]';
        const deployment = 'deploy: {update_config: {monitor: 1ms}, placement: {constraints: [node.role==manager]}}';
        const objects = `networks: {default: {${network}}}, volumes: {v: {${volume}}}, configs: {list: {file: list}}`;
        writeFileSync(join(directory.path, 'list'), list);
        writeFileSync(join(directory.path, 'kept.yml'), `{services: {a: {${idle}, ${deployment}}}, ${objects}}`);
        return `skein stack deploy ${flags} --resolve-image never -c kept.yml kept`;
      };
      await sh(deploy('labels: {a: b}', 'labels: {a: b}', 'ann'));
      await inTask('kept_a', 'echo rows >/v/f');
      const state = () => sh('docker config ls -q; docker network inspect -f {{.Labels}}{{.Attachable}} kept_default');
      const before = await state();
      await fails(
        deploy('internal: true', '', 'bob'),
        /internal: the file has true, but network kept_default has false/,
      );
      const onDisk = `driver_opts: {type: none, o: bind, device: ${srv}}`;
      await fails(deploy('', onDisk, 'bob', '--dry-run'), /kept_v on node1 .* driver_opts\.device is unset, not/);
      assert.equal(await state(), before);
      const ignoring = '--ignore networks.internal --ignore volumes.driver_opts';
      const same = deploy('labels: {a: b}, internal: true', `labels: {a: b}, ${onDisk}`, 'ann', ignoring);
      assert.match(await sh(same), /Service kept_a is up to date/);
      await sh(deploy('labels: {c: d}, attachable: true', 'labels: {c: d}', ''));
      assert.equal(await inTask('kept_a', 'wc -c /list'), '0 /list');
      for (const inspect of ['network inspect kept_default', 'volume inspect kept_v'])
        assert.equal(await sh(`docker ${inspect} -f '{{index .Labels "a"}}-{{index .Labels "c"}}'`), '-d');
      await sh('docker run --rm --network kept_default ubuntu true');
      await sh(deploy('internal: true, name: kept_default-2', '', ''));
      assert.equal(await inTask('kept_a', 'cat /v/f; grep -c "^eth.*00000000.*0003" /proc/net/route; true'), 'rows\n0');
    }),

    context.test('containers and jobs get the data of a service on another node, or fail', async () => {
      await sh(`mkdir ${srv}/db`, 'node2');
      const mounts = `--mount src=data,dst=/data --mount type=bind,src=${srv}/db,dst=/files`;
      await sh(
        `docker service create -d ${quick} --name db --constraint node.role==worker ${mounts} ubuntu sleep infinity`,
      );
      await inTask('db', 'touch /data/rows /files/rows');
      await fails('docker run --rm -v data:/data ubuntu ls /data', /data of volume data on node2.*empty one here/);
      await fails(`docker run --rm -v ${srv}/db:/data ubuntu ls /data`, /data of path .*db on node2/);
      assert.equal(await sh(`docker volume ls -q -f name=^data$; ls ${srv}`), '');
      assert.equal(await sh('docker run --rm -v data:/data ubuntu ls /data', 'node2'), 'rows');
      assert.match(
        await sh('docker volume create data; docker run --rm -v data:/data ubuntu true; docker volume rm data'),
        /WARNING: a service has the data of volume data on node2/,
      );
      await sh(`mkdir ${srv}/db`);
      assert.match(await sh(`docker run --rm -v ${srv}:/data ubuntu true`), /WARNING: a service has the data of path/);
      const lost = '--mode replicated-job --mount src=data,dst=/data,ro --mount type=bind,src=/nowhere,dst=/b';
      await fails(
        `${job('lost', lost)} || { docker service rm lost; exit 1; }`,
        /job \w+ has failed on node2: .*nowhere/,
      );
      const bind = `--mode replicated-job --mount type=bind,src=${srv}/db,dst=/data,readonly`;
      assert.equal(await sh(job('files', bind)), 'rows');
      await fails(job('far', `${bind} --constraint node.role==manager`), /on node2, so the task would miss data/);
    }),

    context.test('a job beside two copies fails, and a global one reads both', async () => {
      await sh(
        `docker service create -d ${quick} --name web --replicas 2 --mount src=uploads,dst=/data ubuntu sleep infinity`,
      );
      for (const slot of [1, 2]) await inTask(`web.${slot}`, `touch /data/${slot}`);
      const mount = '--mount src=uploads,dst=/data,readonly';
      await fails(job('half', `--mode replicated-job ${mount}`), /uploads has different files on node1, node2/);
      assert.deepEqual((await sh(job('both', `--mode global-job ${mount}`))).split('\n').sort(), ['1', '2']);
    }),

    context.test("two services of a stack from Docker's client see the same files", async () => {
      const service = (more = '') => `{image: ubuntu, command: sleep infinity, volumes: ['photos:/data']${more}}`;
      const pinned = service(', deploy: {placement: {constraints: [node.role==manager]}}, environment: {A: b}');
      const text = `{services: {web: ${service()}, worker: ${pinned}}, volumes: {photos: {}}}`;
      writeFileSync(join(directory.path, 'shop.yml'), text);
      await sh('docker stack deploy --detach --resolve-image never -c shop.yml shop');
      await inTask('shop_web', 'touch /data/photo');
      assert.equal(await inTask('shop_worker', 'ls /data'), 'photo');
      // Neither a quick renaming with another program nor an update of the old service adds a writer.
      writeFileSync(join(directory.path, 'shop.yml'), text.replace('web', 'site').replace('infinity', '9d'));
      await sh('docker stack deploy --detach --resolve-image never -c shop.yml shop');
      await sh('docker service scale -d shop_web=1');
      const tasks = () => sh('docker service ps --no-trunc shop_site');
      await eventually('the new name waits', async () => /belongs to shop_web/.exec(await tasks()) ?? undefined);
      await sh('docker service rm shop_web');
      assert.equal(await inTask('shop_site', 'ls /data'), 'photo');
    }),
  ]);
});
