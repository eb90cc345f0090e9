/** Cases that need no kernel. The tests in e2e/upgrade convert the data of the real release. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../../../index.ts';
import { type ConversionContext, convert } from '../../convert.ts';
import { downgradeBarrier, ensureDowngradeBarrier } from './downgrade-barrier.ts';
import { fromFormat1 } from './index.ts';

function hostWith(context: TestContext, files: Record<string, string>): ConversionContext {
  const dataRoot = mkdtempSync(join(tmpdir(), 'skein-format-1-'));
  context.after(() => rmSync(dataRoot, { recursive: true }));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(dataRoot, path)), { recursive: true });
    writeFileSync(join(dataRoot, path), content);
  }
  return { dataRoot, execRoot: join(dataRoot, 'run'), logger: silentLogger() };
}

const bridge = (id: string, name: string, subnet: string): string =>
  JSON.stringify({ id, name, subnet, bridge: `br-${id}` });

test('a bridge network whose name or subnet was used again stays only in the backup', async (context) => {
  const host = hostWith(context, {
    'local/networks/a.json': bridge('a', 'front', '172.18.0.0/16'),
    'local/networks/b.json': bridge('b', 'back', '172.19.0.0/16'),
    'local/networks/c.json': bridge('c', 'other', '172.20.0.0/16'),
    'network/bridges/d.json': bridge('d', 'front', '172.19.1.0/24'),
  });
  await convert(host, [fromFormat1]);
  const names = (folder: string): string[] => readdirSync(join(host.dataRoot, folder));
  assert.deepEqual(names('network/bridges'), ['c.json', 'd.json']);
  assert.deepEqual(names('migration-backups/format-1/local/networks'), ['a.json', 'b.json', 'c.json']);
  assert.equal(fromFormat1.detect(host), false);
});

test('a damaged record is named, and the data root is not marked', async (context) => {
  const host = hostWith(context, { 'local/networks/a.json': '{"id":' });
  await assert.rejects(convert(host, [fromFormat1]), /local\/networks\/a\.json is damaged/);
  assert.deepEqual(readdirSync(host.dataRoot), ['local']);
});

test('a volume that a mount created gets a record, and other records stay', async (context) => {
  const host = hostWith(context, {
    'local/networks/a.json': bridge('a', 'front', '172.18.0.0/16'),
    'volumes/mounted/_data/file': '',
    'volumes/created/_data/file': '',
    'volumes/created/volume.json': '{"Labels":{"a":"b"}}',
  });
  await convert(host, [fromFormat1]);
  assert.ok(existsSync(join(host.dataRoot, 'volumes/mounted/volume.json')));
  assert.equal(readFileSync(join(host.dataRoot, 'volumes/created/volume.json'), 'utf8'), '{"Labels":{"a":"b"}}');
});

test('a missing or emptied barrier is written again', (context) => {
  const roots: Record<string, string>[] = [{}, { [downgradeBarrier.path]: '' }];
  for (const files of roots) {
    const host = hostWith(context, files);
    ensureDowngradeBarrier(host);
    assert.equal(readFileSync(join(host.dataRoot, downgradeBarrier.path), 'utf8'), downgradeBarrier.content);
  }
});
