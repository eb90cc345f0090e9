/** After a restore of the managers, only the owner in a copy's identity tells a new slot where its data is. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import {
  ExpectedVolumeSchema,
  VolumeClaim_Need as Need,
  VolumeClaim_Role as Role,
  TaskSchema,
} from '../../base/swarmkit/gen/objects_pb.js';
import { admit, checkCopy } from './volume-check.ts';
import { checkSource } from './volume-move.ts';

const facts = { exists: true, identity: { data: 'a', generation: 1, owner: 'db.1' }, removals: [] };
const chosen = { volume: 'data', data: 'a', generation: 2, need: Need.CHOSEN };
const renewed = { data: 'a', generation: 2, owner: 'db.1', earlier: [1] };

test('a chosen copy keeps its owner when a move begins', () => {
  const successor = { how: 'moved', nodeId: 'n2', node: 'host-n2', generation: 3 } as const;
  assert.deepEqual(checkSource(chosen, facts, { move: 'm', successor, sealedAt: undefined }), { identity: renewed });
});

test('a chosen copy keeps its owner until another writer starts', () => {
  const task = create(TaskSchema, { slot: 1n, serviceAnnotations: { name: 'other' } });
  const start = (role: Role) => admit(task, create(ExpectedVolumeSchema, { ...chosen, role }), facts, 'start', 'b');
  assert.deepEqual(start(Role.READER), { change: renewed });
  assert.deepEqual(start(Role.JOB), { change: renewed });
  assert.deepEqual(start(Role.WRITER), { change: { ...renewed, owner: 'other.1', writers: { 'other.1': 2 } } });
});

test('an empty copy, and one that continues other data, do not get the former owner', () => {
  assert.deepEqual(checkCopy({ ...chosen, need: Need.EMPTY }, facts, ''), {
    identity: { data: 'a', generation: 2 },
    setsAside: true,
  });
  assert.deepEqual(checkCopy({ ...chosen, data: 'b' }, facts, ''), {
    identity: { data: 'b', generation: 2, earlier: [1] },
    setsAside: false,
  });
});
