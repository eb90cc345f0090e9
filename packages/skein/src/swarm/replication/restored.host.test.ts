import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { openStore } from '../store/index.ts';
import { storePath } from './replication.ts';
import { noticeRestore } from './restored.ts';

const sealer = { seal: (plain: Uint8Array) => plain, open: (sealed: Uint8Array) => sealed };
const open = (directory: string) => openStore({ path: storePath(directory), logger: silentLogger(), sealer });

/** @returns the directory of a stopped manager, and an empty one. */
function setUp(t: TestContext): [string, string] {
  const root = mkdtempSync(join(tmpdir(), 'skein-restored-'));
  t.after(() => rmSync(root, { recursive: true }));
  const directories: [string, string] = [join(root, 'own'), join(root, 'other')];
  for (const directory of directories) mkdirSync(directory);
  open(directories[0])[Symbol.dispose]();
  return directories;
}

/** Also after a crash with an open store, and only until the restore is recorded. */
function assertNoticed(directory: string, isForced = false): void {
  assert.ok(noticeRestore(directory, isForced));
  open(directory)[Symbol.dispose]();
  (noticeRestore(directory, false) ?? assert.fail('the crash has hidden the restore')).forget();
  assert.equal(noticeRestore(directory, false), undefined);
}

test('a new manager and a restarted one are not restored', (t) => {
  for (const directory of setUp(t)) assert.equal(noticeRestore(directory, false), undefined);
});

test('the store of a backup is noticed', (t) => {
  const [own, other] = setUp(t);
  using store = open(own);
  store.copyTo(storePath(other));
  assertNoticed(other);
});

test('the unpacked files of a stopped manager are noticed', (t) => {
  const [own, other] = setUp(t);
  const yesterday = new Date(Date.now() - 86_400_000);
  utimesSync(own, yesterday, yesterday);
  execFileSync('tar', ['-x', '-C', other], { input: execFileSync('tar', ['-c', '-C', own, '.']) });
  assertNoticed(other);
});

test('a forced new cluster counts as a restore', (t) => assertNoticed(setUp(t)[0], true));
