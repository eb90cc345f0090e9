import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLogger } from '../../base/index.ts';
import { TestClock } from '../../base/time/testing-clock.ts';
import { createRootCa, NodeIdentity, workerRole } from './index.ts';

test('a request that arrives during a renewal leads to one more', async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-renewal-'));
  const clock = new TestClock();
  const context = { directory: directory.path, clock, logger: silentLogger() };
  const subject = { nodeId: 'node', organization: 'swarm', role: workerRole } as const;
  using identity = await NodeIdentity.issue(context, await createRootCa(clock.date()), subject, 86_400);
  const signed = Promise.withResolvers<void>();
  const { mock } = t.mock.method(identity, 'renew', () => signed.promise);
  identity.requestRenewal();
  clock.advance(1_000);
  identity.requestRenewal();
  signed.resolve();
  for (let second = 0; second < 10; second++) {
    await turn();
    clock.advance(1_000);
  }
  assert.equal(mock.callCount(), 2);
});

test('a request that arrives during a failing renewal does not wait for the pause after many failures', async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-renewal-'));
  const clock = new TestClock();
  const context = { directory: directory.path, clock, logger: silentLogger() };
  const subject = { nodeId: 'node', organization: 'swarm', role: workerRole } as const;
  using identity = await NodeIdentity.issue(context, await createRootCa(clock.date()), subject, 86_400);
  const { mock } = t.mock.method(identity, 'renew', () => Promise.reject(new Error('the disk is full')));
  for (let failures = 0; failures < 10; failures++) {
    await turn();
    identity.requestRenewal();
    clock.advance(500);
  }
  identity.requestRenewal();
  for (let second = 0; second < 10; second++) {
    await turn();
    clock.advance(1_000);
  }
  assert.equal(mock.callCount(), 11);
});
