import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { cdiEdits } from './cdi-files.ts';

const file = (variable: string, edits: object = {}): string =>
  JSON.stringify({
    cdiVersion: '0.6.0',
    kind: 'example.com/card',
    devices: ['a', 'b'].map((name) => ({ name, containerEdits: { env: [`${name}=${variable}`], ...edits } })),
    containerEdits: { env: ['SHARED=1'] },
  });

async function variables(files: Record<string, string>, ...names: string[]): Promise<string[]> {
  using root = mkdtempDisposableSync(join(tmpdir(), 'skein-cdi-'));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root.path, name)), { recursive: true });
    writeFileSync(join(root.path, name), content);
  }
  const directories = ['etc', 'run'].map((name) => join(root.path, name));
  const edits = await cdiEdits(
    names.map((name) => `example.com/card=${name}`),
    directories,
  );
  return edits.flatMap(({ env }) => env);
}

test('devices of one file share its edits, and a later directory takes precedence', async () => {
  assert.deepEqual(await variables({ 'etc/x.json': file('etc') }, 'a', 'b'), ['SHARED=1', 'a=etc', 'b=etc']);
  assert.deepEqual(await variables({ 'etc/x.json': file('etc'), 'run/x.yaml': file('run') }, 'a'), [
    'SHARED=1',
    'a=run',
  ]);
});

test('a damaged file stops no other device, and is named if a device is missing', async () => {
  const files = { 'etc/x.json': file('etc'), 'etc/y.yaml': 'kind: [', 'etc/notes.txt': '{' };
  assert.deepEqual(await variables(files, 'a'), ['SHARED=1', 'a=etc']);
  await assert.rejects(variables(files, 'c'), /card=c: no file in .*nvidia-ctk.*; \S+y\.yaml cannot be read: [^;]*$/);
});

test('a device is refused if two files have it, or if an edit would be left out', async () => {
  await assert.rejects(variables({ 'etc/x.json': file('1'), 'etc/y.json': file('2') }, 'a'), /both .* remove one/);
  await assert.rejects(variables({ 'etc/x.json': file('1', { intelRdt: {} }) }, 'a'), /cannot apply intelRdt/);
});
