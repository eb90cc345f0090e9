/** Nodes get a service's image from each other. The long form also lets the source fail in the middle of its pull. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { callApi } from '../support/api.ts';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { CountedRegistry } from '../support/counted-registry.ts';
import { Engines } from '../support/engines.ts';
import { logIn, ownRegistry } from '../support/login-spy.ts';

const hosts = ['node1', 'node2', 'node3'];

test('one pull for the cluster', async (t) => {
  await using cluster = await Cluster.start('pulls', hosts.length, { managers: 1, image: false });
  await using registry = await CountedRegistry.start(cluster, hosts);
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-layers-'));
  const engines = new Engines(cluster, []);
  const shell = (host: string, line: string) =>
    cluster.mustAsync(host, ['env', `DOCKER_CONFIG=${directory.path}`, 'sh', '-ec', line]);
  const get = async (host: string, path: string) => (await callApi(engines.socket(host), 'GET', path)).body;
  const create = (name: string, image: string, flags: string) =>
    shell(
      'node1',
      `docker service create -d --no-resolve-image --mode global --stop-signal KILL --name ${name} ${flags} ${image} sleep 9999`,
    );
  const on = (host: string): string => `--constraint node.hostname==${host}`;
  const tasksOf = async (name: string) =>
    (await get('node1', `/tasks?filters={"service":["${name}"]}`)) as { Status: { State: string; Err?: string } }[];
  const running = (name: string, count = 1) =>
    eventually(
      `${count} tasks of ${name} run`,
      async () => (await tasksOf(name)).filter(({ Status }) => Status.State === 'running').length === count,
      60_000,
    );
  await shell('node1', logIn);

  await t.test('nodes that begin together download an image once, and all have it as if pulled', async () => {
    const { name, size } = await registry.add('app', [4e6, 2e6]);
    registry.bytesPerSecond = 8e6;
    await create('app', name, '');
    await running('app', hosts.length);
    t.diagnostic(`the registry sent ${registry.sent} bytes for an image of ${size}`);
    assert.ok(registry.sent < 1.2 * size);
    const [first, ...others] = await Promise.all(hosts.map((host) => get(host, `/images/${name}/json`)));
    assert.partialDeepStrictEqual(first, { RepoTags: [], RepoDigests: [name.replace(':latest', '')] });
    assert.deepEqual(others, [first, first]);
  });

  await t.test('a private image needs its login, and then comes from a node while the registry is off', async () => {
    const { name } = await registry.add('private/app', [1e5]);
    await create('owner', name, `--with-registry-auth ${on('node2')}`);
    await running('owner');
    // This task runs the node's own copy, which does not make the image public.
    await create('local', name, on('node2'));
    await running('local');
    await create('guest', name, `--restart-condition none ${on('node3')}`);
    const error = await eventually('the guest fails', async () => (await tasksOf('guest'))[0]?.Status.Err);
    assert.match(error, /no basic auth credentials/);
    await shell('node1', 'docker service rm guest local');
    if (isLong) for (const host of ['node1', 'node2']) await engines.kill(host).then(() => engines.start(host));
    if (isLong) await eventually('the nodes are back', () => shell('node1', `${skeinBinary} doctor`));
    registry.isOff = true;
    await create('second', name, `--with-registry-auth ${on('node3')}`);
    await running('second');
    registry.isOff = false;
    const copy = `${ownRegistry}/copy`;
    assert.match(await shell('node3', `docker tag ${name} ${copy}; docker push ${copy}`), /latest: digest: /);
  });

  await t.test('a service that names a tag gets the layers from a node', async () => {
    const { name, size } = await registry.add('tagged', [4e6]);
    const before = registry.sent;
    await create('tagged', name.replace(/@.*/, ''), '');
    await running('tagged', hosts.length);
    assert.ok(registry.sent - before < 1.2 * size, `${registry.sent - before} bytes`);
  });

  for (const signal of isLong ? (['SIGSTOP', 'SIGKILL'] as const) : [])
    await t.test(`a node finishes its pull from the registry after its source got ${signal}`, async () => {
      const service = signal.toLowerCase();
      const { name } = await registry.add(service, [30e6]);
      const log = () => readFileSync(cluster.lab.host('node3').paths.log, 'utf8');
      const before = registry.sent;
      registry.bytesPerSecond = 2e6;
      await create(`${service}-source`, name, on('node2'));
      await eventually('the source downloads', () => registry.sent > before + 1e5);
      await create(service, name, on('node3'));
      await eventually('node3 follows', () => new RegExp(`/${service}@.*getting an image from`).test(log()));
      const pid = engines.pid('node2');
      process.kill(pid, signal);
      registry.bytesPerSecond = Number.POSITIVE_INFINITY;
      await running(service).finally(() =>
        signal === 'SIGSTOP' ? process.kill(pid, 'SIGCONT') : engines.start('node2'),
      );
      t.diagnostic(
        log()
          .match(new RegExp(`.*/${service}@.*`, 'g'))
          ?.join('\n') ?? '',
      );
      assert.match(log(), new RegExp(`/${service}@.*could not get an image from another node`));
      await running(`${service}-source`);
      await eventually('the nodes are back', () => shell('node1', `${skeinBinary} doctor`), 60_000);
    });
});
