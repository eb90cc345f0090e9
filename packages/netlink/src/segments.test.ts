import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { challengeOf, segmentOf } from './segments.ts';

const frameOf = (packet: Uint8Array): Buffer => Buffer.concat([Buffer.alloc(14), packet]);

test('a segment keeps its ends, gets its checksum back, and loses the padding of its frame', () => {
  for (const [source = '', destination = ''] of [
    ['10.0.0.1', '192.0.2.7'],
    ['fd00::1', '2001:db8::7'],
  ]) {
    const sent = challengeOf({ source, sourcePort: 80, destination, destinationPort: 40_000 });
    const frame = Buffer.concat([frameOf(sent.packet), Buffer.alloc(6)]);
    frame.writeUInt16BE(0x1234, frame.length - 10);
    assert.deepEqual(segmentOf(frame), sent);
  }
});

test('a SYN loses its timestamp, and keeps its other options', () => {
  const { packet } = challengeOf({ source: '10.0.0.1', sourcePort: 1, destination: '10.0.0.2', destinationPort: 2 });
  // Linux's order: segment size, SACK, timestamp, nothing, window scale.
  const syn = Buffer.concat([
    packet,
    Buffer.from('020405b4 0402 080a1122334400000000 01 030307'.replaceAll(' ', ''), 'hex'),
  ]);
  syn.writeUInt16BE(syn.length, 2);
  syn[32] = 10 << 4;
  assert.equal(segmentOf(frameOf(syn))?.packet.subarray(40).toString('hex'), `020405b40402${'01'.repeat(11)}030307`);
});

test('no frame makes the reader throw', async () => {
  const { packet } = challengeOf({ source: 'fd00::1', sourcePort: 1, destination: 'fd00::2', destinationPort: 2 });
  const starts = fc.constantFrom(
    Buffer.alloc(0),
    packet.subarray(0, 7),
    Buffer.from([0x45, 0, 0, 40, 0, 0, 0, 0, 64, 6]),
  );
  await fc.assert(
    fc.property(starts, fc.uint8Array({ maxLength: 80, size: 'max' }), (start, rest) => {
      const frame = frameOf(Buffer.concat([start, rest]));
      return (segmentOf(frame)?.packet.length ?? 0) <= frame.length;
    }),
  );
});
