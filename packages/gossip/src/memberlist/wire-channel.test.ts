import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { Counters, silentLogger, systemRandom } from '../runtime/index.ts';
import { VirtualClock } from '../simulation/index.ts';
import type { Stream, Transport } from '../transport/index.ts';
import { decodeFrame, encodeFrame, FRAME_HEADER_SIZE, Keyring, MAX_FRAME, MessageType } from '../wire/index.ts';
import { POOL_CAPACITY } from './stream-pool.ts';
import { WireChannel } from './wire-channel.ts';

const keyring = new Keyring([new Uint8Array(16).fill(7)]);
const streamTimeout = 200;

test('incomplete large frames of strangers take a limited amount of memory, and members are still served', async () => {
  let accept: (stream: Stream) => void = () => undefined;
  const transport = {
    address: { host: '127.0.0.1', port: 7946 },
    onPacket: () => undefined,
    onStream: (handler: typeof accept) => {
      accept = handler;
    },
  } as unknown as Transport;
  const clock = new VirtualClock();
  const drops = new Counters();
  const channel = new WireChannel({
    transport,
    keyring,
    clock,
    random: systemRandom,
    logger: silentLogger,
    drops,
    streamTimeout,
    silenceTimeout: streamTimeout,
  });
  channel.receive({
    isMemberHost: (host) => host === '198.51.100.1',
    packet: () => undefined,
    user: () => undefined,
    pushPull: () => assert.fail('no push/pull was sent'),
    ping: ({ seqNo }) => ({ seqNo, payload: new Uint8Array(0) }),
  });

  let held = 0;
  let most = 0;
  const chunk = Buffer.alloc(64 * 1024);
  const begin = (host: string): void => {
    const header = Buffer.alloc(5);
    header[0] = MessageType.encrypt;
    header.writeUInt32BE(MAX_FRAME, 1);
    let taken = 0;
    let isBroken = false;
    const broken = Promise.withResolvers<never>();
    broken.promise.catch(() => undefined);
    accept({
      remote: { host, port: 1 },
      read: async () => {
        if (isBroken || taken + chunk.length > MAX_FRAME - 1) return broken.promise;
        taken += chunk.length;
        held += chunk.length;
        most = Math.max(most, held);
        return taken === chunk.length ? Buffer.concat([header, chunk.subarray(5)]) : chunk;
      },
      write: async () => undefined,
      end: () => undefined,
      destroy: () => {
        held -= taken;
        taken = 0;
        isBroken = true;
        broken.reject(new Error('broken off'));
      },
    });
  };
  for (let stream = 0; stream < 128; stream++) begin(`192.0.2.${stream % 16}`);
  for (let round = 0; round < 400; round++) await turn();
  assert.ok(most > MAX_FRAME && most <= POOL_CAPACITY + chunk.length, `${most} bytes were buffered`);

  for (const host of ['198.51.100.1', '203.0.113.1']) {
    const answer = Promise.withResolvers<Uint8Array>();
    const body = { seqNo: 1, node: '', sourceAddr: new Uint8Array(0), sourcePort: 0, sourceNode: '' };
    const ping = encodeFrame({ type: 'ping', body }, keyring, systemRandom);
    accept({
      remote: { host, port: 1 },
      read: async () => ping,
      write: async (bytes) => answer.resolve(bytes),
      end: () => undefined,
      destroy: () => answer.reject(new Error(`${host} is refused`)),
    });
    const answered = await answer.promise;
    const frame = decodeFrame(answered.subarray(0, FRAME_HEADER_SIZE), answered.subarray(FRAME_HEADER_SIZE), keyring);
    assert.equal(frame.type, 'ackResp');
  }
  await clock.advance(streamTimeout + 50);
  assert.equal(held, 0);
});
