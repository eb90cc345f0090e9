import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { copyLayer } from './layer-copy.ts';
import { findData } from './layer-data.ts';
import { RootDirectory } from './root-directory.ts';

const helpers = `each() { size=$1; shift; for f; do mkdir -p "$(dirname "$f")"; fallocate -l $size "$f"; done; }
big() { each 11M "$@"; }; small() { each 1K "$@"; }`;

function layers(image: string, upper: string) {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-layer-'));
  const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: directory.path, encoding: 'utf8' });
  const since = Date.now();
  sh(`${helpers}; mkdir image upper; cd image; small etc/passwd var/lib/dpkg/status app/main.js; ${image || ':'}
    cd ../upper; mkdir -p var/lib/db; ${upper}`);
  const open = (name: string) => RootDirectory.open(join(directory.path, name));
  const layer = { upper: join(directory.path, 'upper'), since, mountPoints: ['/var/lib/db'] };
  const find = () => findData({ ...layer, openImage: () => open('image') });
  return { ...layer, sh, open, find, [Symbol.dispose]: () => directory.remove() };
}

const cases: Record<string, [image: string, upper: string, places: string[]]> = {
  'a new directory': ['', 'big home/db/table', ['/home/db']],
  'a directory beside the mount point': ['', 'big var/lib/other/table', ['/var/lib/other']],
  'all of a database, and not its largest part': ['', 'big pg/18/base/5/1; small pg/18/global/1', ['/pg/18']],
  'a small server': ['small pg/README', 'small pg/PG_VERSION pg/base/1 pg/wal/1', ['/pg']],
  'a server of the image': ['small pg/PG_VERSION pg/base/1', 'big pg/wal/1; small pg/base/1', ['/pg']],
  'a directory that the image has prepared': [
    'small app/data/.gitkeep app/data/a/.gitkeep',
    'big app/data/a/1; small app/data/b/1 app/pid',
    ['/app/data'],
  ],
  'SQLite beside the program': ['', 'small app/db.sqlite3', ['/app']],
  'a file in the root': ['', 'small dump.rdb', ['/dump.rdb']],
  'two directories': ['', 'big a/1 b/1 b/2', ['/b', '/a']],
  'the logs of Kafka': ['', 'big kafka/0000.log', ['/kafka']],
  'no little files': ['', 'small home/db/table app/config.json', []],
  'no caches, logs or packages': [
    '',
    'big tmp/a var/cache/a var/log/a root/.cache/a.sqlite app/node_modules/a app/tmp/a app/out.log.1 usr/lib/a app/core',
    [],
  ],
  'no files of the image that got a new owner': ['', 'big app/model; touch -d yesterday app/model', []],
  'nothing behind a link': ['big data/table', 'ln -s ../image/data data', []],
};

for (const [name, [image, upper, places]] of Object.entries(cases))
  test(`the data in a layer: ${name}`, async () => {
    using container = layers(image, upper);
    assert.deepEqual(
      (await container.find()).map(({ path }) => path),
      places,
    );
  });

for (const [parent, links] of [
  [tmpdir(), '2'],
  ['/dev/shm', '1'],
] as const)
  test(`a layer that is saved in ${parent} has the whole database, and no temporary files`, async () => {
    using container = layers('small pg/PG_VERSION pg/gone', 'big pg/wal; small etc/key tmp/a; mknod pg/gone c 0 0');
    container.sh('cp -a image merged; cp -a upper/pg/wal merged/pg; rm merged/pg/gone');
    using target = mkdtempDisposableSync(join(parent, 'skein-layer-'));
    await using root = await container.open('merged');
    await copyLayer(container.upper, root, await container.find(), target.path, new AbortController().signal);
    const saved = container.sh(`cd ${target.path}; find . ! -type d | LC_ALL=C sort; stat -c %h pg/wal`);
    assert.deepEqual(saved.trim().split('\n'), ['./etc/key', './pg/PG_VERSION', './pg/wal', links]);
  });
