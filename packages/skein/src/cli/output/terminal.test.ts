import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PassThrough } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { after, test } from 'node:test';
import * as fc from 'fast-check';
import { printable } from '../../base/index.ts';
import { run } from '../index.ts';

/** Sets the window's title, clears the screen with a C1 code, and begins a line of its own. */
const name = 'a\u001b]0;title\u0007\u009b2J\nforged';
const Labels = { [name]: name };
const time = '2026-01-01T00:00:00Z';
const Spec = { Name: name, Labels, Mode: { Global: {} }, TaskTemplate: { ContainerSpec: { Image: name } } };
const object = { ID: 'x', CreatedAt: time, UpdatedAt: time, Spec, Description: { Hostname: name } };
const task = { ...object, ServiceID: 'x', NodeID: 'x', Status: { State: 'failed', Err: name, Timestamp: time } };
const counts = { bytes: 1, packets: 1 };
const flow = {
  ...{ client: name, server: name, ports: [], networks: [name], clientNodes: [name], serverNodes: [name] },
  ...{ toServer: counts, toClient: counts, retransmits: 0, failedShare: 0, retransmitShare: 0, state: 'healthy' },
  connections: { attempts: 1, accepts: 1, refusals: 0, unanswered: 0, resets: 0 },
};
const flows = { seconds: 60, flows: [flow], missing: [{ node: name, reason: name }] };
const finding = { check: 'names', severity: 'error', subject: name, cause: name, remedy: name };
const coloured = '\u001b[31mred\u001b[0m\r\n';
const frame = (text: string): string => `\u0001\0\0\0\0\0\0${String.fromCharCode(text.length)}${text}`;

/** Path → answer of an engine on which everything has that name. */
const answers: Readonly<Record<string, unknown>> = {
  ...Object.fromEntries(
    ['nodes', 'services', 'secrets', 'configs'].flatMap((kind) => [
      [`/${kind}`, [object]],
      [`/${kind}/x`, object],
    ]),
  ),
  '/_ping': 'OK',
  '/info': { Name: name },
  '/events': { Type: 'network', Action: 'create', time: 1, Actor: { ID: 'x', Attributes: Labels } },
  '/networks': [{ Id: 'x', Name: name, Created: time }],
  '/volumes': { Volumes: [{ Name: name }] },
  '/tasks': [task],
  '/tasks/x': task,
  '/services/x/logs': frame(`com.docker.swarm.task.id=x,com.docker.swarm.node.id=x ${coloured}`),
  '/containers/x/json': { Id: 'x', Name: name },
  '/containers/x/logs': frame(coloured),
  '/containers/x/top': { Titles: ['CMD'], Processes: [[name]] },
  '/containers/x/changes': [{ Kind: 1, Path: name }],
  '/images/create': { id: 'layer', status: name },
  '/skein/doctor': { findings: [finding], checks: ['names'], counted: { nodes: 1 }, durationMs: 1 },
  '/skein/trace': { state: 'ok', resolution: name, tasks: [] },
  '/skein/flows': flows,
  '/skein/live': `event: cluster\ndata: ${JSON.stringify({ nodes: [], tasks: [], networks: [], services: [{ name, networks: [], ports: [] }] })}\n\n`,
};
const engine = createServer((request, response) => {
  const answer = answers[(request.url ?? '').replace(/^\/v[\d.]+|\?.*/g, '')];
  response.writeHead(answer === undefined ? 500 : 200, { 'Api-Version': '1.51' });
  response.end(typeof answer === 'string' ? answer : JSON.stringify(answer ?? { message: name }));
}).listen(0, '127.0.0.1');
await once(engine, 'listening');
after(() => engine.close());

/** @returns what a command writes to both of its streams. */
async function shown(line: string, isTTY = true): Promise<string> {
  const stream = () => Object.assign(new PassThrough(), { isTTY, columns: 200 });
  const out = stream();
  const environment = { DOCKER_HOST: `tcp://127.0.0.1:${(engine.address() as AddressInfo).port}` };
  await run(line.split(' '), { stdin: stream(), out, err: out, environment, signal: new AbortController().signal });
  return await readText(out.end());
}

function assertEscaped(output: string): void {
  assert.match(output, /a\\u001b\]0/);
  for (const code of ['\u001b]', '\u0007', '\u009b']) assert.ok(!output.includes(code), JSON.stringify(output));
}

for (const line of [
  ...['node', 'service', 'secret', 'config'].flatMap((kind) => [`${kind} ls`, `${kind} inspect --pretty x`]),
  ...['network ls', 'volume ls', 'node ps x', 'service logs x', 'container inspect x', 'top x', 'diff x'],
  ...['info', 'events', 'doctor', 'trace x y:80', 'flows', 'flows --follow', 'top'],
])
  test(`a name neither commands the terminal nor adds a line in "skein ${line}"`, async () => {
    const output = await shown(line);
    assertEscaped(output);
    assert.doesNotMatch(output, /\nforged/);
  });

test('errors and progress messages do not command the terminal', async () => {
  for (const line of ['network rm y', 'start y', 'pull x']) assertEscaped(await shown(line));
});

test('a template keeps its own colours, and its values are exact for a script', async () => {
  for (const command of ['network ls', 'container inspect x', 'info']) {
    const line = `${command} --format \u001b[1m{{.Name}}`;
    const output = await shown(line);
    assertEscaped(output);
    assert.ok(output.startsWith('\u001b[1m'));
    assert.equal(await shown(line, false), `\u001b[1m${name}\n`);
  }
});

test("a container's output and the screen's own codes stay as they are", async () => {
  assert.equal(await shown('logs x'), coloured);
  assert.ok((await shown('service logs x')).endsWith(`| ${coloured}`));
  for (const line of ['top', 'pull x']) assert.doesNotMatch(await shown(line), /\\u001b\[/);
});

test('escaped JSON has the same meaning', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'a\\"\n\u001b\u007f\u009b\u202e😀') });
  await fc.assert(fc.property(text, (each) => JSON.parse(printable(JSON.stringify(each))) === each));
});
