/** koffi finds C functions by name when a module loads, so no linker notices one that an older C library lacks. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';

const root = resolve(import.meta.dirname, '..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');

test('the oldest glibc that the package allows has each function that Skein calls', () => {
  const oldest = Number(/libc6 \(>= 2\.(\d+)\)/.exec(read('packaging/debian/control'))?.[1]);
  const [libc = ''] = /\/\S+\/libc\.so\.6/.exec(readFileSync('/proc/self/maps', 'utf8')) ?? [];
  const symbols = execFileSync('objdump', ['--dynamic-syms', libc], { encoding: 'utf8' });
  const old = [...symbols.matchAll(/GLIBC_2\.(\d+)\S*\s+(\w+)$/gm)].flatMap(([, minor, name]) =>
    Number(minor) <= oldest ? name : [],
  );
  const called = globSync('packages/*/src/**/*.ts', { cwd: root })
    .map(read)
    .filter((source) => source.includes('koffi.load(null)'))
    .flatMap((source) => [...source.matchAll(/\.func\(\s*'[^'(]*?(\w+)\(/g)].map(([, name]) => name));
  assert.ok(called.includes('setns'), called.join());
  assert.deepEqual(
    called.filter((name) => !old.includes(name)),
    [],
  );
});
