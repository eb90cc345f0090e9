import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { create } from '@bufbuild/protobuf';
import { silentLogger } from '../../../../base/index.ts';
import { NodeSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeRole } from '../../../../base/swarmkit/gen/types_pb.js';
import type { NodeIdentity } from '../../../identity/index.ts';
import { openStore } from '../../../store/index.ts';
import { Peers } from './peers.ts';

test("a demoted manager cannot use the leader's engine with its former certificate", () => {
  using store = openStore({ path: ':memory:', logger: silentLogger() });
  store.update((tx) => {
    tx.create('node', create(NodeSchema, { id: 'manager', role: NodeRole.MANAGER }));
    tx.create('node', create(NodeSchema, { id: 'demoted', role: NodeRole.WORKER }));
  });
  const peers = new Peers({ identity: {} as NodeIdentity, advertise: '192.0.2.1:2377', logger: silentLogger() });
  peers.follow(store);
  const served: unknown[] = [];
  peers.onEngine((stream) => served.push(stream));
  const [manager, demoted] = ['manager', 'demoted'].map((nodeId) => {
    const socket = new PassThrough();
    peers.streams.get('skein-engine')?.(socket as unknown as TLSSocket, nodeId);
    return socket;
  });
  assert.deepEqual(served, [manager]);
  assert.equal(demoted?.destroyed, true);

  assert.equal(manager?.destroyed, false);
  store.update((tx) => {
    const node = tx.get('node', 'manager');
    if (node) tx.update('node', { ...node, role: NodeRole.WORKER });
  });
  assert.equal(manager?.destroyed, true, 'a connection from before the demotion is still open');
});
