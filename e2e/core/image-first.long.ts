/** One replica with the defaults, a real registry, and a client that never retries. The registry's faults must stop no task. */
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, eventually, skeinBinary } from '../support/cluster.ts';
import { CountedRegistry } from '../support/counted-registry.ts';
import { killHost } from '../support/kill-host.ts';
import { logIn, ownRegistry } from '../support/login-spy.ts';

const hosts = ['node1', 'node2', 'node3'];
const flags = '--constraint node.role==worker --stop-signal KILL --update-monitor 1s';

test('nothing stops until its successor can start', { timeout: 900_000 }, async (t) => {
  await using cluster = await Cluster.start('image-first', hosts.length, { managers: 1, image: false });
  await using registry = await CountedRegistry.start(cluster, hosts);
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-image-first-'));
  const shell = (line: string, host = 'node1') =>
    cluster.mustAsync(host, ['env', `DOCKER_CONFIG=${directory.path}`, `skein=${skeinBinary}`, 'sh', '-ec', line], {
      timeoutMs: 180_000,
    });
  /** @returns the output of a command that has to fail. */
  const failing = (line: string) => shell(`! ${line} 2>&1`);
  const taskOf = (service: string) =>
    eventually(
      `a task of ${service} runs`,
      async () => {
        const format = "'{{.ID}} {{.Node}} {{.CurrentState}}'";
        const line = await shell(`docker service ps ${service} -f desired-state=running --format ${format}`);
        const [, id, host] = /^(\S+) (\S+) Running/.exec(line) ?? [];
        return id && host ? { id, host } : undefined;
      },
      60_000,
    );
  const { name: first } = await registry.add('app', []);
  await shell(`$skein service create -q --name app ${flags} ${first} sleep 9999`);

  await t.test('an update that cannot start fails with its cause, and a rollback restarts nothing', async () => {
    const before = await taskOf('app');
    const { name: secret } = await registry.add('private/app', [1e5]);
    for (const command of ['$skein', 'docker'])
      for (const [change, cause] of [
        [`--image ${ownRegistry}/app:lastest`, /app:lastest.*(not found|unknown)/],
        [`--image ${secret}`, /no basic auth credentials.*--with-registry-auth/],
        ['--mount-add type=bind,src=/srv/missing,dst=/www,ro', /source path not found: \/srv\/missing/],
        ['--constraint-add node.labels.disk==ssd', /constraints.*node.labels.disk==ssd/],
      ] as const) {
        assert.match(await failing(`${command} service update ${change} app`), cause);
        assert.match(await shell('$skein service ps app 2>&1'), cause);
        await shell(`${command} service rollback -q app`);
        assert.deepEqual(await taskOf('app'), before);
      }
  });

  await t.test('the old task runs during a slow pull, which shows its bytes and yields to a later update', async () => {
    const before = await taskOf('app');
    const [slow, next] = [await registry.add('slow', [20e6]), await registry.add('private/next', [1e5])];
    registry.bytesPerSecond = 2e5;
    const replaced = failing(`$skein service update -q --no-resolve-image --image ${slow.name} app`);
    const showsBytes = async () =>
      /is pulling \S+: [\d.]+[kM]B of 20MB/.test(await shell('docker service ps --no-trunc app'));
    await eventually('service ps shows the pull', showsBytes, 30_000);
    assert.match(await shell('$skein doctor --only services'), /a task of app waits/);
    assert.deepEqual(await taskOf('app'), before);
    await shell(`${logIn}; $skein service update -q --with-registry-auth --image ${next.name} app`);
    registry.bytesPerSecond = Number.POSITIVE_INFINITY;
    assert.match(await replaced, /a later update of the service has replaced this one/);
    assert.match(await shell("docker service ps app -f desired-state=running --format '{{.Image}}'"), /private\/next/);
  });

  await t.test("a manager's build reaches a worker before the task stops", async () => {
    const build = (version: number) => {
      writeFileSync(join(directory.path, 'Dockerfile'), `FROM ${first}\nRUN echo ${version} >/version\n`);
      return shell(`$skein build -q -t built ${directory.path}`);
    };
    await build(1);
    await shell(`$skein service create -q --name built ${flags} built sleep 9999`);
    await build(2);
    await shell('$skein service update -q --image built built');
    const { id, host } = await taskOf('built');
    assert.equal((await shell(`docker exec $(docker ps -qf name=${id}) cat /version`, host)).trim(), '2');
    await shell('docker service rm built');
  });

  await t.test('a replica fails over to its spare image while the registry is off', async () => {
    const before = await taskOf('app');
    const { name } = await registry.add('last', [1e6]);
    await shell(`$skein service update -q --image ${name} app`);
    const { id, host } = await taskOf('app');
    assert.notEqual(id, before.id);
    const other = host === 'node2' ? 'node3' : 'node2';
    await eventually('the other worker has the image', () => shell(`docker image inspect ${name}`, other), 60_000);
    registry.isOff = true;
    killHost(cluster, host);
    await eventually('the task runs there', async () => (await taskOf('app')).host === other, 60_000);
  });
});
