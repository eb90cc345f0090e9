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
  const image = "docker create --name base ubuntu true; docker commit -c 'VOLUME /data /tmp' base pg; docker rm base";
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
      const said = await sh('skein service update -q --mount-add src=late,dst=/data one');
      const [remedy = ''] = /skein service update --mount-add [^;]+/.exec(said) ?? assert.fail(said);
      const { stdout } = await cluster.runAsync('node1', 'skein doctor --only services');
      assert.match(stdout, /one.1 runs without the files that it had/);
      await sh(remedy);
      assert.equal(await inTask('one', 'cat /data/f'), 'rows');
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
    }),
  ]);
});
