/** A host without its daemon: packets flow, names resolve, containers keep logging, and the API's socket keeps its identity. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PeerInfo } from '@skein/gossip';
import { hasEnded } from '../../packages/skein/src/base/host/processes.ts';
import { isLong } from '../../packages/skein/src/base/testing.ts';
import { callApi } from '../support/api.ts';
import { Cluster } from '../support/cluster.ts';
import { until } from '../support/patience.ts';
import { watchNames, watchPing } from './keeper/observers.ts';
import { Printers } from './keeper/printers.ts';

/** Long enough for gossip to declare a silent daemon dead. In the long form, the keeper also gives up on its return. */
const awayMs = isLong ? 70_000 : 7_000;
const sleeper = '--no-resolve-image --stop-signal KILL ubuntu sleep infinity';
/** A DNS server that answers every question with 192.0.2.7. */
const upstream = `const socket = require('dgram').createSocket('udp4').bind(53, '127.0.0.53');
socket.on('message', (query, { port, address }) => {
  const question = query.subarray(12, query.indexOf(0, 12) + 5);
  const [header, record] = ['81800001000100000000', 'c00c00010001000000050004c0000207'].map((hex) => Buffer.from(hex, 'hex'));
  socket.send(Buffer.concat([query.subarray(0, 2), header, question, record]), port, address);
});`;

test('the daemon is away', async (t) => {
  await using cluster = await Cluster.start('keeper', 2, {
    managers: 1,
    daemonFlags: { node1: ['--dns', '127.0.0.53'] },
  });
  const { lab } = cluster;
  const { paths } = lab.host('node1');
  const docker = (...words: string[]): string => cluster.must('node1', ['docker', ...words]).trim();
  const keeperPid = (): number => JSON.parse(readFileSync(join(paths.run, 'skein/keeper/keeper.json'), 'utf8')).pid;
  cluster.start('node1', [process.execPath, '-e', upstream]);
  docker('network', 'create', '-d', 'overlay', '--attachable', 'net');
  const create = (name: string): string =>
    cluster.must('node1', `docker service create -d --name ${name} --network net --mode global ${sleeper}`);
  create('web');
  cluster.must(
    'node1',
    'docker run -d --name proxy --network net -v /var/run/docker.sock:/api.sock:ro ubuntu sleep infinity',
  );
  const proxy = docker('inspect', '-f', '{{.State.Pid}}', 'proxy');
  /** The socket as the container sees it. */
  const bound = `/proc/${proxy}/root/api.sock`;
  const ping = async (): Promise<number> => (await callApi(bound, 'GET', '/_ping')).status;
  const lookUp = (...words: string[]): string[] =>
    cluster
      .must('node1', ['nsenter', `--target=${proxy}`, '--net', 'dig', '@127.0.0.11', '+short', '+tries=12', ...words])
      .split('\n')
      .filter((line) => /^[\d.]+$/.test(line))
      .sort();
  const networkId = docker('network', 'inspect', '-f', '{{.Id}}', 'net');
  // A restarted daemon knows the names at once, but forgets them unless gossip confirms them.
  const isJoined = async (): Promise<boolean> => {
    const { peers } = (await callApi(paths.socket, 'GET', '/skein/gossip')).body as { peers: PeerInfo[] };
    const isThere = peers.some(({ state, networks }) => state === 'alive' && networks.includes(networkId));
    return isThere && lookUp('tasks.web').length === 2;
  };
  const untilJoined = () => until('node1 has all names from gossip', isJoined);
  await untilJoined();
  const names = (): string[][] =>
    [['web'], ['tasks.web'], ['+tcp', 'web'], ['example.test']].map((words) => lookUp(...words));
  const known = names();
  assert.deepEqual(known.at(-1), ['192.0.2.7']);

  const printers = new Printers(cluster);
  const remote = cluster.must('node2', 'docker ps -q').trim();
  const inspect = (format: string): string => cluster.must('node2', ['docker', 'inspect', '-f', format, remote]).trim();
  const isKnown = () => cluster.must('node2', `docker exec ${remote} nslookup tasks.web`).match(/^Address: 10\./gm);
  await until('node2 has all names', () => isKnown()?.length === 2);
  const observers = [
    await watchPing(cluster, 'node1', proxy, inspect('{{.NetworkSettings.Networks.net.IPAddress}}')),
    watchNames(cluster, 'node1', proxy, { web: 1, 'tasks.web': 2 }),
    watchNames(cluster, 'node2', inspect('{{.State.Pid}}'), { web: 1 }),
  ];
  // Only until the kill, after which other hosts use node1's task as a last resort.
  const assertBothTasks = watchNames(cluster, 'node2', inspect('{{.State.Pid}}'), { 'tasks.web': 2 });

  /** Restarts the manager. Meanwhile names resolve, and a container's request waits for the next daemon. */
  const restart = async (signal: 'SIGTERM' | 'SIGKILL', meanwhile?: () => Promise<unknown>): Promise<void> => {
    const former = keeperPid();
    await lab.stopDaemon('node1', signal);
    await meanwhile?.();
    // After a minute, the keeper lets no client wait.
    const hasGivenUp = isLong && signal === 'SIGKILL';
    if (hasGivenUp) assert.equal(await ping(), 503);
    const waiting = hasGivenUp ? undefined : ping();
    assert.deepEqual(names(), known);
    await lab.startDaemon('node1');
    assert.equal(await (waiting ?? ping()), 200);
    assert.equal(statSync(join(paths.run, 'docker.sock')).ino, statSync(bound).ino);
    await until('the former keeper has ended', () => hasEnded(former));
  };

  await t.test('a slow restart, of a worker and of the only manager, costs no task and no name', async () => {
    const tasks = (): string => docker('service', 'ps', '--format', '{{.ID}} {{.DesiredState}}', 'web');
    const node2 = (): string => docker('node', 'inspect', '-f', '{{.Status.State}} {{.Status.Message}}', 'node2');
    const before = tasks();
    await lab.stopDaemon('node2', 'SIGTERM');
    // More than three heartbeats, and than gossip waits for a silent daemon.
    await sleep(18_000);
    assert.equal(node2(), 'ready daemon is restarting');
    assert.deepEqual(names(), known);
    await restart('SIGTERM');
    await until('the manager still waits', () => node2() === 'ready daemon is restarting');
    await lab.startDaemon('node2');
    await until('node2 is back', () => node2() === 'ready');
    await untilJoined();
    assert.equal(tasks(), before);
    await assertBothTasks();
  });

  await t.test('after SIGKILL, no container blocks or loses output, and the next daemon adopts them', async () => {
    const running = (): string[] => docker('ps', '--no-trunc', '--format={{.Names}} {{.ID}}').split('\n').sort();
    const before = running().filter((line) => !line.startsWith('exits '));
    await restart('SIGKILL', async () => {
      await sleep(awayMs);
      await printers.print();
      const memory = readFileSync(`/proc/${keeperPid()}/smaps_rollup`, 'utf8').match(/^(Rss|Pss_Anon):.*/gm);
      t.diagnostic(memory?.join(', ') ?? '');
    });
    printers.assertLogged();
    assert.deepEqual(running(), before);
    await untilJoined();
  });

  await t.test('names resolve at the first attempt while the daemon is frozen', () => {
    const daemon = lab.host('node1').daemon ?? assert.fail();
    process.kill(daemon, 'SIGSTOP');
    try {
      assert.deepEqual([lookUp('+tries=1', 'web'), lookUp('+tries=1', 'example.test')], [known[0], known[3]]);
    } finally {
      process.kill(daemon, 'SIGCONT');
    }
  });

  await t.test('a service that is created afterwards converges, and its tasks can be reached', async () => {
    create('later');
    await until('both tasks have names', () => lookUp('tasks.later').length === 2);
    for (const address of lookUp('tasks.later')) docker('exec', 'proxy', 'ping', '-c', '1', '-W', '20', address);
  });

  await t.test('no packet was lost, and no lookup has failed on either host', async () => {
    await Promise.all(observers.map((verdict) => verdict()));
  });

  await t.test(
    'a killed keeper is replaced; without one, the next daemon gives containers its new socket',
    async () => {
      const killed = keeperPid();
      process.kill(killed, 'SIGKILL');
      await until('another keeper runs', () => keeperPid() !== killed);
      await lab.stopDaemon('node1', 'SIGKILL');
      process.kill(keeperPid(), 'SIGKILL');
      await until('the keeper has ended', () => hasEnded(keeperPid()));
      await lab.startDaemon('node1');
      await until('the container has the new socket', async () => (await ping()) === 200);
    },
  );

  await t.test('after a stop for good, clients get an error, even from a keeper that wakes up late', async () => {
    const keeper = keeperPid();
    process.kill(keeper, 'SIGSTOP');
    try {
      await lab.stopDaemon('node1', 'SIGINT');
    } finally {
      process.kill(keeper, 'SIGCONT');
    }
    // A keeper that expects a restart lets the client wait for a minute.
    assert.match(
      cluster.run('node1', 'docker ps', { timeoutMs: 45_000 }).stderr,
      /the Skein daemon is not running: start it with/,
    );
    await lab.startDaemon('node1');
    assert.equal(await ping(), 200);
  });

  await t.test('the keeper ends with the last container, and removes the sockets', async () => {
    docker('service', 'rm', 'web', 'later');
    await Promise.all([cluster.untilGone('web'), cluster.untilGone('later')]);
    docker('rm', '-f', 'stays');
    const keeper = keeperPid();
    await lab.stopDaemon('node1', 'SIGINT');
    assert.equal(await ping(), 503);
    process.kill(Number(proxy), 'SIGKILL');
    await until('the keeper has ended', () => hasEnded(keeper));
    assert.deepEqual([paths.socket, join(paths.run, 'docker.sock')].filter(existsSync), []);
    await lab.startDaemon('node1');
  });
});
