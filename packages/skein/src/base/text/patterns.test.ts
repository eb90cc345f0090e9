import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SkeinError } from '../errors.ts';
import { compileGlob, compilePattern } from './patterns.ts';

/** Far more than any pattern takes, and far less than backtracking does. */
const timeout = 20_000;

test('regular expressions match in linear time, with the syntax of Go', { timeout }, async () => {
  const text = 'a'.repeat(5_000);
  for (const [pattern, expected] of [
    ['^(a+)+b$', false],
    ['(a|aa)+$', true],
    [`${'a*'.repeat(100)}b`, false],
    ['^/?(?i:A){12}', true],
    ['[[:alpha:]]{64}', true],
    ['[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}', false],
    // Go knows no lookahead; dockerd ignores what does not parse.
    ['(?=a)', false],
    ['*', false],
  ] as const) {
    assert.equal((await compilePattern(pattern))(text), expected, pattern);
  }
});

test('a pattern that grows beyond its bound by repetition is refused before it is compiled', { timeout }, async () => {
  for (const pattern of [
    'a'.repeat(1_001),
    'x{0,999}'.repeat(100),
    `(${'a?'.repeat(400)}){1000}`,
    '((((a{9}){9}){9}){9})',
    '([)]a{99}){99}',
    '(\\Q)\\Ea{99}){99}',
    '(a{99}\\)){99}',
    '(a{99}){99}'.repeat(90),
  ]) {
    const isRefusal = (error: unknown): boolean => error instanceof SkeinError && error.code === 'InvalidArgument';
    await assert.rejects(compilePattern(pattern), isRefusal, pattern.slice(0, 50));
  }
});

test('globs match as Go’s path.Match does, in linear time', { timeout }, async () => {
  for (const [glob, text, expected] of [
    ['web*', 'web:latest', true],
    ['*', 'library/web', false],
    ['library/*', 'library/web', true],
    ['a?c', 'a.c', true],
    ['a.c', 'abc', false],
    ['[a-c]x', 'bx', true],
    ['[^a-c]x', 'bx', false],
    ['[\\]]', ']', true],
    ['\\*', '*', true],
    ['\\*', 'a', false],
    ['{a,b}'.repeat(30), 'a'.repeat(30), false],
    [`${'*a'.repeat(40)}b`, 'a'.repeat(500), false],
  ] as const) {
    assert.equal((await compileGlob(glob))(text), expected, `${glob} ${text}`);
  }
  await assert.rejects(compileGlob('web['), /syntax error in pattern: web\[/);
});
