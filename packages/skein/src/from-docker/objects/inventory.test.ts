import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Engine } from './engine.ts';
import { type Inventory, readInventory } from './inventory.ts';

/** Reads an engine without objects. @param answers by the last word of the path. */
async function inventoryOf(answers: Readonly<Record<string, object>>): Promise<Inventory> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-inventory-'));
  const socket = join(directory.path, 'socket');
  const info = { Name: 'host', ServerVersion: '29.0.0', DockerRootDir: '/data', Swarm: { LocalNodeState: 'inactive' } };
  const all: typeof answers = { info, volumes: {}, df: {}, ...answers };
  await using server = createServer(({ url = '' }, response) => {
    response.setHeader('Api-Version', '1.52').setHeader('Connection', 'close');
    response.end(JSON.stringify(all[/(\w+)(\?|$)/.exec(url)?.[1] ?? ''] ?? []));
  });
  await once(server.listen(socket), 'listening');
  return await readInventory(new Engine(socket, 'dockerd'));
}

test('an engine without images may leave out their size, as Docker 29 does', async () => {
  assert.equal((await inventoryOf({ df: {} })).layerBytes, 0);
  assert.equal((await inventoryOf({ df: { LayersSize: 7 } })).layerBytes, 7);
});

test('an engine that does not say whether it is in a swarm is an error', async () => {
  const info = { Name: 'host', ServerVersion: '29.0.0', DockerRootDir: '/data', Swarm: {} };
  await assert.rejects(inventoryOf({ info }), /LocalNodeState/);
});

test('an incomplete list of volumes is an error', async () => {
  const volumes = { Volumes: [], Warnings: ['list rexray: connection refused'] };
  await assert.rejects(inventoryOf({ volumes }), /dockerd cannot list all volumes: list rexray/);
});
