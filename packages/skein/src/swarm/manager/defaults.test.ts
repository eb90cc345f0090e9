import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { newestDefaults } from '../../base/defaults.ts';
import { silentLogger } from '../../base/index.ts';
import { defaultsPlugin } from '../../base/swarmkit/features.ts';
import { ClusterSchema, NodeSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../base/swarmkit/gen/types_pb.js';
import { openStore, type Store } from '../store/index.ts';
import { adoptDefaults, choose, defaultsRelease, hasDefault } from './defaults.ts';

/** A swarm without a record. @param hosts the release that each manager announces; '' for one of 0.4.0. */
function oldSwarm(hosts: string[], waitsForVolumes = false): Store {
  const store = openStore({ path: ':memory:', logger: silentLogger() });
  store.update((tx) => {
    tx.create(
      'cluster',
      create(ClusterSchema, { id: 'c', spec: { annotations: { name: 'default' } }, waitsForVolumes }),
    );
    for (const [index, release] of hosts.entries()) {
      const description = { engine: { plugins: release ? [defaultsPlugin(release)] : [] } };
      tx.create('node', create(NodeSchema, { id: `n${index}`, role: NodeRole.MANAGER, description }));
    }
  });
  return store;
}

function adopt(store: Store, release: string): boolean[] {
  adoptDefaults(store, release);
  return store.view((tx) => [hasDefault(tx, 'volumes'), hasDefault(tx, 'remote-containers')]);
}

test('a swarm without a record is as old as its first upgraded host, and never newer than 0.4.0', () => {
  for (const [wanted, ...hosts] of [
    ['0.3.0', '', '0.3.0', '0.4.0'],
    ['0.4.0', '0.4.0', '0.2.0'],
    ['migrated', 'migrated', '0.4.0'],
    ['0.4.0', '99.0.0'],
  ]) {
    using store = oldSwarm(hosts);
    assert.equal(store.view(defaultsRelease), wanted);
  }
});

test('an adoption reaches the swarm and each node, and can be taken back', () => {
  using store = oldSwarm(['0.3.0', '0.4.0']);
  assert.deepEqual(adopt(store, newestDefaults), [true, true]);
  const ofNodes = store.view((tx) => tx.list('node').map((node) => node.defaultsRelease));
  assert.deepEqual(ofNodes, [newestDefaults, newestDefaults]);
  assert.deepEqual(adopt(store, '0.3.0'), [false, false]);
});

test('a choice stays in both directions, also one that 0.4.0 did not record', () => {
  using store = oldSwarm(['0.3.0'], true);
  store.update((tx) => choose(tx, 'remote-containers', false));
  for (const release of [newestDefaults, '0.3.0']) assert.deepEqual(adopt(store, release), [true, false]);
});

test('a manager of an earlier release prevents an adoption', () => {
  using store = oldSwarm(['0.3.0', '']);
  assert.throws(() => adopt(store, newestDefaults), /upgrade all managers first: n1 /);
});
