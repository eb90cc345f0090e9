/** Checks of the manual that need no lab. */
import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { commandsOf, isExcused } from '../e2e/support/guide.ts';
import { blocksAt, commandsIn, guidePages, readPage, root } from '../e2e/support/markdown.ts';
import { notRun } from '../e2e/support/not-run.ts';

test('each command of the README and the guides runs in a test, or has a reason not to', () => {
  const tests = globSync('e2e/**/*.test.ts', { cwd: root }).map((file) => readFileSync(join(root, file), 'utf8'));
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
  const pages = globSync(['*.md', '{docs,bench}/**/*.md', 'packages/*/*.md'], { cwd: root });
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
