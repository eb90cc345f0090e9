import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { layoutProblems, type Sample } from './layouts.ts';

const header = resolve(import.meta.dirname, '../../packages/skein/src/base/bpf.h');

test('swapped, wider and added fields, and structs without a sample, are reported', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-layouts-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'sample.bpf.c');
  const fields = '.a = 1, .b = 2';
  const samples: Sample[] = [
    { struct: 'key', fields, encoded: Uint8Array.of(1, 2) },
    { struct: 'key', fields, decode: ([a]) => [a, 1] },
  ];
  const problems = (members: string, value = 'u32'): string[] => {
    const types = `struct key { ${members} }; struct other { u8 c; };`;
    writeFileSync(file, `#include "${header}"\n${types}\nstruct map entries HASH(struct key, ${value}, 1);\n`);
    return layoutProblems(file, { samples });
  };
  assert.deepEqual(problems('u8 a, b;'), []);
  assert.deepEqual(problems('u8 b, a;'), [
    'struct key is 0201 in C, but its encoder writes 0102',
    'struct key is 1 in C, but its decoder reads 2',
  ]);
  assert.deepEqual(problems('u8 a; u16 b;'), ['struct key is 01000200 in C, but its encoder writes 0102']);
  assert.deepEqual(problems('u8 a, b, c;', 'struct other'), [
    'struct key is 010200 in C, but its encoder writes 0102',
    'struct other has no sample in scripts/bpf/samples.ts',
  ]);
});
