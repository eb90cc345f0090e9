import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { it } from 'node:test';
import { listen } from './socket.ts';

it('keeps serving after it could not accept a connection for lack of file descriptors', async () => {
  const server = createServer();
  const errors: Error[] = [];
  await listen(server, { host: '127.0.0.1', port: 0 }, (error) => errors.push(error));
  // An event without a listener is thrown, and would end the daemon.
  server.emit('error', new Error('accept EMFILE'));
  assert.deepEqual(
    errors.map(({ message }) => message),
    ['accept EMFILE'],
  );
  server.close();
});
