import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { EventBus } from '../../../base/index.ts';
import { VolumeStore } from './volume-store.ts';

test('a daemon removes a volume whose creation a crash has cut short, and keeps the others', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-volumes-'));
  const open = () => new VolumeStore(directory.path, new EventBus(), () => []);
  await open().create({ name: 'whole', driver: 'local', labels: {}, options: {} });
  mkdirSync(join(directory.path, '.creating-1/_data'), { recursive: true });
  await open().adopt(new Map());
  assert.deepEqual(readdirSync(directory.path), ['whole']);
});
