import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../base/index.ts';
import { WeightedPeerSchema } from '../../base/swarmkit/gen/types_pb.js';
import { KnownManagers } from './managers.ts';

async function open(t: TestContext, ...addresses: string[]): Promise<KnownManagers> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-managers-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  return KnownManagers.open(join(directory, 'managers.json'), addresses, silentLogger());
}

/** Tries the next manager. @returns its address. */
function attempt(managers: KnownManagers, outcome: 'succeeded' | 'failed'): string {
  const manager = managers.next() ?? assert.fail('no manager is known');
  managers[outcome](manager);
  return manager.address;
}

test('a manager that failed is tried again only after all others', async (t) => {
  const managers = await open(t, 'leader', 'b', 'c');
  assert.equal(attempt(managers, 'succeeded'), 'leader');
  assert.deepEqual([attempt(managers, 'failed'), attempt(managers, 'failed')], ['leader', 'b']);
  assert.equal(managers.allFailed, false);
  assert.equal(attempt(managers, 'failed'), 'c');
  assert.equal(managers.allFailed, true);
  assert.equal(attempt(managers, 'failed'), 'leader');
});

test('a node stays with the manager of its last session, also if the list changes', async (t) => {
  const managers = await open(t, 'leader', 'b', 'c');
  attempt(managers, 'failed');
  assert.equal(attempt(managers, 'succeeded'), 'b');
  await managers.replace(
    ['c', 'leader', 'b'].map((addr) => create(WeightedPeerSchema, { peer: { nodeId: addr, addr } })),
  );
  assert.equal(managers.next()?.address, 'b');
  assert.equal(attempt(managers, 'failed'), 'b');
  assert.equal(managers.next()?.address, 'c', 'the new leader comes first');
});

test('without managers there is nothing to try', async (t) => {
  const managers = await open(t);
  assert.deepEqual([managers.next(), managers.allFailed], [undefined, true]);
});
