/** What the built command loads at its start, and where it keeps compiled code. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { groups } from './tree.ts';

const launcher = join(import.meta.dirname, '../../bin/skein');
const dist = join(import.meta.dirname, '../../dist');

test("the client's file has no library but those for text and archives", () => {
  const { sources } = JSON.parse(readFileSync(join(dist, 'client.cjs.map'), 'utf8')) as { sources: string[] };
  const libraries = new Set(sources.flatMap((source) => /node_modules\/([^/]+)/.exec(source)?.[1] ?? []));
  const forArchives = ['b4a', 'events-universal', 'fast-fifo', 'streamx', 'tar-stream', 'text-decoder'];
  // base/index.ts brings the logger. The client has to import the files behind it.
  assert.deepEqual([...libraries].sort(), ['@exodus', ...forArchives]);
});

test('every group that reads no Compose file runs from two files, and service loads no cryptography', () => {
  const hook = `process.getBuiltinModule('module').registerHooks({ load: (url, context, next) => (console.log('loads', url), next(url, context)) })`;
  const env = { ...process.env, NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(hook)}` };
  for (const { name } of groups) {
    const printed = execFileSync(launcher, ['--debug', name, '--help'], { encoding: 'utf8', env });
    assert.match(printed, new RegExp(`Usage: +skein ${name} `));
    if (!['compose', 'stack'].includes(name))
      assert.deepEqual(printed.match(/(?<=^loads file:.*\/)[^/\n]+$/gm), ['main.js', 'client.cjs']);
    if (name === 'service') assert.doesNotMatch(printed, /^loads node:(crypto|tls|http2|child_process)$/m);
  }
});

for (const [situation, preparation, isCached] of [
  ['a new directory', 'umask 0', true],
  ['a directory that others can write', 'mkdir -m 777 /run/skein-compiled', false],
  ["another user's directory", 'install -d -m 700 -o nobody /run/skein-compiled', false],
  ['a link', 'mkdir -m 700 /run/other; ln -s other /run/skein-compiled', false],
  ['a read-only file system', 'mount -o remount,ro /run', false],
  ['a full file system', 'fallocate -l 1M /run/full', false],
  ['NODE_DISABLE_COMPILE_CACHE', 'export NODE_DISABLE_COMPILE_CACHE=1', false],
] as const) {
  test(`with ${situation}, the command runs silently and keeps ${isCached ? 'its' : 'no'} compiled code`, () => {
    const script = `mount -t tmpfs -o size=1M none /run; unset NODE_COMPILE_CACHE NODE_DISABLE_COMPILE_CACHE; ${preparation}
      "$0" --version 2>&1; find /run -mindepth 3 -type f -size +0`;
    const printed = execFileSync('unshare', ['--mount', 'sh', '-ec', script, launcher], { encoding: 'utf8' });
    assert.match(printed, isCached ? /^Skein version \S+\n\/run\/skein-compiled\/\S+\n$/ : /^Skein version \S+\n$/);
  });
}
