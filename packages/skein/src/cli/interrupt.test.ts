/** What Ctrl-C and SIGTERM do, with a daemon that never answers most requests. */
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Duplex, PassThrough } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { eventually } from '../base/testing.ts';
import { Interruption, run } from './index.ts';

const running = { State: { Running: true }, Config: { OpenStdin: false, Tty: false } };

/** Runs a command and presses Ctrl-C at the request or output `moment`. @returns its exit code and requests. */
async function interrupt(
  context: TestContext,
  words: string,
  moment: string,
  signal: 'SIGINT' | 'SIGTERM' = 'SIGINT',
  exit = '{"StatusCode":7}',
) {
  const pressed = new AbortController();
  const requests: string[] = [];
  const happens = (event: string): void => {
    if (event.includes(moment)) pressed.abort(new Interruption(signal));
  };
  const process = Promise.withResolvers<Duplex>();
  const killed = Promise.withResolvers<void>();
  const server = createServer((request, response) => {
    const line = `${request.method} ${request.url?.replace(/^\/v[\d.]+/, '')}`;
    requests.push(line);
    if (line === 'GET /_ping') response.setHeader('Api-Version', '1.41').end();
    else if (line === 'POST /containers/create') response.end('{"Id":"c"}');
    else if (line === 'GET /containers/c/json') response.end(JSON.stringify(running));
    else if (line === 'POST /containers/c/start') response.end();
    else if (line.startsWith('POST /containers/c/kill')) {
      response.end();
      killed.resolve();
      void process.promise.then((socket) => socket.end());
    } else if (line.startsWith('POST /containers/c/wait')) {
      response.flushHeaders();
      void killed.promise.then(() => response.end(exit));
    }
    happens(line);
  });
  server.on('upgrade', (_request, socket) => {
    process.resolve(socket);
    socket.once('end', () => socket.end());
    socket.resume().write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
    socket.write(Buffer.from([1, 0, 0, 0, 0, 0, 0, 5, ...Buffer.from('hello')]));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  context.after(() => {
    server.close();
    server.closeAllConnections();
    void process.promise.then((socket) => socket.destroy());
  });
  const out = new PassThrough().on('data', (text) => happens(String(text)));
  const environment = { DOCKER_HOST: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}` };
  const stdin = new PassThrough();
  stdin.write('the beginning');
  const streams = { stdin, out, err: out, environment, signal: pressed.signal };
  const code = await run(words.split(' '), streams);
  const isIdle = async () => (await promisify(server.getConnections.bind(server))()) === 0 || undefined;
  await eventually('the client has closed its connections', isIdle);
  return { code, requests };
}

const waiting: readonly (readonly [command: string, moment: string])[] = [
  ['stop slow', 'POST /containers/slow/stop'],
  ['rm slow', 'DELETE /containers/slow'],
  ['load', 'POST /images/load'],
  ['exec c sleep 100', 'POST /containers/c/exec'],
  ['system prune', 'Are you sure'],
];
for (const [command, moment] of waiting) {
  test(`Ctrl-C ends skein ${command} with exit code 130`, async (t) => {
    const { code, requests } = await interrupt(t, command, moment);
    assert.equal(code, 130);
    assert.ok(!requests.some((line) => line.includes('/prune')), requests.join('\n'));
  });
}

test('Ctrl-C ends skein secret create while it reads standard input', async () => {
  const pressed = new AbortController();
  const [out, environment] = [new PassThrough(), {}];
  const streams = { stdin: new PassThrough(), out, err: out, environment, signal: pressed.signal };
  const code = run(['secret', 'create', 'key', '-'], streams);
  setImmediate(() => pressed.abort());
  assert.equal(await code, 130);
});

for (const command of ['attach c', 'start -a c', 'run ubuntu']) {
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    test(`skein ${command} sends ${signal} to the container, and returns its exit code`, async (t) => {
      const { code, requests } = await interrupt(t, command, 'hello', signal);
      assert.ok(requests.includes(`POST /containers/c/kill?signal=${signal}`), requests.join('\n'));
      assert.equal(code, 7);
    });
  }
}

test('skein run fails if its wait ends without an exit code', async (t) => {
  assert.equal((await interrupt(t, 'run ubuntu', 'hello', 'SIGINT', '')).code, 1);
  assert.equal((await interrupt(t, 'run ubuntu', 'hello', 'SIGINT', '{"StatusCode":0}')).code, 0);
});

test('skein run stops the container after Ctrl-C during its start', async (t) => {
  const { code, requests } = await interrupt(t, 'run ubuntu', 'POST /containers/c/start');
  assert.ok(requests.includes('POST /containers/c/kill?signal=SIGINT'), requests.join('\n'));
  assert.equal(code, 7);
});

for (const command of ['attach --sig-proxy=false c', 'run --sig-proxy=false ubuntu']) {
  test(`skein ${command} only detaches after Ctrl-C`, async (t) => {
    const { code, requests } = await interrupt(t, command, 'hello');
    assert.ok(!requests.some((line) => line.includes('/kill')), requests.join('\n'));
    assert.equal(code, 130);
  });
}

test('a command that SIGTERM ends has the exit code 143', async (t) => {
  assert.equal((await interrupt(t, 'stop slow', '/stop', 'SIGTERM')).code, 143);
});
