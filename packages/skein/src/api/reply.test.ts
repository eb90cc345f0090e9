import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { NodeSchema } from '../base/swarmkit/gen/objects_pb.js';
import { always, table } from './convert/codec.ts';
import { text } from './convert/values.ts';
import { get, json } from './reply.ts';

test('a table with a misspelt or wrongly typed member encodes, but its route fails the type check', () => {
  const node = create(NodeSchema, { id: 'one' });
  const right = table(NodeSchema, [always('ID', 'id', text)]).encode(node);
  const misspelt = table(NodeSchema, [always('ID', 'id', text), always('Id', 'id', text)]).encode(node);
  const mistyped = table(NodeSchema, [always('Version', 'id', text)]).encode(node);
  assert.deepEqual([right, misspelt, mistyped], [{ ID: 'one' }, { ID: 'one', Id: 'one' }, { Version: 'one' }]);
  get('/nodes/:id', () => json(right));
  // @ts-expect-error The model has no member Id.
  get('/nodes/:id', () => json(misspelt));
  // @ts-expect-error Version is an object.
  get('/nodes/:id', () => json(mistyped));
});
