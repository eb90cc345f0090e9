import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { allLabels, findLabel, valueProblems } from './index.ts';

/** Files, and a protobuf package. */
const otherNames = /^skein\.(sock|service|json|deb|js|ts|conf|v1)\b/;

test('the table has each label that the source names', () => {
  const source = join(import.meta.dirname, '../..');
  const files = globSync('**/*.{ts,c}', { cwd: source }).filter(
    (file) => !/\.(test|long)\.|testing|\/gen\//.test(file),
  );
  const names = files.flatMap((file) =>
    [...readFileSync(join(source, file), 'utf8').matchAll(/(?<![\w./-])skein(?:\.[a-z][\w-]*|\.PORT)+(?![\w(])/g)].map(
      ([name]) => ({ file, name }),
    ),
  );
  // Messages also name a family, such as skein.publish.
  const isKnown = (name: string): boolean =>
    findLabel(name) !== undefined || allLabels.some(({ key }) => key.startsWith(`${name}.`));
  assert.ok(names.some(({ name }) => name === 'skein.failover'));
  assert.deepEqual(
    names.filter(({ name }) => !isKnown(name) && !otherNames.test(name)),
    [],
  );
});

test('each key has one row, and each value one text', () => {
  assert.equal(new Set(allLabels.map(({ key }) => key)).size, allLabels.length);
  for (const { key, values, effect } of allLabels)
    if (typeof effect !== 'string') assert.equal(effect.length, values.length, key);
});

test('a value is checked only on the first kind of object', () => {
  const labels = { 'skein.doctor.skip': 'names, trafic', 'skein.cache': 'yes' };
  assert.deepEqual(valueProblems('service', labels), [
    'invalid label skein.doctor.skip: "trafic" is not "services" or "programs" or "traffic" or "names" or "https" (did you mean "traffic"?)',
  ]);
  assert.deepEqual(valueProblems('volume', labels), ['invalid label skein.cache: "yes" is not "true" or "false"']);
  assert.deepEqual(valueProblems('container', labels), []);
});
