/** A context that knows all managers. A script stands for ssh; e2e/core/laptop.long.ts has real servers. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { run } from '../index.ts';
import { managersAmong } from './managers.ts';

/** The file of a host has its port, or says how it fails. */
const ssh = `#!/bin/bash
port=$(<"$(dirname "$0")/\${@: -2:1}")
case $port in silent) exec sleep 60 ;; refuses) echo 'Connection refused' >&2; exit 255 ;; esac
exec 3<>/dev/tcp/127.0.0.1/$port 4<&0
cat <&4 >&3 2>/dev/null &
exec cat <&3`;

const nodeOf = (name: string, Role = 'manager') => ({
  ID: `id-${name}`,
  Description: { Hostname: name },
  Spec: { Role, Labels: { 'skein.ssh': `ssh://root@${name}` } },
});

async function connected(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-managers-'));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'ssh'), ssh, { mode: 0o755 });
  const swarm = { nodes: ['a', 'b', 'c'].map((name) => nodeOf(name)), changes: [] as string[], moved: '' };
  for (const name of ['a', 'b', 'c', 'd']) {
    const server = createServer((request, response) => {
      const path = request.url?.replace(/^\/v[\d.]+|\?.*/g, '');
      const isManager = swarm.nodes.some(({ ID, Spec }) => ID === `id-${name}` && Spec.Role === 'manager');
      if (request.method !== 'GET') swarm.changes.push(`${name} ${path}`);
      if (path === '/services/cut') return void request.socket.destroy();
      const NodeID = swarm.moved === name ? 'other' : `id-${name}`;
      const answers = { '/nodes': swarm.nodes, '/info': { Swarm: { NodeID, ControlAvailable: isManager } } };
      const refuses = path === '/swarm' && !isManager;
      const message = 'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" and try again.';
      response.writeHead(refuses ? 503 : 200, {
        'Api-Version': '1.44',
        Swarm: isManager ? 'active/manager' : 'inactive',
      });
      response.end(JSON.stringify(refuses ? { message } : (answers[path as '/nodes'] ?? {})));
    }).listen(0, '127.0.0.1');
    t.after(() => server.close().closeAllConnections());
    await once(server, 'listening');
    writeFileSync(join(directory, name), String((server.address() as AddressInfo).port));
  }
  const environment = { DOCKER_CONFIG: directory, PATH: `${directory}:${process.env.PATH}` };
  const skein = async (line: string) => {
    const [out, err] = [new PassThrough(), new PassThrough()];
    const code = await run(line.split(' '), { stdin: Readable.from([]), out, err, environment, signal: t.signal });
    return { code, out: await readText(out.end()), err: await readText(err.end()) };
  };
  assert.deepEqual(await skein('cluster connect ssh://root@a'), {
    code: 0,
    out: 'b: checking\nc: checking\nThe current context is now "cluster", which leads to ssh://root@a\n',
    err: '',
  });
  const fail = (name: string, how: 'silent' | 'refuses') => writeFileSync(join(directory, name), how);
  return { swarm, skein, fail, environment };
}

test('a command about the swarm reaches the next manager, and one about a node does not', async (t) => {
  const { swarm, skein, fail, environment } = await connected(t);
  assert.equal((await skein('service rm one')).err, '');
  fail('a', 'silent');
  fail('b', 'silent');
  assert.deepEqual(await skein('service rm two'), {
    code: 0,
    out: 'two\n',
    err: 'WARNING: ssh://root@a does not answer as a manager, so this command uses ssh://root@c\n',
  });
  fail('a', 'refuses');
  for (const line of ['volume rm data', 'swarm leave --force', 'system prune -f', 'node rm self'])
    assert.match((await skein(line)).err, /refused\n.* Choose another with --host: ssh:..root@b, ssh:..root@c/, line);
  assert.deepEqual(swarm.changes, ['a /services/one', 'c /services/two']);
  const words = ['context', 'inspect', '--format={{.Endpoints.docker.Host}}', 'cluster'];
  assert.equal(String(execFileSync('docker', words, { env: environment })), 'ssh://root@a\n');
});

test('a change whose answer is lost is not sent again', async (t) => {
  const { swarm, skein } = await connected(t);
  assert.equal((await skein('service rm cut')).code, 1);
  assert.deepEqual(swarm.changes, ['a /services/cut']);
});

test('the list follows the swarm, and a host of another swarm gets no command', async (t) => {
  const { swarm, skein, fail } = await connected(t);
  swarm.nodes = [nodeOf('a', 'worker'), nodeOf('b'), nodeOf('d')];
  await skein('service rm one');
  fail('b', 'refuses');
  await skein('service rm two');
  swarm.moved = 'd';
  const { code, err } = await skein('service rm three');
  assert.match(
    err,
    /^no manager of the cluster answers:\n.*@a is not a manager\n.*refused\n.*@d is not a manager of this/,
  );
  assert.deepEqual([code, swarm.changes], [1, ['b /services/one', 'd /services/two']]);
  assert.match(
    (await skein('-H ssh://a swarm unlock-key')).err + (await skein('-H ssh://a swarm ca')).err,
    /manager\. Choose a/,
  );
  assert.match((await skein('cluster connect ssh://root@a')).err, /^a is not a working manager/);
});

test('someone with another login keeps it on all managers', () => {
  const nodes = [nodeOf('a'), nodeOf('b'), nodeOf('c', 'worker'), { ID: 'plain', Spec: { Role: 'manager' } }];
  assert.deepEqual(managersAmong(nodes, 'ssh://bob@a'), { 'id-a': 'ssh://bob@a', 'id-b': 'ssh://bob@b' });
  assert.deepEqual(managersAmong(nodes, 'ssh://root@c'), { 'id-a': 'ssh://root@a', 'id-b': 'ssh://root@b' });
});
