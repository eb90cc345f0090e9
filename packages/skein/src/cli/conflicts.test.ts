import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { json, text } from 'node:stream/consumers';
import { test } from 'node:test';
import { run } from './index.ts';

/** swarmkit's manager/state/store/memory.go: ErrSequenceConflict. */
const message = 'rpc error: code = Unknown desc = update out of sequence';
const spec = {
  Name: 'one',
  Role: 'worker',
  Labels: { a: '1' },
  Mode: { Replicated: { Replicas: 1 } },
  TaskTemplate: {},
};

/** Runs a command while the object changes before each of its first writes. */
async function race(line: string, losses: number, meanwhile: object = {}) {
  const object = { ID: 'one', Version: { Index: 7 }, Spec: spec };
  const writes: unknown[] = [];
  await using server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://skein');
    if (!pathname.endsWith('/update')) return void response.end(JSON.stringify(object));
    if (writes.push(await json(request)) <= losses)
      Object.assign(object, { Version: { Index: object.Version.Index + 1 }, Spec: { ...spec, ...meanwhile } });
    const isLatest = searchParams.get('version') === String(object.Version.Index);
    response.writeHead(isLatest ? 200 : 500).end(JSON.stringify(isLatest ? {} : { message }));
  });
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-conflicts-'));
  const socket = join(directory.path, 'api.sock');
  await once(server.listen(socket), 'listening');
  const out = new PassThrough();
  const streams = { stdin: Readable.from([]), out, err: out, signal: new AbortController().signal };
  const code = await run(line.split(' '), { ...streams, environment: { DOCKER_HOST: `unix://${socket}` } });
  return { code, writes, output: await text(out.end()) };
}

for (const line of [
  'node update --availability drain one',
  'node promote one',
  'service update --detach --force --label-rm a one',
  'service scale --detach one=3',
  'service rollback --detach one',
  'swarm update --task-history-limit 3',
]) {
  test(`${line} writes the same spec again if only the status has changed`, async () => {
    const [wanted] = (await race(line, 0)).writes;
    const { code, writes, output } = await race(line, 2);
    assert.equal(code, 0, output);
    assert.deepEqual(writes, [wanted, wanted, wanted]);
  });

  test(`${line} does not undo somebody else's change`, async () => {
    const { code, writes, output } = await race(line, 1, { Labels: { a: '1', b: '2' } });
    assert.deepEqual([code, writes.length], [1, 1]);
    assert.match(output, /update out of sequence/);
  });
}

test('an update gives up if the status changes all the time', async () => {
  const { code, writes, output } = await race('node promote one', 1000);
  assert.deepEqual([code, writes.length], [1, 5]);
  assert.match(output, /update out of sequence/);
});
