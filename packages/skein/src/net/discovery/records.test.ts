import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { NetworkDB, protobufCodec } from '@skein/gossip';
import { EndpointRecordSchema } from './gen/agent_pb.js';
import { writeRecord } from './records.ts';

// dockerd 26.1 logs "Unexpected update table event" for any other update, and then lacks the task's names.
test('only a disabled record travels as an update', async () => {
  const sent: string[] = [];
  const encode: typeof protobufCodec.encode = (message) => {
    if (message.type === 'table') sent.push(message.body.type);
    return protobufCodec.encode(message);
  };
  await using gossip = new NetworkDB({ bindAddress: '127.0.0.1', port: 0, codec: { ...protobufCodec, encode } });
  await gossip.start();
  await gossip.joinNetwork('n');
  for (const fields of [{ warmsUp: true }, {}, {}, { serviceDisabled: true }, {}])
    writeRecord(gossip, 'n', 'e', create(EndpointRecordSchema, { name: 'web.1.a', ...fields }));
  assert.deepEqual(sent, ['create', 'create', 'update', 'create']);
});
