import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../base/index.ts';
import { SessionMessageSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { partOf } from '../../base/testing.ts';
import type { Credentials, NodeIdentity } from '../identity/index.ts';
import type { KnownManagers } from './managers.ts';
import { SessionSettings } from './session-settings.ts';
import { FakeExecutor } from './testing.ts';

const settingsOf = (executor: FakeExecutor): SessionSettings =>
  new SessionSettings({
    vxlanMark: { store: () => {} },
    executor,
    identity: partOf<NodeIdentity>({ credentials: partOf<Credentials>({ role: 'swarm-worker' }) }),
    managers: partOf<KnownManagers>({ replace: async () => undefined }),
    logger: silentLogger(),
  });

test('each session gives the executor the managers once, so that the gossip finds one that has returned', async () => {
  const executor = new FakeExecutor();
  const settings = settingsOf(executor);
  const managers = [{ peer: { nodeId: 'manager', addr: '192.0.2.1:2377' } }];
  for (const sessionId of ['first', 'first', 'second', 'second'])
    await settings.apply(create(SessionMessageSchema, { sessionId, managers }));
  assert.deepEqual(executor.told, ['managers 1', 'managers 1']);
});

test('other keys with the same Lamport times are new, as after a restore', async () => {
  const executor = new FakeExecutor();
  const settings = settingsOf(executor);
  for (const byte of [1, 1, 2]) {
    const networkBootstrapKeys = [{ key: Uint8Array.of(byte), lamportTime: 7n }];
    await settings.apply(create(SessionMessageSchema, { networkBootstrapKeys }));
  }
  assert.deepEqual(executor.told, ['managers 0', 'keys 1', 'keys 1']);
});

test("stored settings never replace the leader's", async () => {
  const resume = mock.fn(async () => undefined);
  const settings = settingsOf(Object.assign(new FakeExecutor(), { resume }));
  await settings.resume();
  await settings.apply(create(SessionMessageSchema));
  await settings.resume();
  assert.equal(resume.mock.callCount(), 1);
});
