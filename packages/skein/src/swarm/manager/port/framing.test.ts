import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientHttp2Stream, connect } from 'node:http2';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { Code, createClient } from '@connectrpc/connect';
import {
  Dispatcher,
  HeartbeatRequestSchema,
  HeartbeatResponseSchema,
} from '../../../base/swarmkit/gen/dispatcher_pb.js';
import { defaultLimits } from './limits.ts';
import { connectNode, joinTestCluster, startTestCluster } from './testing/port.ts';

/** gRPC over HTTP/2, "Length-Prefixed-Message". */
const framed = (message: Uint8Array, flags = 0) =>
  Buffer.concat([Buffer.of(flags, 0, 0, message.length >> 8, message.length & 0xff), message]);

test('a heartbeat is answered however it is framed, and a broken one gets an error', { timeout: 60_000 }, async (t) => {
  const cluster = await startTestCluster(t, {
    limits: { ...defaultLimits, nodeCalls: { ...defaultLimits.nodeCalls, calls: 8 } },
  });
  const { credentials } = await joinTestCluster(t, cluster);
  const messages = createClient(Dispatcher, connectNode(t, cluster, credentials).transport).session({});
  const { sessionId } = (await messages[Symbol.asyncIterator]().next()).value;
  const tls = { cert: credentials.certificate, key: credentials.key, rejectUnauthorized: false };
  const session = connect(`https://${cluster.address}`, tls);
  t.after(() => session.destroy());
  const open = (headers = {}) =>
    session.request({
      ':method': 'POST',
      ':path': '/docker.swarmkit.v1.Dispatcher/Heartbeat',
      'content-type': 'application/grpc',
      ...headers,
    });
  const outcome = async (stream: ClientHttp2Stream) => {
    const [seen, chunks] = [{}, [] as Buffer[]] as [Record<string, string>, Buffer[]];
    for (const event of ['response', 'trailers']) stream.on(event, (headers) => Object.assign(seen, headers));
    await once(
      stream.on('data', (chunk: Buffer) => chunks.push(chunk)),
      'close',
    );
    if (seen['grpc-status'] !== '0') return `${Code[Number(seen['grpc-status'])]}`;
    return fromBinary(HeartbeatResponseSchema, Buffer.concat(chunks).subarray(5)).period ? 'period' : 'empty';
  };
  const request = (fields = {}) =>
    toBinary(HeartbeatRequestSchema, create(HeartbeatRequestSchema, { sessionId, ...fields }));
  const whole = framed(request());

  assert.equal(await outcome(open().end(whole)), 'period');
  for (const cut of [1, 5, 10]) {
    const stream = open();
    stream.write(whole.subarray(0, cut));
    await sleep(20);
    assert.equal(await outcome(stream.end(whole.subarray(cut))), 'period', `cut after ${cut} bytes`);
  }
  assert.equal(await outcome(open({ 'grpc-encoding': 'identity' }).end(whole)), 'period');
  assert.equal(await outcome(open().end(framed(request({ unfit: { subject: 'x'.repeat(2_000) } })))), 'period');
  assert.equal(await outcome(open().end(framed(request({ sessionId: 'another' })))), 'InvalidArgument');
  assert.equal(await outcome(open({ forwarded_cert: 'true' }).end(whole)), 'PermissionDenied');
  assert.equal(await outcome(open().end(framed(Buffer.of(0xff)))), 'Internal');
  assert.equal(await outcome(open().end(framed(gzipSync(request()), 1))), 'Internal');
  assert.equal(await outcome(open().end()), 'Unimplemented');
  assert.equal(await outcome(open().end(Buffer.concat([whole, whole]))), 'Unimplemented');

  // Calls that their client gives up do not keep its budget.
  for (let call = 0; call < 20; call++) {
    const stream = open().on('error', () => undefined);
    await new Promise((resolve) => session.ping(resolve));
    stream.destroy();
  }
  assert.equal(await outcome(open().end(whole)), 'period');
});
