import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { RecordingEngine } from './testing.ts';

const Labels = { 'com.docker.stack.namespace': 'app' };
const object = (Name: string) => ({ ID: `${Name}-id`, Spec: { Name, Labels } });

async function remove(client: 'docker' | 'skein', objects: Parameters<typeof RecordingEngine.start>[1]) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-stack-'));
  await using engine = await RecordingEngine.start(directory.path, objects);
  return { ...(await engine[client](['rm', 'app'], {})), requests: engine.requests.map(({ line }) => line) };
}

test("stack rm deletes services before what they use, with docker's requests and words", async () => {
  const objects = {
    networks: [{ Id: 'app_net-id', Name: 'app_net', Scope: 'swarm', Labels }],
    configs: [object('app_config')],
    secrets: [object('app_secret')],
    services: [object('app_web'), object('app_db')],
  };
  const removal = await remove('skein', objects);
  assert.equal(removal.requests.length, 5);
  assert.deepEqual(removal, await remove('docker', objects));
});

test('stack rm of an unknown stack deletes nothing, and says so', async () => {
  const expected = { exitCode: 0, stdout: '', stderr: 'Nothing found in stack: app\n', requests: [] };
  assert.deepEqual(await remove('skein', {}), expected);
});
