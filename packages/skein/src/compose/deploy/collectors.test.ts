import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EngineClient, ServiceSpec } from '../../base/engine-api/index.ts';
import { partOf } from '../../base/testing.ts';
import { ProjectFolder } from '../testing.ts';
import { withCollectors } from './collectors.ts';
import type { Target } from './target.ts';

const logs = 'volumes: ["/var/run/docker.sock:/s:ro", "/var/lib/docker/containers:/logs:ro"]';

/** @returns the service's mode, and the first word of each message. */
async function outcome(keys: string, nodes = 2, Mode?: ServiceSpec['Mode']): Promise<string> {
  using folder = new ProjectFolder({ 'compose.yaml': `services: {a: {image: i, ${keys}}}` });
  const { stack } = await folder.load([], { compose: true });
  const services = Mode ? [{ Spec: { Name: 'app_a', Mode } }] : [];
  const client = { list: async (path: string) => (path === '/nodes' ? Array(nodes).fill({}) : services) };
  const words: string[] = [];
  const reporter = partOf<Target['reporter']>({ warn: (line) => void words.push(line.split(':')[0] ?? '') });
  const result = await withCollectors(partOf<Target>({ client: client as unknown as EngineClient, reporter }), stack);
  return [result.services.a?.deploy?.mode ?? 'one', ...words].join(' ');
}

test('a new shipper of logs runs on every node, also on those that join later', async () => {
  assert.equal(await outcome(logs), 'global Note');
  assert.equal(await outcome(logs, 1), 'global');
  assert.equal(await outcome(logs, 2, { Global: {} }), 'global');
});

test('another watcher of its node gets a warning, unless the file or the swarm leaves no choice', async () => {
  assert.equal(await outcome(logs, 2, { Replicated: {} }), 'one WARNING');
  assert.equal(await outcome(`${logs}, ports: ["80:80"]`), 'one WARNING');
  for (const path of ['/var/run/docker.sock', '/proc', '/', '/var/log/']) {
    assert.equal(await outcome(`volumes: ["${path}:/x:ro"]`), 'one WARNING');
    assert.equal(await outcome(`volumes: ["${path}:/x:ro"]`, 1), 'one');
  }
  assert.equal(await outcome(`${logs}, deploy: {mode: replicated}`), 'replicated');
  assert.equal(await outcome(`${logs}, deploy: {placement: {constraints: [node.role==manager]}}`), 'one');
  assert.equal(await outcome('volumes: ["/etc/localtime:/x:ro", "/var/log/app:/y"]'), 'one');
});
