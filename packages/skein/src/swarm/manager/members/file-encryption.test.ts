import assert from 'node:assert/strict';
import { mkdtempDisposableSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../base/index.ts';
import { ClusterSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { eventually } from '../../../base/testing.ts';
import type { NodeIdentity } from '../../identity/index.ts';
import { isLocked, ManagerKeys, newUnlockKey } from '../../keys/index.ts';
import { type Commit, openStore } from '../../store/index.ts';
import { FileEncryption } from './file-encryption.ts';
import type { KeyExchange } from './group/index.ts';
import { updateUnlockKey, withKnownKey } from './unlock-key.ts';

test("a manager's files are locked only with an unlock key that cannot be lost any more", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-lock-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const logger = silentLogger();
  using store = openStore({ path: ':memory:', logger });
  const unsafe: Commit[] = [];
  const asked = Promise.withResolvers<void>();
  let safe = Promise.withResolvers<void>();
  const settled = () => {
    asked.resolve();
    return safe.promise;
  };
  store.useJournal({ admit: () => {}, append: (commit) => unsafe.push(commit), settled });
  const lock = () =>
    store.update((tx) => {
      const cluster = create(ClusterSchema, { id: 'c', spec: { encryptionConfig: { autoLockManagers: true } } });
      updateUnlockKey(cluster, false);
      tx.create('cluster', withKnownKey(cluster, cluster.unlockKeys[0]?.key ?? assert.fail()) ?? assert.fail());
    });
  const starting = () =>
    FileEncryption.start({
      store,
      keys: ManagerKeys.open(directory),
      exchange: { exchange: async () => {} } as unknown as KeyExchange,
      identity: { protect: async () => {} } as unknown as NodeIdentity,
      current: async () => {},
      logger,
    });

  lock();
  const first = starting();
  await asked.promise;
  // The manager stops leading, and this commit is lost.
  store.lose(unsafe.splice(0));
  safe.reject(new Error('lost'));
  await using _first = await first;
  assert.equal(isLocked(directory), false);

  safe = Promise.withResolvers();
  lock();
  safe.resolve();
  await eventually('the files are locked', () => isLocked(directory));
});

for (const isAutolocked of [true, false])
  test(`a manager that was away catches up before it removes its lock; autolock is ${isAutolocked}`, async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-lock-'));
    const logger = silentLogger();
    using store = openStore({ path: ':memory:', logger });
    store.update((tx) => tx.create('cluster', create(ClusterSchema, { id: 'c' })));
    const [keys, key] = [ManagerKeys.open(directory.path), newUnlockKey()];
    // Another manager has sent a new data key, with its own lock.
    keys.add([Buffer.alloc(32, 7)], key);
    const unlockKeys = isAutolocked ? [{ subsystem: 'swarm-manager', key, lamportTime: 1n }] : [];
    await using _keeper = await FileEncryption.start({
      store,
      keys,
      exchange: { exchange: async () => {} } as unknown as KeyExchange,
      identity: { protect: async () => {} } as unknown as NodeIdentity,
      current: async () => {
        store.update((tx) =>
          tx.update('cluster', create(ClusterSchema, { id: 'c', meta: tx.get('cluster', 'c')?.meta, unlockKeys })),
        );
      },
      logger,
    });
    assert.equal(isLocked(directory.path), isAutolocked);
  });
