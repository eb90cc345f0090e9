import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { clone, create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../../base/index.ts';
import { NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { ManagerStatusSchema, NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import { eventually } from '../../../../base/testing.ts';
import type { Replication } from '../../../replication/index.ts';
import { openStore, type ReplicaStore } from '../../../store/index.ts';
import { RoleManager } from './role-manager.ts';

/** @returns the replication of `own` and `other`, which users do not want as a manager. `remove` counts the attempts. */
function twoManagers(store: ReplicaStore, remove: (attempt: number) => void) {
  store.update((tx) => {
    for (const [id, desiredRole] of [
      ['own', NodeRole.MANAGER],
      ['other', NodeRole.WORKER],
    ] as const)
      tx.create('node', create(NodeSchema, { id, role: NodeRole.MANAGER, spec: { desiredRole } }));
  });
  let members = ['own', 'other'];
  let attempts = 0;
  const replication: Pick<Replication, 'store' | 'members' | 'remove'> = {
    store,
    members: () => members.map((nodeId) => ({ nodeId, reachable: nodeId === 'own', leader: nodeId === 'own' })),
    async remove(nodeId) {
      remove(++attempts);
      members = members.filter((member) => member !== nodeId);
    },
  };
  return replication as Replication;
}

test('a manager that is deleted before it could be removed does not stay a member', async () => {
  using store = openStore({ path: ':memory:', logger: silentLogger() });
  const failed = Promise.withResolvers<void>();
  const replication = twoManagers(store, (attempt) => {
    if (attempt > 1) return;
    failed.resolve();
    throw new Error('no majority at the moment');
  });
  await using _manager = new RoleManager(replication, 'own', silentLogger());
  await failed.promise;
  store.update((tx) => tx.delete('node', 'other'));
  await eventually('only one manager is left', () => replication.members().length === 1, 5_000);
});

test('a manager that was demoted while it joined does not stay a member', async () => {
  using store = openStore({ path: ':memory:', logger: silentLogger() });
  const replication = twoManagers(store, () => {});
  let hasJoined = false;
  const members = () => replication.members().filter(({ nodeId }) => hasJoined || nodeId === 'own');
  await using _manager = new RoleManager({ ...replication, members }, 'own', silentLogger());
  const other = () => store.view((tx) => tx.get('node', 'other')) ?? assert.fail();
  await eventually('the other one is a worker', () => other().role === NodeRole.WORKER, 5_000);
  hasJoined = true;
  // The leader records the status of each member.
  store.update((tx) =>
    tx.update('node', { ...clone(NodeSchema, other()), managerStatus: create(ManagerStatusSchema) }),
  );
  await eventually('only one manager is left', () => members().length === 1, 5_000);
});

test('a manager is not removed before its demotion is safe', async () => {
  using store = openStore({ path: ':memory:', logger: silentLogger() });
  const [asked, safe] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const settled = () => {
    asked.resolve();
    return safe.promise;
  };
  store.useJournal({ admit: () => {}, append: () => {}, settled });
  const replication = twoManagers(store, () => {});
  await using _manager = new RoleManager(replication, 'own', silentLogger());
  await asked.promise;
  await turn();
  assert.equal(replication.members().length, 2);
  safe.resolve();
  await eventually('only one manager is left', () => replication.members().length === 1, 5_000);
});

test('a leader that is demoted passes the leadership on, which ends its role manager first', {
  timeout: 5_000,
}, async () => {
  using store = openStore({ path: ':memory:', logger: silentLogger() });
  const ended = Promise.withResolvers<void>();
  const transfer = async () => {
    await turn();
    await manager[Symbol.asyncDispose]();
    ended.resolve();
  };
  const replication = { ...twoManagers(store, () => {}), transfer };
  const manager = new RoleManager(replication, 'other', silentLogger());
  await ended.promise;
});
