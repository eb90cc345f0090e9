import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { test } from 'node:test';
import { removeIgnored } from './ignore.ts';

const files = 'a.md b.txt docs/c.md docs/deep/d.md docs/e.txt x(1)';

async function kept(rules: string, names = files): Promise<string> {
  const source = mkdtempSync(join(tmpdir(), 'skein-ignore-'));
  try {
    for (const name of names.split(' ')) {
      mkdirSync(dirname(join(source, name)), { recursive: true });
      writeFileSync(join(source, name), '');
    }
    await removeIgnored(source, rules, new AbortController().signal);
    const left = readdirSync(source, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
    return left
      .map(({ parentPath, name }) => relative(source, join(parentPath, name)))
      .sort()
      .join(' ');
  } finally {
    rmSync(source, { recursive: true });
  }
}

test('.dockerignore has the rules of Docker', async () => {
  const cases: Record<string, string> = {
    '*\n! b.txt': 'b.txt',
    '*\r\n  !/docs/deep/ \r\n#!a.md': 'docs/deep/d.md',
    '*\n!./docs/../a.md': 'a.md',
    '*\n!**/*.txt': 'b.txt docs/e.txt',
    '*\n!docs\ndocs/*.md': 'docs/deep/d.md docs/e.txt',
    '**/*.md': 'b.txt docs/e.txt x(1)',
    '**.md\nx(1)': 'b.txt docs/e.txt',
    'docs/**\n[a-b].??': 'b.txt x(1)',
    '!a.md\n*.md\ndocs/**/e.txt\n\\x*': 'b.txt docs/c.md docs/deep/d.md',
    '.\n/': files,
  };
  for (const [rules, expected] of Object.entries(cases)) assert.equal(await kept(rules), expected, rules);
});

test('an invalid pattern is named, and no pattern takes long', async () => {
  await assert.rejects(kept('a\n[x'), { message: '.dockerignore, line 2: invalid pattern "[x"' });
  await assert.rejects(kept('!'), /line 1: invalid pattern "!"/);
  const long = 'a'.repeat(200);
  assert.equal(await kept(`${'*a'.repeat(60)}b`, long), long);
});
