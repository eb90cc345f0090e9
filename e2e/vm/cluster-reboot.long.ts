/** `skein cluster reboot` and plain reboots, on servers with systemd, while clients that never retry call their services. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import type { Call } from '../support/callers.ts';
import { commandsOf } from '../support/guide.ts';
import { writeUbuntuRootfs } from '../support/ubuntu.ts';
import type { Container } from './container.ts';
import { Ethernet } from './ethernet.ts';
import { rentServers } from './rented.ts';

const commandMs = 900_000;
const ports = [8081, 8083];
const bootId = 'cat /proc/sys/kernel/random/boot_id';
const create = 'skein service create --detach --no-resolve-image';
const serve = "--init ubuntu sh -c 'hostname >/tmp/index.html; exec httpd -f -h /tmp'";
/** Like a database, it exits with 0 when it is asked to stop. */
const database = `--restart-condition on-failure --mount src=data,dst=/data ubuntu sh -c 'echo start >>/data/log; trap "echo stop >>/data/log; exit 0" TERM; sleep infinity & wait'`;

/** A cluster with the services `one`, `three` and `db`. */
async function clusterOf(ethernet: Ethernet, count: number, context: TestContext) {
  const { servers, laptop } = await rentServers(ethernet, count);
  const run = async (command: string): Promise<string> => {
    const output = await laptop.run(command, commandMs);
    context.diagnostic(`$ ${command}\n${output}`);
    return output;
  };
  const places = async (services: string): Promise<string[]> =>
    (await laptop.run(`skein service ps ${services} -f desired-state=running --format '{{.Node}} {{.CurrentState}}'`))
      .split('\n')
      .flatMap((line) => /^(\S+) Running/.exec(line)?.[1] ?? [])
      .sort();
  const hostOf = async (service: string): Promise<Container> => {
    const [name] = await places(service);
    return servers.find((server) => server.name === name) ?? assert.fail(`${service} does not run`);
  };
  const untilAllRun = () =>
    eventually('all tasks run', async () => (await places('one three db')).length === 5, 120_000, 1_000);

  /** Boots each server that shuts down during the work. */
  async function withFirmware(work: () => Promise<unknown>): Promise<void> {
    const done = new AbortController();
    const boots = servers.map((server) =>
      server.bootAfterShutdown(done.signal).catch((error: unknown) => assert.ok(done.signal.aborted, String(error))),
    );
    try {
      await work();
    } finally {
      done.abort();
      await Promise.all(boots);
    }
  }

  /** Calls to a server do not count from the start of its shutdown until the port answers after the boot. */
  async function losesNoRequest(work: () => Promise<unknown>): Promise<void> {
    const targets = servers.flatMap((server) => ports.map((port) => ({ server, target: `${server.address}:${port}` })));
    const callers = `node /tmp/share/callers.ts slowly ${targets.map(({ target }) => target).join(' ')}`;
    const calling = laptop.run(`echo $$ >pid; exec ${callers} >calls 2>notice`, commandMs);
    await eventually('the clients call', async () => (await laptop.run('cat notice')).includes('calling'), 60_000);
    const since = Date.now();
    await withFirmware(work).finally(() => laptop.run('kill $(cat pid)').then(() => calling));
    const calls = JSON.parse(await laptop.run('cat calls; rm notice')) as Call[];
    const counted: Call[] = [];
    for (const { server, target } of targets) {
      const own = calls.filter((call) => call.target === target);
      const { from = Number.POSITIVE_INFINITY, ready = Number.POSITIVE_INFINITY } = await absenceOf(server, since);
      const back = own.find(({ began, error }) => began > ready && !error)?.began ?? Number.POSITIVE_INFINITY;
      counted.push(...own.filter(({ began, ended }) => ended < from || began >= back));
    }
    const longest = Math.max(...counted.map(({ began, ended }) => ended - began));
    context.diagnostic(
      `${counted.length} of ${calls.length} requests went to hosts that were up, and took up to ${longest} ms`,
    );
    assert.ok(counted.length >= calls.length / 3);
    assert.deepEqual(
      counted.filter(({ error }) => error),
      [],
    );
  }

  /** A reboot that nobody has prepared. */
  async function reboot(server: Container): Promise<void> {
    const formerId = await server.run(bootId);
    await server.run('systemd-run --quiet --on-active=1 --timer-property=AccuracySec=100ms systemctl reboot');
    const hasBooted = async () => (await server.run(`systemctl is-active -q skein && ${bootId}`)) !== formerId;
    await eventually(`${server.name} has booted`, hasBooted, 180_000, 1_000);
    await untilAllRun();
  }

  const image = join(ethernet.folder, 'ubuntu.tar');
  await writeUbuntuRootfs(image);
  const urls = servers.map(({ name }) => `ssh://root@${name}`).join(' ');
  await laptop.run(`skein cluster create --package skein.deb ${urls}`, commandMs);
  for (const server of servers) server.give(image, 'ubuntu.tar');
  await Promise.all(servers.map((server) => server.run('skein import /tmp/share/ubuntu.tar ubuntu')));
  await laptop.run(`set -e
${create} --name three --replicas 3 -p 8083:80 ${serve}
${create} --name one -p 8081:80 ${serve}
${create} --name db ${database}`);
  await untilAllRun();
  laptop.give(join(import.meta.dirname, '../support/callers.ts'), 'callers.ts');
  const bootIds = () => Promise.all(servers.map((server) => server.run(bootId)));
  return { servers, run, places, hostOf, bootIds, untilAllRun, withFirmware, losesNoRequest, reboot };
}

/** @returns when a server began to shut down, and when its next daemon was ready. Nothing without a reboot. */
async function absenceOf(server: Container, sinceMs: number): Promise<{ from?: number; ready?: number }> {
  const log = await server.run(`journalctl -u skein -o short-unix --since @${Math.floor(sinceMs / 1000)}`);
  const timeOf = (text: string): number =>
    Number.parseFloat(log.split('\n').findLast((line) => line.includes(text)) ?? '') * 1000;
  const [from, ready] = [timeOf('the host is shutting down: moving'), timeOf('skeind is ready')];
  return Number.isNaN(from) ? {} : { from, ready };
}

test('three servers reboot, and the other two answer every request', async (context) => {
  await using ethernet = new Ethernet();
  const cluster = await clusterOf(ethernet, 3, context);
  const { run, places, hostOf, bootIds, losesNoRequest } = cluster;
  const [dryRun = '', reboot = ''] = commandsOf('docs/operations/cluster.md#reboot', 2);
  const [before, home] = [await bootIds(), await hostOf('db')];
  assert.match(await run(dryRun), /one pauses whenever its only task moves[\s\S]*Nothing was changed/);
  assert.match(await run('skein cluster reboot node9 || true'), /node9 is not a node of this swarm/);
  assert.deepEqual(await bootIds(), before);

  await losesNoRequest(async () =>
    assert.match(await run(reboot), /db\.1 stops with node\d: it has data[\s\S]*The doctor passes/),
  );
  for (const [index, id] of (await bootIds()).entries()) assert.notEqual(id, before[index]);
  assert.deepEqual([await places('three'), await places('db')], [['node1', 'node2', 'node3'], [home.name]]);
  assert.equal(await home.run('cat /var/lib/skein/volumes/data/_data/log'), 'start\nstop\nstart\n');

  const host = await hostOf('one');
  await losesNoRequest(() => cluster.reboot(host));
  assert.notEqual(await hostOf('one'), host);

  const interrupted = await run(
    `${reboot} ${(await hostOf('one')).name} >out 2>&1 & until grep -q ': moving' out || ! kill -0 $!; do sleep 0.1; done; kill $!; wait $!; cat out`,
  );
  assert.match(interrupted, /has not rebooted, and takes tasks again\.\nTo spread .*\nTo continue, run /);
  await cluster.untilAllRun();
});

test('the only manager and its worker reboot, also with autolock', async (context) => {
  await using ethernet = new Ethernet();
  const cluster = await clusterOf(ethernet, 2, context);
  const { run, places, bootIds, losesNoRequest } = cluster;
  const [manager = assert.fail(), worker = assert.fail()] = cluster.servers;
  for (const server of [worker, manager]) {
    await losesNoRequest(() => cluster.reboot(server));
    assert.ok(!(await places('one three')).includes(server.name));
  }

  await worker.run('skein tag ubuntu local');
  await run(
    `${create} --name stuck --update-order start-first --constraint node.hostname==node2 --init local sleep infinity`,
  );
  await eventually('it runs', async () => (await places('stuck')).length === 1, 60_000, 1_000);
  await run('skein service update --detach --no-resolve-image --constraint-rm node.hostname==node2 stuck');
  const before = await bootIds();
  assert.match(
    await run('skein cluster reboot node2 || echo failed'),
    /stuck.*\nnode2 has not rebooted[\s\S]*failed\n$/,
  );
  assert.deepEqual([await bootIds(), await places('stuck')], [before, ['node2']]);
  await run('skein service rm stuck; skein swarm update --autolock >/dev/null');
  await cluster.untilAllRun();

  await cluster.withFirmware(async () =>
    assert.match(
      await run('skein swarm unlock-key -q >key; skein cluster reboot <key'),
      /the swarm has no leader while node1 reboots[\s\S]*Rebooted node1, node2/,
    ),
  );
  assert.deepEqual([...new Set(await places('three'))], ['node1', 'node2']);
});
