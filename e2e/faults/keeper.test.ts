/**
 * A host without its daemon: the API's socket keeps its identity, names resolve, and containers keep logging.
 * SKEIN_AWAY_SECONDS makes the outage last that long.
 */

import assert from 'node:assert/strict';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PeerInfo } from '@skein/gossip';
import { hasEnded } from '../../packages/skein/src/base/processes.ts';
import { callApi } from '../support/api.ts';
import { Cluster, eventually } from '../support/cluster.ts';

const awaySeconds = Number(process.env.SKEIN_AWAY_SECONDS ?? 0);
const lines = 100_000;
/** Prints far more than a pipe holds when it is told to, then the time, and says that it has finished. */
const printer = `until [ -e /signs/print ]; do sleep 0.1; done
i=0; while [ $i -lt ${lines} ]; do i=$((i+1)); echo "line $i"; done; echo error >&2; touch /signs/$0; $1`;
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
  cluster.must(
    'node1',
    'docker service create --name web --network net --mode global --no-resolve-image ubuntu sleep infinity',
  );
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
  const untilJoined = () => eventually('node1 has all names from gossip', isJoined, 60_000);
  await untilJoined();
  const names = (): string[][] =>
    [['web'], ['tasks.web'], ['+tcp', 'web'], ['example.test']].map((words) => lookUp(...words));
  const known = names();
  assert.deepEqual(known.at(-1), ['192.0.2.7']);

  await t.test('a slow restart, of a worker and of the only manager, costs no task and no name', async () => {
    const tasks = (): string => docker('service', 'ps', '--format', '{{.ID}} {{.DesiredState}}', 'web');
    const node2 = (): string => docker('node', 'inspect', '-f', '{{.Status.State}} {{.Status.Message}}', 'node2');
    const before = tasks();
    await lab.stopDaemon('node2', 'SIGTERM');
    // More than three heartbeats, and than gossip waits for a silent daemon.
    await sleep(18_000);
    assert.equal(node2(), 'ready daemon is restarting');
    assert.deepEqual(names(), known);
    await lab.stopDaemon('node1', 'SIGTERM');
    await lab.startDaemon('node1');
    await eventually('the manager still waits', () => node2() === 'ready daemon is restarting');
    await lab.startDaemon('node2');
    await eventually('node2 is back', () => node2() === 'ready', 60_000);
    await untilJoined();
    assert.equal(tasks(), before);
  });

  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await t.test(`after ${signal}, names resolve, and a container's request waits for the next daemon`, async () => {
      const former = keeperPid();
      await lab.stopDaemon('node1', signal);
      const waiting = ping();
      assert.deepEqual(names(), known);
      await lab.startDaemon('node1');
      assert.equal(await waiting, 200);
      assert.equal(statSync(paths.socket).ino, statSync(bound).ino);
      await eventually('the former keeper has ended', () => hasEnded(former));
      await untilJoined();
    });
  }

  await t.test(
    'a killed keeper is replaced; without one, the next daemon gives containers its new socket',
    async () => {
      const killed = keeperPid();
      process.kill(killed, 'SIGKILL');
      await eventually('another keeper runs', () => keeperPid() !== killed);
      await lab.stopDaemon('node1', 'SIGKILL');
      process.kill(keeperPid(), 'SIGKILL');
      await eventually('the keeper has ended', () => hasEnded(keeperPid()));
      await lab.startDaemon('node1');
      await eventually('the container has the new socket', async () => (await ping()) === 200);
    },
  );

  await t.test('no container blocks or loses output, and lines have their times', async () => {
    cluster.must('node1', 'mkdir /run/signs');
    for (const [name = '', last = ''] of [
      ['stays', 'sleep infinity'],
      ['exits', 'exit 3'],
    ])
      docker(
        'run',
        '-d',
        '--name',
        name,
        '--network',
        'none',
        '-v',
        '/run/signs:/signs',
        'ubuntu',
        'sh',
        '-c',
        printer,
        name,
        last,
      );
    const logs = ['stays', 'exits'].map((name) => docker('inspect', '-f', '{{.LogPath}}', name));
    await untilJoined();
    await lab.stopDaemon('node1', 'SIGKILL');
    await sleep(awaySeconds * 1000);
    const toldMs = Date.now();
    cluster.must('node1', 'touch /run/signs/print');
    const isLogged = (path: string): boolean =>
      existsSync(path) && readFileSync(path, 'utf8').includes(`line ${lines}`);
    await eventually('all output is logged', () => logs.every(isLogged), 120_000);
    assert.deepEqual(names(), known);
    t.diagnostic(
      readFileSync(`/proc/${keeperPid()}/smaps_rollup`, 'utf8')
        .match(/^(Rss|Pss_Anon):.*/gm)
        ?.join(', ') ?? '',
    );
    const returnMs = Date.now();
    await lab.startDaemon('node1');
    assert.equal(docker('wait', 'exits'), '3');
    for (const name of ['stays', 'exits']) {
      const { stdout, stderr } = cluster.run('node1', ['docker', 'logs', '--timestamps', name]);
      const logged = stdout
        .trim()
        .split('\n')
        .map((line) => line.split(' '));
      assert.equal(logged.length, lines, name);
      const isWrong = ([time = '', , number]: string[], index: number): boolean =>
        Number(number) !== index + 1 || Date.parse(time) < toldMs - 1000 || Date.parse(time) > returnMs + 1000;
      assert.equal(logged.find(isWrong), undefined, name);
      assert.match(stderr, /^\S+ error\n$/);
    }
    assert.equal(await ping(), 200);
  });

  await t.test(
    'after a stop for good, clients get an error at once, and the socket still keeps its identity',
    async () => {
      await lab.stopDaemon('node1', 'SIGINT');
      assert.match(cluster.run('node1', 'docker ps').stderr, /the Skein daemon is not running: start it with/);
      await lab.startDaemon('node1');
      assert.equal(await ping(), 200);
    },
  );

  await t.test(
    'a keeper that starts only after the daemon has ended still learns that no restart follows',
    async () => {
      const keeper = keeperPid();
      process.kill(keeper, 'SIGSTOP');
      try {
        await lab.stopDaemon('node1', 'SIGINT');
      } finally {
        process.kill(keeper, 'SIGCONT');
      }
      // Otherwise, the client waits for a minute.
      assert.match(cluster.run('node1', 'docker ps', { timeoutMs: 45_000 }).stderr, /the Skein daemon is not running/);
      await lab.startDaemon('node1');
    },
  );

  await t.test('the keeper ends with the last container, and removes the sockets', async () => {
    cluster.skipFinalChecks();
    docker('service', 'rm', 'web');
    await cluster.untilGone('web');
    docker('rm', '-f', 'stays');
    const keeper = keeperPid();
    await lab.stopDaemon('node1', 'SIGINT');
    assert.equal(await ping(), 503);
    process.kill(Number(proxy), 'SIGKILL');
    await eventually('the keeper has ended', () => hasEnded(keeper));
    assert.deepEqual([paths.socket, join(paths.run, 'docker.sock')].filter(existsSync), []);
  });
});
