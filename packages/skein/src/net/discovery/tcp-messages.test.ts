import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { frame, MessageReader } from './tcp-messages.ts';

test('a stream is split into its messages, whatever the sizes of its chunks', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.uint8Array({ minLength: 12, maxLength: 300 })),
      fc.array(fc.integer({ min: 1, max: 50 })),
      (messages, cuts) => {
        const stream = Buffer.concat(messages.map(frame));
        const reader = new MessageReader();
        const read: Uint8Array[] = [];
        let offset = 0;
        for (const cut of cuts) {
          read.push(...reader.read(stream.subarray(offset, offset + cut)));
          offset += cut;
        }
        read.push(...reader.read(stream.subarray(offset)));
        assert.deepEqual(
          read.map((message) => Buffer.from(message).toString('hex')),
          messages.map((message) => Buffer.from(message).toString('hex')),
        );
      },
    ),
  );
});

test('a message that is too long, or shorter than a DNS header, is refused as soon as its length arrives', () => {
  for (const size of [0, 11, 513, 0xffff]) {
    assert.throws(
      () => new MessageReader(512).read(Buffer.from([size >> 8, size & 0xff])),
      RangeError,
      `${size} bytes`,
    );
  }
});
