/** Sessions in each shape of request, however the network cuts them into packets. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { PassThrough } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import * as fc from 'fast-check';
import { FakeEngine, fakeOverlay } from './testing/fake-engine.ts';

const upgrade = 'Connection: Upgrade\r\nUpgrade: tcp\r\n';
const json = '{"Tty":true}';
const bodies = [
  `Content-Length: ${json.length}\r\n\r\n${json}`,
  `Transfer-Encoding: chunked\r\n\r\n5;a=b\r\n${json.slice(0, 5)}\r\n7\r\n${json.slice(5)}\r\n0\r\n\r\n`,
];

async function head(engine: FakeEngine): Promise<string> {
  const spec = { Cmd: ['cat'], Tty: true, AttachStdin: true, AttachStdout: true };
  const { Id } = (await engine.request('POST', '/containers/one/exec', spec)).json as { Id: string };
  return `POST /exec/${Id}/start HTTP/1.1\r\nHost: docker\r\nContent-Type: application/json\r\n`;
}

test('input arrives whole, with the request and after it', async () => {
  await using engine = await FakeEngine.start();
  engine.addContainer('1'.repeat(64), 'one', fakeOverlay());
  const shape = fc.tuple(fc.constantFrom(upgrade, ''), fc.constantFrom(...bodies));
  const early = fc.constantFrom('', 'early ', 'PO box ', '{}\r\n');
  const cuts = fc.uniqueArray(fc.integer({ min: 1, max: 30 }), { maxLength: 3 });
  await fc.assert(
    fc.property(shape, early, cuts, async (parts, input, fromEnd) => {
      const request = (await head(engine)) + parts.join('');
      const socket = connect(engine.socketPath);
      const answer = text(socket);
      let sent = 0;
      for (const cut of fromEnd.toSorted((a, b) => b - a)) {
        socket.write(request.slice(sent, -cut));
        sent = request.length - cut;
        await delay(3);
      }
      const begun = once(socket, 'readable');
      socket.write(request.slice(sent) + input);
      await begun;
      socket.end('GET / HTTP/1.1\r\n\r\n');
      assert.equal((await answer).replace(/^HTTP.*?\r\n\r\n/s, ''), `${input}GET / HTTP/1.1\r\n\r\n`);
    }),
    { numRuns: 150 },
  );
});

test('malformed chunks are rejected', async () => {
  await using engine = await FakeEngine.start();
  engine.addContainer('1'.repeat(64), 'one', fakeOverlay());
  for (const pause of [0, 20]) {
    const socket = connect(engine.socketPath);
    socket.write(`${await head(engine)}Transfer-Encoding: chunked\r\n\r\n${pause ? '' : 'x\r\n'}`);
    if (pause) await delay(pause).then(() => socket.write('x\r\n'));
    assert.match(await text(socket), /^HTTP\/1.1 400 /);
  }
});

test("an attach has dockerode's input, which is not in the chunks that it announces", async () => {
  await using engine = await FakeEngine.start();
  engine.addContainer('1'.repeat(64), 'one', fakeOverlay());
  Object.assign((await engine.runtime.inspect('1'.repeat(64))).Config, { OpenStdin: true, StdinOnce: true });
  engine.runtime.attach = async () => {
    const cat = new PassThrough();
    return { stdin: cat, stdout: cat, stderr: undefined };
  };
  for (const headers of [upgrade, ''])
    for (const input of ['typed', 'cafe', '1\r\na\r\n0\r\n\r\n', 'x'.repeat(1_000_000)]) {
      const socket = connect(engine.socketPath);
      const answer = buffer(socket);
      const begun = once(socket, 'readable');
      const line = 'POST /containers/one/attach?stream=1&stdin=1&stdout=1 HTTP/1.1';
      socket.write(`${line}\r\nHost: docker\r\n${headers}Transfer-Encoding: chunked\r\n\r\n`);
      await begun;
      socket.end(input);
      const bytes = await answer;
      let output = '';
      for (let at = bytes.indexOf('\r\n\r\n') + 4; at < bytes.length; at += 8 + bytes.readUInt32BE(at + 4))
        output += bytes.subarray(at + 8, at + 8 + bytes.readUInt32BE(at + 4));
      assert.equal(output, input);
    }
});

test('a client that leaves within the body loses its connection at once', { timeout: 20_000 }, async () => {
  await using engine = await FakeEngine.start();
  engine.addContainer('1'.repeat(64), 'one', fakeOverlay());
  const socket = connect(engine.socketPath).end(`${await head(engine)}${upgrade}Content-Length: 9\r\n\r\n{`);
  assert.doesNotMatch(await text(socket), /^HTTP\/1.1 (101|200) /);
});
