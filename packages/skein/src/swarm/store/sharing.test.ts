import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create, equals } from '@bufbuild/protobuf';
import { silentLogger } from '../../base/index.ts';
import { NetworkAttachmentSchema, NodeSchema, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { TaskState, TaskStatusSchema } from '../../base/swarmkit/gen/types_pb.js';
import { decode } from './encoding.ts';
import { openStore } from './store.ts';

const open = () => openStore({ path: ':memory:', logger: silentLogger() });
const attachment = (id: string) => create(NetworkAttachmentSchema, { network: { id }, addresses: ['10.0.0.2/24'] });

test('a node’s new attachment neither copies nor encodes the others again', () => {
  using store = open();
  const node = () => store.view((tx) => tx.get('node', 'n')) ?? assert.fail();
  const first = create(NodeSchema, { id: 'n', spec: {}, vxlanUdpPort: 4789, attachments: [attachment('a')] });
  store.update((tx) => tx.create('node', first));
  const before = node();
  const [kept = assert.fail()] = before.attachments;
  const { addresses } = kept;
  let reads = 0;
  const get = () => {
    reads++;
    return addresses;
  };
  Object.defineProperty(kept, 'addresses', { get });
  const added = attachment('b');
  store.update((tx) => tx.update('node', { ...before, attachments: [kept, added] }));
  assert.equal(reads, 0);
  assert.equal(node().spec, before.spec);

  added.addresses.length = 0;
  assert.deepEqual(node().attachments[1], attachment('b'), 'the store has its own copy of what is new');
  const body = store.stored().changes[0]?.body ?? assert.fail();
  assert.ok(equals(NodeSchema, decode('node', 'n', body) as typeof first, node()));
});

test('the indexes of networks and of unassigned tasks follow changes and rollbacks', () => {
  using store = open();
  const found = () =>
    store.view((tx) => ({
      unassigned: tx.unassignedTasks().map(({ id }) => id),
      onB: tx.onNetwork('task', 'b').map(({ id }) => id),
      inUse: tx.networksInUse('task').sort(),
    }));
  store.update((tx) => {
    tx.create('task', create(TaskSchema, { id: '1', networks: ['a', 'b'].map(attachment) }));
    tx.create('task', create(TaskSchema, { id: '2', networks: ['b'].map(attachment) }));
  });
  assert.deepEqual(found(), { unassigned: ['1', '2'], onB: ['1', '2'], inUse: ['a', 'b'] });
  store.update((tx) => {
    const status = create(TaskStatusSchema, { state: TaskState.ASSIGNED });
    tx.update('task', { ...(tx.get('task', '1') ?? assert.fail()), status, networks: ['b', 'c'].map(attachment) });
  });
  const expected = { unassigned: ['2'], onB: ['1', '2'], inUse: ['b', 'c'] };
  assert.deepEqual(found(), expected);
  const failing = () =>
    store.update((tx) => {
      tx.delete('task', '2');
      throw new Error('changed its mind');
    });
  assert.throws(failing, /changed its mind/);
  assert.deepEqual(found(), expected);
});
