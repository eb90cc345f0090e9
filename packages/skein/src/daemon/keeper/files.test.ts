import assert from 'node:assert/strict';
import { once } from 'node:events';
import { closeSync, existsSync, lstatSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { unixListener } from '@skein/netlink';
import { pino } from 'pino';
import { silentLogger } from '../../base/index.ts';
import { DamagedState, unfinishedSuffix } from '../../base/state/index.ts';
import { SessionMessageSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import type { GossipPlace } from '../../net/cluster/index.ts';
import { backlog, keeperFiles, readRecord, removeSocket } from './files.ts';
import { placeStore, readPlace } from './place.ts';
import { Refusals } from './refusals.ts';

function newExecRoot(t: TestContext): string {
  const execRoot = mkdtempSync(join(tmpdir(), 'skein-keeper-'));
  t.after(() => rmSync(execRoot, { recursive: true }));
  mkdirSync(keeperFiles(execRoot).directory);
  return execRoot;
}

const place: GossipPlace = {
  addresses: { bind: '0.0.0.0', advertise: '192.0.2.2', dataPath: '192.0.2.2' },
  dataPathPort: 4789,
  usesTunnel: false,
  ends: {
    vtep: '192.0.2.2',
    dataPathPort: 4790,
    spare: { vtep: '192.0.2.2', dataPathPort: 4789, vteps: {} },
    esp: { mesh: 'sends' },
  },
  keys: [{ subsystem: 'networking:gossip', key: Buffer.from([0, 255, 7]), lamportTime: 2n ** 63n + 1n }],
  managers: ['192.0.2.1'],
  meta: '',
  isRestarting: true,
  resumption: { message: create(SessionMessageSchema, { node: { id: 'node' } }), peers: ['192.0.2.3'] },
};

test("a later build's record is read, and a missing or damaged one names no keeper", (t) => {
  const execRoot = newExecRoot(t);
  const record = { pid: 42, dataRoot: '/data', socket: { paths: ['/api.sock'], ino: 1, dev: 2 } };
  assert.equal(readRecord(execRoot), undefined);
  writeFileSync(keeperFiles(execRoot).record, JSON.stringify({ ...record, addedLater: true }));
  assert.deepEqual(readRecord(execRoot), record);
  // A signal to 0 or -1 would reach other processes.
  const wrongIds = [0, -1, 1.5, '42'].map((pid) => JSON.stringify({ ...record, pid }));
  for (const text of ['', JSON.stringify(record).slice(0, 20), 'null', ...wrongIds]) {
    writeFileSync(keeperFiles(execRoot).record, text);
    assert.equal(readRecord(execRoot), undefined, text);
  }
});

test("removing the socket leaves a name that another program's file has taken", (t) => {
  const execRoot = newExecRoot(t);
  const [own, taken, missing] = [join(execRoot, 'own'), join(execRoot, 'taken'), join(execRoot, 'missing')];
  for (const path of [own, taken]) closeSync(unixListener(path, backlog));
  const { ino, dev } = lstatSync(own);
  removeSocket({ paths: [missing, taken, own], ino, dev });
  assert.deepEqual([own, taken].map(existsSync), [false, true]);
});

test('the place in the gossip keeps its keys, is private, and goes when the host leaves', (t) => {
  const options = { execRoot: newExecRoot(t), fastPath: 'off', logger: silentLogger() } as const;
  placeStore(options).write(place);
  const { writtenMs: _, ...stored } = readPlace(options.execRoot) ?? assert.fail();
  assert.deepEqual(stored, { ...place, fastPath: 'off' });
  assert.equal(lstatSync(keeperFiles(options.execRoot).place).mode & 0o077, 0);
  placeStore(options).write(undefined);
  assert.equal(readPlace(options.execRoot), undefined);
});

test('a place of 0.4.0 is read, and a place that cannot be replaced is removed', (t) => {
  const execRoot = newExecRoot(t);
  const store = placeStore({ execRoot, fastPath: 'off', logger: silentLogger() });
  const { resumption: _, ...former } = place;
  store.write(former);
  assert.deepEqual([store.read()?.keys, store.read()?.resumption], [place.keys, undefined]);
  mkdirSync(keeperFiles(execRoot).place + unfinishedSuffix);
  store.write(place);
  assert.equal(store.read(), undefined);
});

test('a damaged place stops the keeper but not the daemon, and one that cannot be written is only logged', (t) => {
  const execRoot = newExecRoot(t);
  const files = keeperFiles(execRoot);
  writeFileSync(files.place, '{"keys":');
  assert.throws(() => readPlace(execRoot), DamagedState);
  const lines: string[] = [];
  const store = placeStore({
    execRoot,
    fastPath: 'auto',
    logger: pino({}, { write: (line: string) => lines.push(line) }),
  });
  assert.equal(store.read(), undefined);
  assert.match(String(lines), /the gossip has to wait for a leader/);

  renameSync(files.directory, join(execRoot, 'moved'));
  writeFileSync(files.directory, '');
  store.write(place);
  assert.match(String(lines), /the keeper will not be able to follow the gossip/);
});

test('refusals answer the clients that waited, and can be turned off and on with the same socket', async (t) => {
  const socketPath = join(newExecRoot(t), 'api.sock');
  const socket = unixListener(socketPath, backlog);
  const refusals = new Refusals(socket, silentLogger());
  t.after(() => closeSync(socket));
  t.after(() => refusals.set(false));
  for (let round = 0; round < 2; round++) {
    const request = get({ socketPath, path: '/info', signal: AbortSignal.timeout(30_000) });
    await once(request, 'finish');
    refusals.set(true);
    refusals.set(true);
    const [response] = await once(request, 'response');
    assert.equal(response.statusCode, 503);
    assert.match(JSON.stringify(await json(response)), /"message":"the Skein daemon is not running: start it/);
    refusals.set(false);
  }
});
