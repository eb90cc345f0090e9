import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { Client } from './client/client.ts';
import { parseHost } from './client/host.ts';
import { run } from './index.ts';

const recorded = (name: string) =>
  JSON.parse(readFileSync(new URL(`../api/testing/dockerd-20.10/${name}.json`, import.meta.url), 'utf8'));

const config = { ID: 'c', CreatedAt: '2026-11-23T23:50:44Z', Spec: { Name: 'c', Labels: { a: 'b' }, Data: 'YQ==' } };
const answers: readonly (readonly [RegExp, unknown])[] = [
  [/\/info$/, recorded('info-manager')],
  [/\/version$/, recorded('version')],
  [/\/system\/df$/, recorded('system-df')],
  [/\/containers\/json$/, recorded('containers')],
  [/\/containers\/one\/json$/, recorded('container-inspect')],
  [/\/images\/json$/, recorded('images')],
  [/\/networks$/, recorded('networks-manager')],
  [/\/volumes$/, { Volumes: [{ Name: 'v', Driver: 'local', Labels: { a: 'b' }, UsageData: { Size: 1 } }] }],
  [/\/configs$/, [config]],
  [/\/configs\//, config],
  [/\/nodes$/, recorded('nodes')],
  [/\/nodes\//, recorded('nodes')[0]],
  [/\/services$/, recorded('services-status')],
  [/\/services\//, recorded('services-status')[0]],
  [/\/tasks$/, recorded('tasks')],
];

/** @returns the value with its members at one depth replaced. Keys of maps, which are not capitalized, stay. */
function thinned(value: unknown, depth: number, gap: null | undefined): unknown {
  if (Array.isArray(value)) return value.map((item) => thinned(item, depth, gap));
  if (typeof value !== 'object' || value === null) return value;
  const thin = (key: string, item: unknown) =>
    depth === 0 && /^[A-Z]/.test(key) ? gap : thinned(item, depth - 1, gap);
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, key === 'Details' ? item : thin(key, item)]),
  );
}

const directory = mkdtempSync(join(tmpdir(), 'skein-sparse-'));
const address = `unix://${directory}/api.sock`;
let answerWith: (answer: unknown) => string;
let posted = '';
const server = createServer(async (request, response) => {
  const { pathname } = new URL(request.url ?? '/', 'http://skein');
  if (request.method === 'POST') posted = await readText(request);
  response.end(answerWith(answers.find(([path]) => path.test(pathname))?.[1]));
});

before(() => new Promise<void>((resolve) => server.listen(join(directory, 'api.sock'), resolve)));
after(() => {
  server.close();
  server.closeAllConnections();
  rmSync(directory, { recursive: true, force: true });
});

async function skein(line: string): Promise<string> {
  const out = new PassThrough();
  const text = readText(out);
  const streams = { stdin: Readable.from([]), out, err: out, signal: new AbortController().signal };
  const code = await run(line.split(' '), { ...streams, environment: { DOCKER_HOST: address } });
  out.end();
  assert.equal(code, 0, await text);
  return await text;
}

const lists = ['ps --size', 'images', 'network ls', 'volume ls', 'config ls', 'node ls', 'node ps one', 'service ls'];
const pages = ['node', 'service', 'config'].map((kind) => `${kind} inspect --pretty one`);

for (const line of [...lists, ...pages, 'info', 'version', 'system df', 'system df -v', 'port one']) {
  test(`${line} survives missing and null members`, async () => {
    for (const gap of [undefined, null]) {
      for (let depth = 0; depth < 5; depth++) {
        answerWith = (answer) => JSON.stringify(thinned(answer, depth, gap));
        // `null` is also the name of a network driver.
        const text = (await skein(line)).replace(/macvlan,? null|none +null/, '');
        assert.doesNotMatch(text, /undefined|null|NaN|\[object/i, `${gap} at depth ${depth}:\n${text}`);
      }
    }
    answerWith = () => 'null';
    await skein(line);
  });
}

test('service ls names the mode if the other modes are null', async () => {
  answerWith = () => '[{"Spec":{"Mode":{"Replicated":null,"Global":{}}}}]';
  assert.equal(await skein('service ls --format {{.Mode}}'), 'global\n');
});

test('service update sends back unknown members and integers beyond 2^53 as they came', async () => {
  answerWith = () => '{"ID":"one","Spec":{"Future":[1],"TaskTemplate":{"ForceUpdate":9007199254740993,"Later":{}}}}';
  await skein('service update --detach --force one');
  assert.match(posted, /^{"Future":\[1\],"TaskTemplate":{"ForceUpdate":9007199254740994,"Later":{},/);
});

test('a misspelt member or an unchecked one does not compile', async () => {
  answerWith = (answer) => JSON.stringify(answer);
  using client = new Client(parseHost(address));
  const node = await client.get('/nodes/one');
  // @ts-expect-error The member is `Hostname`.
  assert.equal(node.Description?.HostName, undefined);
  // @ts-expect-error `Spec` may be missing.
  assert.match(node.Spec.Role ?? '', /manager|worker/);
  // @ts-expect-error The member is `Role`.
  await client.send('/nodes/one/update', { body: { Rolle: 'worker' } });
});
