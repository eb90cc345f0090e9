import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../base/index.ts';
import { SessionMessageSchema } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { partOf } from '../../base/testing.ts';
import type { Credentials, NodeIdentity } from '../identity/index.ts';
import type { KnownManagers } from './managers.ts';
import { SessionSettings } from './session-settings.ts';
import { FakeExecutor } from './testing.ts';

test('each session gives the executor the managers once, so that the gossip finds one that has returned', async () => {
  const executor = new FakeExecutor();
  const settings = new SessionSettings({
    executor,
    identity: partOf<NodeIdentity>({ credentials: partOf<Credentials>({ role: 'swarm-worker' }) }),
    managers: partOf<KnownManagers>({ replace: async () => undefined }),
    logger: silentLogger(),
  });
  const managers = [{ peer: { nodeId: 'manager', addr: '192.0.2.1:2377' } }];
  for (const sessionId of ['first', 'first', 'second', 'second'])
    await settings.apply(create(SessionMessageSchema, { sessionId, managers }));
  assert.deepEqual(executor.told, ['managers 1', 'managers 1']);
});
