import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../base/index.ts';
import { VolumeClaim_State as State, VolumeClaimSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { openStore } from '../../swarm/store/index.ts';
import { fillAsBefore } from '../../swarm/store/testing-rows.ts';
import { volumeEvents } from './volume-events.ts';

const claim = (volume: string, nodeId: string, state = State.CURRENT) =>
  create(VolumeClaimSchema, { volume, nodeId, hostname: nodeId, service: volume, slot: 1n, state });

test('each failover and move is one event, before and after the conversion of the store, which is none', () => {
  using store = openStore({ path: ':memory:', logger: silentLogger() });
  fillAsBefore(store, 0);
  const seen: string[] = [];
  store.watchSettled((events) => {
    for (const { action, actor } of store.view((tx) => volumeEvents(tx, events)))
      seen.push(`${action} ${actor.id} ${actor.attributes?.['node.new']}`);
  });
  store.update((tx) => tx.setRows('claim', [claim('db', 'n1'), claim('files', 'n1')]));
  store.update((tx) =>
    tx.setRows('claim', [...tx.rows('claim').with(0, claim('db', 'n1', State.LEFT)), claim('db', 'n2')]),
  );
  store.convert();
  store.update((tx) =>
    tx.setRows('claim', [...tx.rows('claim').toSpliced(1, 1), claim('files', 'n1', State.MOVED), claim('files', 'n3')]),
  );
  assert.deepEqual(seen, ['failover db n2', 'move files n3']);
});
