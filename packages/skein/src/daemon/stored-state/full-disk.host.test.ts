import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { lockDataRoot } from '../../base/state/lock.ts';
import { openNode, request } from '../../swarm/node/testing.ts';
import { openStoredState } from './index.ts';

test('the unmarked data root of a manager opens on a full disk', async (t) => {
  const execRoot = mkdtempSync(join(tmpdir(), 'skein-full-'));
  const dataRoot = join(execRoot, 'data');
  using cleanup = new DisposableStack();
  cleanup.defer(() => rmSync(execRoot, { recursive: true }));
  mkdirSync(dataRoot);
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'none', dataRoot]);
  cleanup.defer(() => void execFileSync('umount', ['--lazy', dataRoot]));
  const open = () => openStoredState({ dataRoot, execRoot }, silentLogger());
  const { engineId } = await open();
  const { node } = await openNode(t, { stateDirectory: join(dataRoot, 'swarm') });
  await node.init({ ...request, listenAddress: '127.0.0.1:23862' });
  await node[Symbol.asyncDispose]();
  rmSync(join(dataRoot, 'format.json'));
  assert.throws(() => writeFileSync(join(dataRoot, 'filler'), Buffer.alloc(3_000_000)), { code: 'ENOSPC' });

  using _lock = lockDataRoot(dataRoot, execRoot);
  assert.equal((await open()).engineId, engineId);
});
