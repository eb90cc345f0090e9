import assert from 'node:assert/strict';
import { type ChildProcess, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { createClient } from '@connectrpc/connect';
import { newObjectId, systemClock } from '../../../base/index.ts';
import { Dispatcher } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { isLong } from '../../../base/testing.ts';
import {
  connectManager,
  createCertificateRequest,
  managerRole,
  signNodeCertificate,
  workerRole,
} from '../../identity/index.ts';
import { defaultLimits, fitToDescriptors } from './limits.ts';
import type { ManagerProcessReady } from './testing/manager-process.ts';
import { joinTestCluster, startTestCluster } from './testing/port.ts';

// The manager is this process or its child. Without a daemon's priority, the daemons of other tests starve it.
setPriority(-10);

/** Source addresses of the attackers. Nodes come from 127.0.0.1. */
const strangers = ['127.0.0.2', '127.0.0.3'];
const megabyte = 1_000_000;

/** Starts a manager in its own process, with the daemon's options. Node's default young generation alone takes over 100 MB. */
async function startManager(t: TestContext) {
  const launcher = readFileSync(join(import.meta.dirname, '../../../../bin/skein'), 'utf8');
  const options = /^options="(.+)"$/m.exec(launcher)?.[1] ?? assert.fail('bin/skein has no options');
  const child = fork(join(import.meta.dirname, 'testing/manager-process.ts'), {
    execArgv: ['--conditions=source', ...options.split(' ')],
  });
  t.after(async () => {
    if (!child.connected) return;
    child.disconnect();
    await once(child, 'exit');
  });
  const [ready] = (await once(child, 'message', { signal: AbortSignal.timeout(60_000) })) as [ManagerProcessReady];
  return { ...ready, clock: systemClock, pid: child.pid ?? assert.fail('no process') };
}
type Manager = Awaited<ReturnType<typeof startManager>>;

/** Starts an attack in another process. @returns once it is running. */
async function attack(
  t: TestContext,
  port: number,
  name: string,
  from: string,
  ...pemFile: string[]
): Promise<ChildProcess> {
  const parameters = [name, String(port), from, ...pemFile];
  const child = fork(join(import.meta.dirname, 'testing/hostile-client.ts'), parameters, {
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
  });
  t.after(() => child.kill('SIGKILL'));
  if (child.stdout === null) assert.fail('no output');
  await once(child.stdout, 'data');
  return child;
}

/** Opens a session as a node. @returns a function that sends a heartbeat. */
async function openSession(t: TestContext, { address, rootCa }: Manager, client: { certificate: string; key: string }) {
  const connection = connectManager(address, { rootCa, serverName: managerRole, client });
  t.after(() => connection[Symbol.dispose]());
  const dispatcher = createClient(Dispatcher, connection.transport);
  const session = dispatcher.session({})[Symbol.asyncIterator]();
  const { value } = await session.next();
  // A manager gives a node up after three missed heartbeats.
  return () => dispatcher.heartbeat({ sessionId: value?.sessionId ?? '' }, { timeoutMs: 15_000 });
}

function usage({ pid }: Manager) {
  const kibibytes = Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
  return { memory: Math.round((kibibytes * 1024) / megabyte), descriptors: readdirSync(`/proc/${pid}/fd`).length };
}

/** @returns the peak increase of memory and descriptors while `action` runs. */
async function peakUsage(manager: Manager, action: () => Promise<unknown>): Promise<ReturnType<typeof usage>> {
  const before = usage(manager);
  const peak = { ...before };
  const watching = setInterval(() => {
    const now = usage(manager);
    peak.memory = Math.max(peak.memory, now.memory);
    peak.descriptors = Math.max(peak.descriptors, now.descriptors);
  }, 50);
  await action().finally(() => clearInterval(watching));
  return { memory: peak.memory - before.memory, descriptors: peak.descriptors - before.descriptors };
}

/** Attacks that run at the same time. */
const rounds = [
  ['silence', 'idle'],
  ['uploads', 'calls'],
  ['resets'],
  ['windows', 'pings'],
  ['settings', 'continuations'],
];

test('attacks by strangers use limited memory and descriptors, and nodes are served meanwhile', async (t) => {
  const manager = await startManager(t);
  const first = await joinTestCluster(t, manager);
  const heartbeat = await openSession(t, manager, first.credentials);
  for (const names of rounds) {
    let joinedInMs = 0;
    const round = peakUsage(manager, async () => {
      const attackers = await Promise.all(names.map((name, at) => attack(t, manager.port, name, strangers[at] ?? '')));
      // Closed connections wait for the collector, and that has to level off.
      if (isLong && names.includes('idle')) await sleep(60_000);
      const startedAt = Date.now();
      const joined = await joinTestCluster(t, manager);
      await openSession(t, manager, joined.credentials);
      await heartbeat();
      joinedInMs = Date.now() - startedAt;
      for (const attacker of attackers) attacker.kill('SIGKILL');
    });
    // On a busy machine, a round takes longer than a node may stay silent.
    while (!(await Promise.race([round, sleep(1_000)]))) await heartbeat();
    const { memory, descriptors } = await round;
    t.diagnostic(`${names}: ${memory} MB, ${descriptors} descriptors; a node joined in ${joinedInMs} ms`);
    const { handshakes, guests } = defaultLimits;
    assert.ok(descriptors < handshakes.total + guests.total + 100, `${descriptors} descriptors`);
    assert.ok(memory < 150, `${memory} MB`);
  }
});

test('attacks by a worker use limited memory and descriptors, and other nodes are served meanwhile', async (t) => {
  const manager = await startManager(t);
  const [hostile, honest] = [await joinTestCluster(t, manager), await joinTestCluster(t, manager)];
  const heartbeat = await openSession(t, manager, honest.credentials);
  const directory = mkdtempSync(join(tmpdir(), 'skein-hostile-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const pemFile = join(directory, 'node.pem');
  writeFileSync(pemFile, hostile.credentials.certificate + hostile.credentials.key);
  for (const name of ['uploads', 'calls', 'resets']) {
    let slowestMs = 0;
    const { memory, descriptors } = await peakUsage(manager, async () => {
      const attacker = await attack(t, manager.port, name, '127.0.0.1', pemFile);
      for (let beat = 0; beat < 5; beat++) {
        const sentAt = Date.now();
        await heartbeat();
        slowestMs = Math.max(slowestMs, Date.now() - sentAt);
        await sleep(100);
      }
      attacker.kill('SIGKILL');
    });
    t.diagnostic(`${name}: ${memory} MB, ${descriptors} descriptors; a heartbeat took ${slowestMs} ms at most`);
    const { handshakes, nodes } = defaultLimits;
    assert.ok(descriptors < handshakes.perParty + nodes.perParty + 50, `${descriptors} descriptors`);
    assert.ok(memory < 200, `${memory} MB`);
  }
});

test('hundreds of nodes behind one address can connect during an attack from the same address', async (t) => {
  const cluster = await startTestCluster(t);
  const rootCa = cluster.store.view((transaction) => transaction.get('cluster', cluster.clusterId))?.rootCa;
  const authority = {
    certificate: Buffer.from(rootCa?.caCert ?? '').toString(),
    key: Buffer.from(rootCa?.caKey ?? '').toString(),
  };
  const { csr, key } = await createCertificateRequest();
  const certificates = Array.from({ length: 200 }, () => {
    const subject = { organization: cluster.clusterId, role: workerRole, nodeId: newObjectId() } as const;
    return signNodeCertificate(authority, csr, subject, 3600, Date.now());
  });
  await attack(t, cluster.server.port, 'silence', '127.0.0.1');
  const startedAt = Date.now();
  let attempts = 0;
  const connectNode = async (certificate: string): Promise<void> => {
    const { rootCa } = cluster.identity.credentials;
    // Like an agent, retries until the manager answers.
    for (let isConnected = false; !isConnected; attempts++) {
      using connection = connectManager(cluster.address, {
        rootCa,
        serverName: managerRole,
        client: { certificate, key },
      });
      const call = createClient(Dispatcher, connection.transport).heartbeat({}, { timeoutMs: 10_000 });
      isConnected = await call.then(
        () => true,
        (error: unknown) => connection.error(error).description === 'node not registered',
      );
      if (!isConnected) await sleep(Math.random() * 500);
    }
  };
  await Promise.all(certificates.map(async (certificate) => connectNode(await certificate)));
  t.diagnostic(`200 nodes connected in ${Date.now() - startedAt} ms, with ${attempts} attempts`);
  assert.ok(attempts < 2_000);
});

const closed = async (socket: Socket): Promise<true> => {
  socket.on('error', () => {}).resume();
  if (!socket.destroyed) await once(socket, 'close');
  return true;
};

test('connections without a certificate are closed after a time limit, those of nodes are not', async (t) => {
  const { handshakes, guests } = defaultLimits;
  const limits = {
    ...defaultLimits,
    handshakes: { ...handshakes, deadlineMs: 300 },
    guests: { ...guests, deadlineMs: 300 },
  };
  const cluster = await startTestCluster(t, { limits });
  const to = { host: '127.0.0.1', port: cluster.server.port };
  const { certificate: cert, key } = cluster.identity.credentials;
  const node = connectTls({ ...to, rejectUnauthorized: false, cert, key });
  t.after(() => node.destroy());
  await once(node, 'secureConnect');
  assert.ok(await closed(connect(to)));
  assert.ok(await closed(connectTls({ ...to, rejectUnauthorized: false })));
  assert.equal(node.destroyed, false);
});

test('a manager survives running out of file descriptors, and serves nodes as soon as some are free', async (t) => {
  const child = spawn(
    'sh',
    [
      '-c',
      'ulimit -n 200; exec "$0" --conditions=source "$1"',
      process.execPath,
      join(import.meta.dirname, 'testing/few-descriptors.ts'),
    ],
    {
      stdio: ['pipe', 'pipe', 'inherit'],
    },
  );
  t.after(async () => {
    child.stdin.end();
    if (child.exitCode === null) await once(child, 'exit');
  });
  const [port] = await once(child.stdout, 'data');
  const to = { host: '127.0.0.1', port: Number(port) };
  for (let attempt = 0; attempt < 3; attempt++) assert.ok(await closed(connect(to)));
  child.stdin.write('release');
  await once(child.stdout, 'data');
  const socket = connectTls({ ...to, rejectUnauthorized: false });
  t.after(() => socket.destroy());
  await once(socket, 'secureConnect');
  assert.equal(child.exitCode, null);
});

test('strangers can use at most a quarter of the file descriptors', () => {
  const { handshakes, guests } = fitToDescriptors(defaultLimits, 1_024);
  assert.ok(handshakes.total + guests.total <= 256, `${handshakes.total} + ${guests.total}`);
  assert.deepEqual(fitToDescriptors(defaultLimits, 1_000_000), defaultLimits);
});
