import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { EtcdClient } from './etcd-client.ts';
import { clientSocket, EtcdProcess } from './etcd-process.ts';
import { SocketDirectory } from './sockets.ts';

test('etcd is not started twice if its process ID cannot be stored', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-etcd-'));
  using cleanup = new DisposableStack();
  cleanup.defer(() => rmSync(directory, { recursive: true, force: true }));
  const sockets = cleanup.use(new SocketDirectory(join(directory, 'sockets')));
  // Writing fails, as on a full disk.
  mkdirSync(join(directory, 'pid'));
  const exits: number[] = [];
  const onExit = (times: number) => exits.push(times);
  const options = { directory, sockets, nodeId: 'a', electionMs: 1_000, logger: silentLogger(), onExit };
  await using _etcd = new EtcdProcess(options, { state: 'new', managers: ['a'] });
  using client = new EtcdClient(sockets.socket(clientSocket));
  await eventually('etcd leads', async () => (await client.status(AbortSignal.timeout(1_000))).leader !== 0n);
  assert.deepEqual(exits, []);
});

test('etcd announces its leader without being asked', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-etcd-'));
  using cleanup = new DisposableStack();
  cleanup.defer(() => rmSync(directory, { recursive: true, force: true }));
  const sockets = cleanup.use(new SocketDirectory(join(directory, 'sockets')));
  let announcements = 0;
  const onNewLeader = () => announcements++;
  const options = { directory, sockets, nodeId: 'a', electionMs: 1_000, logger: silentLogger(), onExit: () => {} };
  await using _etcd = new EtcdProcess({ ...options, onNewLeader }, { state: 'new', managers: ['a'] });
  await eventually('etcd announces a leader', () => announcements > 0);
  using client = new EtcdClient(sockets.socket(clientSocket));
  assert.notEqual((await client.status(AbortSignal.timeout(5_000))).leader, 0n);
  assert.equal(announcements, 1);
});
