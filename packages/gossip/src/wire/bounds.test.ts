/** For any input, each decoder returns or throws a WireError within limited time and memory. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { create, toBinary } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { protobufCodec } from '../networkdb/codec.ts';
import { GossipMessageSchema } from '../networkdb/gen/networkdb_pb.js';
import { decrypt } from './crypt.ts';
import { WireError } from './errors.ts';
import { decodePacket, FRAME_HEADER_SIZE, frameLength, Keyring, MAX_DECOMPRESSED } from './index.ts';
import { compress, decompress } from './lzw.ts';
import { compressed, MessageType, pushPullHeader } from './messages.ts';
import { Reader, Writer } from './msgpack.ts';
import { decodeStreamMessage } from './stream.ts';

const plainRing = new Keyring();
/** Generous, because the slowest decoder decompresses 40 MiB. */
const slowestMs = 5_000;
const mostMemory = 256 * 1024 * 1024;

const fixture = JSON.parse(readFileSync(join(import.meta.dirname, 'fixtures/dockerd-20.10.json'), 'utf8')) as {
  keys: string[];
  exchanges: { transport: string; bytes: string }[];
};
const ring = new Keyring(fixture.keys.map((key) => Buffer.from(key, 'hex')));
/** dockerd's messages after decryption, so that changes to them reach the decoders. */
const samples = fixture.exchanges.map(({ transport, bytes }) => {
  const data = Buffer.from(bytes, 'hex');
  if (transport === 'udp') return decrypt(data, ring);
  return decrypt(data.subarray(FRAME_HEADER_SIZE), ring, data.subarray(0, FRAME_HEADER_SIZE));
});

const decoders: Readonly<Record<string, (bytes: Uint8Array) => unknown>> = {
  packet: (bytes) => decodePacket(bytes, plainRing),
  'encrypted packet': (bytes) => decodePacket(bytes, ring),
  stream: (bytes) => decodeStreamMessage(bytes),
  'frame header': (bytes) => frameLength(bytes),
  networkdb: (bytes) => protobufCodec.decode(bytes),
  lzw: (bytes) => decompress(bytes, MAX_DECOMPRESSED),
  msgpack: (bytes) => compressed.decode(new Reader(bytes)),
};

function survives(bytes: Uint8Array): void {
  for (const [name, decode] of Object.entries(decoders)) {
    try {
      decode(bytes);
    } catch (error) {
      assert.ok(error instanceof WireError, `${name}: ${String(error)} for ${Buffer.from(bytes).toString('hex')}`);
    }
  }
}

/** Runs `action` and checks how much processor time and memory it took. */
async function bounded(action: () => Promise<void> | void): Promise<void> {
  const before = { time: process.cpuUsage(), memory: process.memoryUsage().rss };
  await action();
  const { user, system } = process.cpuUsage(before.time);
  const took = (user + system) / 1000;
  const grew = process.memoryUsage().rss - before.memory;
  assert.ok(took < slowestMs, `${took} ms`);
  assert.ok(grew < mostMemory, `${grew} bytes`);
}

test("every truncated prefix of dockerd's messages is decoded or refused", async () => {
  await bounded(() => {
    for (const sample of samples) for (let end = 0; end < sample.length; end++) survives(sample.subarray(0, end));
  });
});

test("dockerd's messages with changed, repeated and missing bytes are decoded or refused", async () => {
  const sample = fc.constantFrom(...samples);
  const edit = fc.record({ at: fc.nat(2_000), with: fc.uint8Array({ maxLength: 6 }), skip: fc.nat(6) });
  await bounded(async () => {
    await fc.assert(
      fc.property(sample, fc.array(edit, { minLength: 1, maxLength: 4 }), (original, edits) => {
        let bytes = Buffer.from(original);
        for (const { at, with: insert, skip } of edits) {
          const place = at % (bytes.length + 1);
          bytes = Buffer.concat([bytes.subarray(0, place), insert, bytes.subarray(place + skip)]);
        }
        survives(bytes);
      }),
      { numRuns: 1_500 },
    );
  });
});

test('a length beyond the end of the input allocates no memory', async () => {
  const huge = ['df7fffffff', 'dd7fffffff', 'c6ffffffff', 'dbffffffff', 'deffff', 'dcffff'];
  await bounded(() => {
    for (const hex of huge) {
      for (const prefix of ['', '06', '08', '09', '0d', '00', '81a3427566', '81a15e', '0983a3427566'])
        survives(Buffer.from(prefix + hex, 'hex'));
    }
    // A push/pull of 2^32 - 1 nodes, and a user message of as many bytes.
    survives(
      Buffer.from(
        '0683a54e6f646573ceffffffffac557365725374617465 4c656eceffffffffa44a6f696ec2'.replace(' ', ''),
        'hex',
      ),
    );
    survives(Buffer.from('0881aa557365724d73674c656eceffffffff', 'hex'));
    survives(Buffer.from('07ff', 'hex'));
  });
});

test('decompression bombs, deeply nested msgpack and nested compression are refused', async () => {
  await bounded(() => {
    assert.throws(() => decompress(compress(new Uint8Array(MAX_DECOMPRESSED + 1)), MAX_DECOMPRESSED), {
      code: 'too-large',
    });
    survives(Buffer.alloc(100_000, 0x91));
    survives(Buffer.concat([Buffer.of(6), Buffer.alloc(100_000, 0x81)]));
    let nested: Uint8Array = Buffer.of(8, 1);
    for (let depth = 0; depth < 50; depth++) {
      const writer = new Writer();
      writer.byte(9);
      compressed.encode({ algo: 0, buf: compress(nested) }, writer);
      nested = writer.finish();
    }
    survives(nested);
    let compound: Buffer = Buffer.of(8, 1);
    for (let depth = 0; depth < 100; depth++)
      compound = Buffer.concat([Buffer.of(7, 1, compound.length >> 8, compound.length & 0xff), compound]);
    survives(compound);
  });
});

test('a message of millions of empty parts is refused before it fills the memory', async () => {
  const nodes = new Writer();
  nodes.byte(MessageType.pushPull);
  const count = 30_000_000;
  pushPullHeader.encode({ nodes: count, userStateLen: 0, join: false }, nodes);
  const pushPull = Buffer.concat([nodes.finish(), Buffer.alloc(count, 0x80)]);
  await bounded(() => assert.throws(() => decodeStreamMessage(pushPull), { code: 'too-large' }));
  // An empty field, repeated: networks of a push/pull, parts of a compound, unknown fields.
  for (const [type, field] of [
    [3, 0x12],
    [5, 0x0a],
    [5, 0x7a],
  ] as const) {
    const data = Buffer.alloc(count, Buffer.of(field, 0));
    const message = toBinary(GossipMessageSchema, create(GossipMessageSchema, { type, data }));
    await bounded(() => assert.throws(() => protobufCodec.decode(message), { code: 'too-large' }));
  }
});

test('the parts of a packet cannot be compressed one by one', () => {
  const writer = new Writer();
  writer.byte(MessageType.compress);
  compressed.encode({ algo: 0, buf: compress(new Uint8Array(10_000_000)) }, writer);
  const bomb = writer.finish();
  const count = Math.floor(60_000 / bomb.length);
  const lengths = Buffer.alloc(count * 2);
  for (let part = 0; part < count; part++) lengths.writeUInt16BE(bomb.length, part * 2);
  const packet = Buffer.concat([Buffer.of(MessageType.compound, count), lengths, ...Array(count).fill(bomb)]);
  assert.deepEqual(
    decodePacket(packet, plainRing).errors.map(({ code }) => code),
    Array(count).fill('unsupported'),
  );
  assert.throws(() => decodePacket(bomb, plainRing), { code: 'too-large' });
});
