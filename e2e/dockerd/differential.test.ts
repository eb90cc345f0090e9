/**
 * Skein and a current dockerd do the same, and differ only where a part in `differential/` lists it.
 * `SKEIN_PART=text` runs the parts whose title contains the text.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Cluster } from '../support/cluster.ts';
import { Engine } from './differential/engine.ts';
import { pagePath, pageText } from './differential/page.ts';
import { surprises } from './differential/part.ts';
import { parts } from './differential/parts.ts';

test('docs/reference/differences.md shows the listed differences', () => {
  assert.equal(
    readFileSync(pagePath, 'utf8'),
    pageText(),
    'run: node --conditions=source e2e/dockerd/differential/page.ts',
  );
});

test('a difference that is not listed fails, and so does a listed one that is gone', () => {
  const listed = [{ subject: 'b', reason: '', skein: /^b$/ }];
  assert.deepEqual(surprises({ skein: ['a', 'b'], dockerd: ['a'] }, listed), []);
  assert.deepEqual(surprises({ skein: ['a'], dockerd: ['a', 'b'] }, listed), [
    'listed, but not seen on skein: b',
    'only dockerd: b',
  ]);
});

test('Skein behaves as dockerd does', async (context) => {
  await using cluster = await Cluster.start('differential', 2, { daemons: false });
  const first = await Engine.start(cluster, 'skein', 'node1');
  const second = await Engine.start(cluster, 'dockerd', 'node2');
  for (const part of parts.filter(({ title }) => title.includes(process.env.SKEIN_PART ?? '')))
    await context.test(part.title, async () => {
      const [skein, dockerd] = await Promise.all([part.observe(first), part.observe(second)]);
      const found = surprises({ skein, dockerd }, part.differences);
      assert.equal(found.length, 0, found.join('\n'));
    });
});
