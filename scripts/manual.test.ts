/** Checks of the manual that need no lab. */
import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { commandsOf, isExcused } from '../e2e/support/guide.ts';
import { blocksAt, commandsIn, guidePages, readPage, root } from '../e2e/support/markdown.ts';
import { notRun } from '../e2e/support/not-run.ts';

const find = (...patterns: string[]): string[] => globSync(patterns, { cwd: root }).sort();
const pages = find('*.md', '{docs,bench}/**/*.md', 'packages/*/*.md');
const textOf = (page: string): string => readFileSync(join(root, page), 'utf8');
/** @returns `page: match` for each match in these pages. */
const mentions = (where: readonly string[], pattern: RegExp): string[] =>
  where.flatMap((page) => [...readPage(page).prose.matchAll(pattern)].map(([text]) => `${page}: ${text}`));

test('each command of the README and the guides runs in a test, or has a reason not to', () => {
  const tests = find('e2e/**/*.ts').map(textOf);
  const calls = (pattern: RegExp) => tests.flatMap((text) => [...text.matchAll(pattern)]);
  const followed = calls(/followGuide\(context, '([^']+)'/g).map(([, name]) => `docs/${name}#`);
  const taken = calls(/commandsOf\(\s*'([^']+)',\s*(\d+)/g).map(([, place = '', count]) => {
    commandsOf(place, Number(count));
    return place;
  });
  const forgotten = guidePages()
    .flatMap(blocksAt)
    .filter(({ place, language }) =>
      language === 'console' ? !followed.some((page) => place.startsWith(page)) : !taken.includes(place),
    )
    .flatMap((block) =>
      commandsIn(block)
        .filter((command) => !isExcused(block.place, command))
        .map((command) => `${block.place}: ${command}`),
    );
  assert.deepEqual(forgotten, [], 'run these with e2e/support/guide.ts, or list them in e2e/support/not-run.ts');
});

test('each reason not to run a command is still needed', () => {
  const isNeeded = ([place, commands]: (typeof notRun)[number]): boolean =>
    blocksAt(place)
      .flatMap(commandsIn)
      .some((command) => commands.test(command));
  assert.deepEqual(
    notRun.filter((entry) => !isNeeded(entry)),
    [],
  );
});

test('links and anchors resolve', () => {
  const broken = pages.flatMap((page) => {
    const prose = readPage(page).prose.replace(/`[^`\n]*`/g, '');
    const links = [...prose.matchAll(/(?:\]\(|src="|srcset=")(?!https?:)([^)"#]*)(?:#([^)"]*))?/g)];
    return links
      .filter(([, path, anchor]) => {
        const target = path ? join(dirname(page), path) : page;
        return !existsSync(join(root, target)) || (anchor !== undefined && !readPage(target).anchors.includes(anchor));
      })
      .map(([, path, anchor = '']) => `${page}: ${path}#${anchor}`);
  });
  assert.deepEqual(broken, []);
});

test('each decision has a status, and is in the list', () => {
  const list = readPage('docs/adr/README.md').prose;
  for (const name of globSync('[0-9]*.md', { cwd: join(root, 'docs/adr') })) {
    assert.match(readPage(`docs/adr/${name}`).prose, /^\*\*Status:\*\* \w/m, name);
    assert.ok(list.includes(`(${name})`), name);
  }
});

test('each page is in the index', () => {
  const index = textOf('docs/README.md');
  const listed = (page: string): boolean => index.includes(`](${page.slice('docs/'.length)})`);
  assert.deepEqual(
    find('docs/!(adr)/*.md', 'docs/adr/README.md', 'docs/!(README).md').filter((page) => !listed(page)),
    [],
  );
});

test('the README has at most 130 lines', () => {
  const lines = textOf('README.md').trimEnd().split('\n').length;
  assert.ok(lines <= 130, `${lines} lines`);
});

test('the README, start, guides and operations have at most 25,000 words', () => {
  // This counts as `wc -w` does, with tables and code.
  const words = find('README.md', 'docs/{start,guides,operations}/*.md').flatMap(
    (page) => textOf(page).match(/\S+/g) ?? [],
  );
  assert.ok(words.length <= 25_000, `${words.length} words: move what few readers need to docs/reference`);
});

test('pages for users name no test files', () => {
  const forUsers = find('{README,CHANGELOG,SECURITY}.md', 'docs/{start,guides,operations,reference}/*.md');
  const inCode = /`[^`\n]*(e2e\/|\.(test|long)\.ts|npm run test:)[^`\n]*`/g;
  assert.deepEqual(mentions(forUsers, inCode), [], 'name them in docs/internals/evidence.md');
});

test('only the table of releases names commits', () => {
  const table = 'docs/reference/releases.md';
  const commit = /\b(?=\d*[a-f])(?=[a-f]*\d)[0-9a-f]{7,8}\b/g;
  // A benchmark's result belongs to the commit that it measured.
  const others = pages.filter((page) => page !== table && !page.startsWith('bench/results/'));
  assert.deepEqual(mentions(others, commit), []);
});

test('the changelog begins with the version of this checkout', () => {
  const [, version = ''] = /"version": "(.*)"/.exec(textOf('packages/skein/package.json')) ?? [];
  const [, heading = '', firstLine = ''] = /^## (.*)\n+(.*)/m.exec(textOf('CHANGELOG.md')) ?? [];
  if (version.endsWith('-dev')) assert.ok(heading === 'Unreleased' && firstLine.includes(version), firstLine);
  else assert.ok(heading.startsWith(`${version} - `), `${heading} is not ${version}`);
});

test('each path of the source or of a test that a page names exists', () => {
  const forDevelopers = find('docs/{internals,adr}/*.md');
  const fromRoot = /(?<=`)(e2e|packages|packaging|scripts|bench)\/[\w./*{},-]*(?=`)/g;
  // Paths in pages for users may be those of the data root. Here, these are the files of stored data and of libnetwork.
  const any = /(?<=`)[a-z][\w-]*\/[\w./*{},-]*(?<!\.(json|db|go))(?=`)/g;
  const manual = find('{README,CHANGELOG}.md', 'docs/**/*.md');
  const missing = [...mentions(manual, fromRoot), ...mentions(forDevelopers, any)].filter((mention) => {
    const [, path = ''] = mention.split(': ');
    // Only a failed test creates that folder.
    return path !== 'test-output/' && find(path, `packages/skein/src/${path}`).length === 0;
  });
  assert.deepEqual([...new Set(missing)], []);
});
