import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { areas, areasOfTest, everything, outside } from './areas.ts';
import { Checkout } from './inputs.ts';
import { whyDue } from './long-record.ts';
import { alone, longTests } from './plan.ts';
import { repository } from './testing.ts';

test('the areas name only what exists, and each long test has an area', () => {
  const root = resolve(import.meta.dirname, '../..');
  const paths = execFileSync('git', ['ls-files'], { cwd: root, encoding: 'utf8' }).split('\n');
  const files = longTests(root, []).map(({ file }) => file);
  const sources = Object.values(areas).flatMap((area) => area.sources);
  const parts = [...Object.values(areas).flatMap((area) => area.tests), ...alone];
  const isWithoutArea = (file: string): boolean =>
    !everything.sources.some((source) => file.startsWith(source)) &&
    areasOfTest(file).every((area) => [everything, outside, areas.machines].includes(area));
  assert.deepEqual(
    {
      missingSources: sources.filter((source) => !paths.some((path) => path.startsWith(source))),
      sourcesOfTwoAreas: sources.filter((source, index) => sources.indexOf(source) !== index),
      missingTests: parts.filter((part) => !files.some((file) => file.includes(part))),
      testsWithoutArea: files.filter(isWithoutArea),
    },
    { missingSources: [], sourcesOfTwoAreas: [], missingTests: [], testsWithoutArea: [] },
  );
});

const src = 'packages/skein/src';
const tests = {
  database: 'e2e/faults/database.long.ts',
  dashboard: 'e2e/core/dashboard/large.long.ts',
  unit: `${src}/compose/read.long.ts`,
  harness: 'e2e/simulation/a.long.ts',
};
const files = {
  [tests.database]: `import '../support/a.ts'; import '../../${src}/compose/index.ts';
    followGuide(context, 'guides/a.md'); join(import.meta.dirname, 'stack');
    // See docs/guides/b.md.`,
  [tests.dashboard]: `import '../../support/not-run.ts'; run(\`node \${root}/e2e/support/program.ts\`);`,
  [tests.unit]: "import '../swarm/spec/a.ts';",
  [tests.harness]: "import '../support/a.ts';",
  'e2e/support/a.ts': "import './b.ts';",
  'e2e/support/not-run.ts': "['docs/guides/b.md']",
  [`${src}/swarm/spec/a.ts`]: "import '@skein/netlink/ip'; throw new Error('see docs/guides/b.md');",
};
/** A changed file, and the tests that it concerns. */
const changes: Record<string, (keyof typeof tests)[]> = {
  [`${src}/swarm/manager/data/a.ts`]: ['database'],
  [`${src}/swarm/manager/data/a.test.ts`]: [],
  [`${src}/compose/index.ts`]: ['unit'],
  'packages/dashboard/src/a.tsx': ['dashboard'],
  'packages/netlink/src/ip.ts': ['unit'],
  [`${src}/base/a.ts`]: ['database', 'dashboard', 'unit'],
  [`${src}/daemon/a.ts`]: ['database', 'dashboard', 'unit'],
  [`${src}/unknown/a.ts`]: ['database', 'dashboard', 'unit'],
  'package-lock.json': ['database', 'dashboard', 'unit'],
  'e2e/support/b.ts': ['database'],
  'e2e/support/program.ts': ['dashboard'],
  'e2e/faults/stack/nginx.conf': ['database'],
  'e2e/simulation/rules/a.ts': ['harness'],
  'docs/guides/a.md': ['database'],
  'docs/guides/b.md': [],
  'CHANGELOG.md': [],
};

test('a change concerns the tests of its area, and those that read the file', () => {
  using here = repository({}, { ...Object.fromEntries(Object.keys(changes).map((path) => [path, ''])), ...files });
  let before = new Checkout(here.root);
  const concerned = (): string[] => {
    const [earlier, now] = [before, new Checkout(here.root)];
    before = now;
    return Object.entries(tests).flatMap(([name, file]) => (earlier.digestOf(file) === now.digestOf(file) ? [] : name));
  };
  for (const [path, expected] of Object.entries(changes)) {
    here.commit({ [path]: 'changed' });
    assert.deepEqual(concerned(), expected, path);
  }
  here.git('mv', `${src}/swarm/manager/data/a.ts`, 'packages/dashboard/src/b.ts');
  here.commit();
  assert.deepEqual(concerned(), ['database', 'dashboard']);
  here.write(`${src}/tasks/volumes/new.ts`, '');
  assert.deepEqual(concerned(), ['database']);
});

test('a pass outlives its commit, and a change is named', () => {
  using here = repository({ [tests.database]: '' });
  const first = new Checkout(here.root);
  const entry = { passed: { inputs: first.digestOf(tests.database) ?? '', commit: first.commit, seconds: 1 } };
  const reasonIn = (root: string) => whyDue(new Checkout(root), tests.database, entry);
  const cloned = (name: string): string => {
    here.git('clone', '--quiet', '--depth=1', `file://${here.root}`, `.git/${name}`);
    return join(here.root, '.git', name);
  };
  here.commit({ 'README.md': '' });
  assert.equal(reasonIn(cloned('same')), undefined);
  here.commit({ [`${src}/base/a.ts`]: '', [`${src}/base/b.ts`]: '', 'README.md': 'changed' });
  assert.equal(reasonIn(here.root), `changed: ${src}/base/a.ts and 1 more`);
  assert.equal(reasonIn(cloned('changed')), 'its inputs have changed');
});
