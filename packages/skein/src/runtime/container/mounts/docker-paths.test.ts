import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { withOwnPath } from './docker-paths.ts';

test("dockerd's paths lead to Skein's volumes and logs, unless the host has data there", async (context) => {
  const top = mkdtempSync(join(tmpdir(), 'skein-docker-paths-'));
  context.after(() => rmSync(top, { recursive: true }));
  const make = (path: string) => mkdirSync(join(top, path), { recursive: true });
  const bound = async (path: string, ReadOnly = true) => {
    const mount = { Type: 'bind', Source: `${top}/${path}`, Target: '/mnt', ReadOnly } as const;
    return (await withOwnPath(mount, `${top}/skein/volumes`, `${top}/docker`)).Source?.slice(top.length + 1);
  };
  for (const path of ['volumes/data/_data', 'containers', 'swarm']) make(`skein/${path}`);

  assert.equal(await bound('docker/volumes/', false), 'skein/volumes');
  assert.equal(await bound('docker/volumes/data/_data'), 'skein/volumes/data/_data');
  assert.equal(await bound('docker/containers'), 'skein/containers');
  assert.equal(await bound('docker'), 'skein');
  assert.equal(await bound('docker', false), 'docker');
  for (const other of ['docker/swarm', 'docker/volumes/../swarm', 'docker/volumes/missing', 'docker-data', ''])
    assert.equal(await bound(other), other);
  assert.deepEqual(readdirSync(top), ['skein'], "nothing is created in dockerd's place");

  make('docker/volumes');
  assert.equal(await bound('docker/volumes'), 'skein/volumes', 'an empty directory does not count as data');
  make('docker/volumes/data/_data');
  for (const path of ['docker', 'docker/volumes', 'docker/volumes/data/_data']) assert.equal(await bound(path), path);
});
