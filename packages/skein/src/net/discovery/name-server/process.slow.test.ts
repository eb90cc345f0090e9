/** The name server as a process of its own, while daemons come and go. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { NetworkNamespace, udpClientIn, udpSocketIn } from '@skein/netlink';
import packet from 'dns-packet';
import { hasEnded, parentOf } from '../../../base/host/processes.ts';
import { silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { createDiscovery } from '../discovery.ts';
import { data, endpoint, folder, Names, question } from '../testing.ts';
import { NameServerLink } from './link.ts';
import { Supervisor } from './supervisor.ts';

function scene(name: string) {
  const parts = new AsyncDisposableStack();
  const names = parts.use(new Names(name));
  const [directory, readyFile] = [`${folder}/${name}/servers`, `${folder}/${name}/ready`];
  const logger = silentLogger();
  parts.defer(async () => {
    using link = new NameServerLink({ directory, readyFile, logger });
    await link.endAll();
  });
  const pidOf = (build = 'a'): number => Number(readFileSync(`${directory}/${build}/pid`, 'utf8'));
  return {
    names,
    readyFile,
    pidOf,
    isRunning: (build = 'a') => existsSync(`${directory}/${build}`),
    found: async (wanted = 'test') => data(await names.ask('A', wanted)).join(),
    async untilReplaced(pid: number) {
      await eventually('another name server runs', () => pidOf() !== pid, 20_000);
    },
    daemon({ build = 'a', usesPrograms = true, pingPeriodMs = 5_000 } = {}) {
      const own = parts.use(new AsyncDisposableStack());
      const link = own.use(new NameServerLink({ directory, readyFile, logger, build, pingPeriodMs }));
      const discovery = own.use(createDiscovery({ logger, nameServer: link, usesPrograms }));
      return { link, discovery, stop: () => own.disposeAsync() };
    },
    [Symbol.asyncDispose]: () => parts.disposeAsync(),
  };
}

const untilFound = (found: () => Promise<string>, wanted: string) =>
  eventually(`the name has ${wanted}`, async () => (await found().catch(String)) === wanted, 20_000);

test('it runs only while there are containers, and outlives the daemon and its own crash', async () => {
  await using host = scene('lifetime');
  const first = host.daemon();
  first.discovery.publish(endpoint(3));
  await first.discovery.settled();
  assert.equal((await first.discovery.queries()).results.own, 0);
  assert.equal(host.isRunning(), false);
  await first.discovery.attach(host.names.resolver());
  assert.equal(await host.found(), '10.0.1.3');
  first.discovery.publish(endpoint(4));
  await first.stop();
  // The daemon does not wait for its last change, so a query can overtake it.
  await untilFound(host.found, '10.0.1.3,10.0.1.4');

  const snapshotted = host.pidOf();
  await sleep(200);
  process.kill(snapshotted, 'SIGKILL');
  await host.untilReplaced(snapshotted);
  await untilFound(host.found, '10.0.1.3,10.0.1.4');

  const [pid, second] = [host.pidOf(), host.daemon()];
  second.discovery.publish(endpoint(5));
  await second.discovery.attach(host.names.resolver());
  writeFileSync(host.readyFile, 'second');
  await sleep(1_200);
  assert.deepEqual([await host.found(), host.pidOf()], ['10.0.1.5', pid], 'the next daemon keeps it');
  const shell = parentOf(pid);
  await second.discovery.detach('c1');
  await eventually('it has ended', () => hasEnded(pid) && hasEnded(shell), 20_000);
  assert.equal(host.isRunning(), false);
  await second.discovery.attach(host.names.resolver());
  assert.equal(await host.found(), '10.0.1.5');
});

test('the daemon replaces one that hangs, and one that was killed with its shell', async () => {
  await using host = scene('replaced');
  const { discovery } = host.daemon({ pingPeriodMs: 1_500, usesPrograms: false });
  await discovery.attach(host.names.resolver());
  const frozen = host.pidOf();
  process.kill(frozen, 'SIGSTOP');
  discovery.publish(endpoint(3));
  await assert.rejects(discovery.queries(), /the name server has not answered for 3 s: see .*name-server\.log/);
  await discovery.settled();
  assert.ok(hasEnded(frozen));
  await untilFound(host.found, '10.0.1.3');

  const killed = host.pidOf();
  for (const pid of [parentOf(killed), killed]) process.kill(pid, 'SIGKILL');
  discovery.publish(endpoint(4));
  await host.untilReplaced(killed);
  await untilFound(host.found, '10.0.1.3,10.0.1.4');
});

test('one that starts slowly is not replaced, because the next would be as slow', async (context) => {
  await using host = scene('slow');
  const preload = `${folder}/slow/start.cjs`;
  writeFileSync(
    preload,
    `const { prototype } = require('node:net').Server, { listen } = prototype;
    prototype.listen = function (...words) {
      if (typeof words[0] === 'string') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4000);
      return listen.apply(this, words);
    };
    require('node:fs').appendFileSync('${folder}/slow/starts', 'started');`,
  );
  const { NODE_OPTIONS = '' } = process.env;
  process.env.NODE_OPTIONS = `--require ${preload}`;
  context.after(() => Object.assign(process.env, { NODE_OPTIONS }));
  const attempts = context.mock.method(Supervisor.prototype, 'isRunning').mock;
  const { discovery } = host.daemon({ pingPeriodMs: 800 });
  discovery.publish(endpoint(3));
  await discovery.attach(host.names.resolver());
  assert.equal(readFileSync(`${folder}/slow/starts`, 'utf8'), 'started');
  // Fewer than 200 fit into the request's timeout, so the machine's speed does not matter.
  assert.ok(attempts.callCount() < 200, `the daemon tried to connect ${attempts.callCount()} times`);
  assert.equal(await host.found(), '10.0.1.3');
});

for (const usesPrograms of [true, false]) {
  test(`an upgrade loses no query, not even one that waits for a slow server (${usesPrograms ? 'BPF' : 'nft'})`, async () => {
    await using host = scene('upgrade');
    const { container } = host.names;
    await using slow = await udpSocketIn(container, { address: '127.0.0.1', port: 0 });
    slow.on('message', (message, { port, address }) => {
      const answers = [{ type: 'A', name: 'slow.example', data: '192.0.2.1' }] as packet.Answer[];
      const answer = packet.encode({ ...packet.decode(message), type: 'response', answers });
      setTimeout(() => slow.send(answer, port, address), 1_500);
    });
    const upstream = [{ address: '127.0.0.1', port: slow.address().port, fromContainer: true }];
    const start = async (build: string) => {
      const daemon = host.daemon({ build, usesPrograms });
      daemon.discovery.publish(endpoint(3));
      await daemon.discovery.attach(host.names.resolver({ upstream }));
      return daemon;
    };
    await (await start('a')).stop();
    const former = host.pidOf('a');
    // Several sockets, because the kernel would choose a server by the client's port.
    await using opened = new AsyncDisposableStack();
    const waiting = new Set<number>();
    const clients = await Promise.all(
      [1, 2, 3, 4, 5].map(() => udpClientIn(container, { address: '127.0.0.11', port: 53 })),
    );
    for (const client of clients)
      opened.use(client).on('message', (message) => {
        const answer = packet.decode(message);
        if (data(answer).length === 1) waiting.delete(answer.id ?? 0);
      });
    let sent = 0;
    const asking = setInterval(() => {
      waiting.add(++sent);
      clients[sent % clients.length]?.send(question('A', sent % 2 ? 'test' : 'slow.example', [], sent));
    }, 10);
    opened.defer(() => clearInterval(asking));
    await (await start('b')).link.endOthers();
    await eventually('the former one has ended', () => hasEnded(former), 20_000);
    await sleep(200);
    clearInterval(asking);
    await eventually('all queries are answered', () => waiting.size === 0);
    assert.ok(sent > 20, `only ${sent} queries`);
  });
}

test('without a daemon, it ends when one of another release is ready', async () => {
  await using host = scene('downgrade');
  const { discovery, stop } = host.daemon();
  await discovery.attach(host.names.resolver());
  await stop();
  const pid = host.pidOf();
  await sleep(1_200);
  assert.ok(!hasEnded(pid));
  writeFileSync(host.readyFile, 'an earlier release');
  await eventually('it has ended', () => hasEnded(pid), 20_000);
});

test('it does not keep a deleted namespace that the daemon has forgotten', async () => {
  await using host = scene('forgotten');
  const { discovery, stop } = host.daemon();
  await discovery.attach(host.names.resolver());
  await stop();
  const pid = host.pidOf();
  await host.daemon().discovery.settled();
  NetworkNamespace.delete(host.names.container.path);
  await eventually('it has ended', () => hasEnded(pid), 20_000);
});
