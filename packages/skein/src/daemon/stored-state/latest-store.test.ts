import assert from 'node:assert/strict';
import { cpSync, mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { noticeRestore } from '../../swarm/replication/index.ts';
import { followLatestStore } from './latest-store.ts';

const managerIn = (dataRoot: string): string => join(dataRoot, 'swarm/manager');

function newHost(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'skein-latest-store-'));
  t.after(() => rmSync(root, { recursive: true }));
  const [original, execRoot] = [join(root, 'original'), join(root, 'run')];
  for (const path of [managerIn(original), execRoot]) mkdirSync(path, { recursive: true });
  const start = (dataRoot: string) => followLatestStore({ dataRoot, execRoot }, silentLogger());
  const write = (content: string, file = 'store.db'): void => writeFileSync(join(managerIn(original), file), content);
  write('first');
  return {
    original,
    start,
    write,
    startAndStop: async (dataRoot = original) => await (await start(dataRoot))[Symbol.asyncDispose](),
    reboot: () => rmSync(join(execRoot, 'latest-store')),
    /** Like `rsync -a`, it leaves the directory's earlier time. */
    copy(): string {
      const copy = mkdtempSync(join(root, 'copy-'));
      cpSync(original, copy, { recursive: true });
      utimesSync(managerIn(copy), 1_000, 1_000);
      return copy;
    },
    async countsAsRestored(dataRoot: string): Promise<boolean> {
      await using _daemon = await start(dataRoot);
      return noticeRestore(managerIn(dataRoot), false) !== undefined;
    },
  };
}

test('a copy that was made after the last stop has only moved', async (t) => {
  const host = newHost(t);
  await host.startAndStop();
  assert.equal(await host.countsAsRestored(host.copy()), false);
});

test('a moved manager that is locked at first stays moved, also after a reboot', async (t) => {
  const host = newHost(t);
  await host.startAndStop();
  const copy = host.copy();
  await host.startAndStop(copy);
  host.reboot();
  assert.equal(await host.countsAsRestored(copy), false);
});

for (const file of ['store.db', 'store.db-wal'])
  test(`a copy that lacks a later change of ${file} is a restore`, async (t) => {
    const host = newHost(t);
    await host.startAndStop();
    const copy = host.copy();
    {
      await using _daemon = await host.start(host.original);
      host.write('second', file);
    }
    assert.equal(await host.countsAsRestored(copy), true);
  });

test('a copy is a restore if the original has run again and crashed', async (t) => {
  const host = newHost(t);
  await host.startAndStop();
  const copy = host.copy();
  await host.start(host.original);
  assert.equal(await host.countsAsRestored(copy), true);
});

test('a restore stays one while its manager is locked, however often the daemon stops', async (t) => {
  const host = newHost(t);
  const copy = host.copy();
  await host.startAndStop(copy);
  assert.equal(await host.countsAsRestored(copy), true);
});
