import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { test } from 'node:test';
import { FakeEngine } from '../testing/fake-engine.ts';
import { noBuildKit } from './no-buildkit.ts';

test('calls for BuildKit fail with the remedy, and clients that leave early do no harm', async () => {
  await using engine = await FakeEngine.start();
  const upgraded = async (): Promise<Socket> => {
    const socket = connect(engine.socketPath).on('error', () => undefined);
    socket.write('POST /grpc HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n');
    await once(socket, 'readable');
    const received: Buffer = socket.read();
    assert.match(received.toString('latin1'), /^HTTP\/1\.1 101 /);
    socket.unshift(received.subarray(received.indexOf('\r\n\r\n') + 4));
    return socket;
  };
  (await upgraded()).destroy();
  const confused = (await upgraded()).resume().end('this is not the preface of HTTP/2');
  await new Promise((resolve) => confused.once('close', resolve));

  const socket = await upgraded();
  const client = connectHttp2('http://docker', { createConnection: () => socket });
  const [headers] = await once(client.request({ ':method': 'POST', ':path': '/Control/Info' }).end(), 'response');
  client.destroy();
  assert.deepEqual([headers['grpc-status'], decodeURI(headers['grpc-message'])], ['9', noBuildKit]);
  assert.equal((await engine.request('POST', '/grpc')).status, 501);
});
