/** `.dockerignore` by Docker's rules. Clients leave out most ignored files, but send the Dockerfile and this list. */
import { readdir, rm, rmdir } from 'node:fs/promises';
import { posix } from 'node:path';
import { SkeinError } from '../common/index.ts';

/** Wildcards of any length, or a test for one character. */
type Token = '*' | '**' | '**/' | RegExp | { readonly literal: string };

interface Rule {
  readonly isException: boolean;
  readonly tokens: readonly Token[];
}

/** @throws SkeinError InvalidArgument. */
function parseRules(text: string): Rule[] {
  const lines = text.replace(/^\uFEFF/, '').split('\n');
  return lines.flatMap((line, index) => {
    if (line.startsWith('#') || line.trim() === '') return [];
    const isException = line.trim().startsWith('!');
    const given = line.trim().replace(/^!\s*/, '');
    try {
      if (given === '') throw new Error('illegal exclusion pattern');
      return [{ isException, tokens: tokensOf(posix.normalize(given).replace(/^\/|\/$/g, '')) }];
    } catch (cause) {
      throw new SkeinError('InvalidArgument', `.dockerignore, line ${index + 1}: invalid pattern "${line.trim()}"`, {
        cause,
      });
    }
  });
}

function tokensOf(pattern: string): Token[] {
  const parts = pattern.match(/\*\*\/?|\\.|\[(?:\\.|[^\]\\])+\]|./gsu) ?? [];
  return parts.map((part, position) => {
    if (part === '[') throw new Error('unclosed character class');
    if (part === '*') return part;
    // Only at its ends does `**` match a part of a name.
    const isSuffix = position === 0 && part === '**' && !/[*?[\\]/.test(pattern.slice(2));
    if (part.startsWith('**')) return isSuffix || position === parts.length - 1 ? '**' : '**/';
    if (part === '?') return /[^/]/;
    return part.startsWith('[') ? new RegExp(part) : { literal: part.replace(/^\\(?=.)/s, '') };
  });
}

/** Follows all ways to match at once, so that no pattern takes long. */
function matches(tokens: readonly Token[], path: readonly string[]): boolean {
  let reached = [0];
  for (const token of tokens) {
    const next: number[] = [];
    for (const from of reached) {
      const character = path[from];
      if (typeof token !== 'string') {
        const fits =
          character !== undefined && ('literal' in token ? token.literal === character : token.test(character));
        if (fits) next.push(from + 1);
      } else if (token === '**/') {
        next.push(from);
        if (from === reached[0]) for (let at = from; at < path.length; at++) if (path[at] === '/') next.push(at + 1);
      } else if (from > (next.at(-1) ?? -1)) {
        next.push(from);
        for (let at = from; at < path.length && (token === '**' || path[at] !== '/'); at++) next.push(at + 1);
      }
    }
    if (next.length === 0) return false;
    reached = token === '**/' ? [...new Set(next)].sort((a, b) => a - b) : next;
  }
  return reached.includes(path.length);
}

/** Removes the ignored files from a context. @param text of `.dockerignore`. @throws SkeinError InvalidArgument. */
export async function removeIgnored(source: string, text: string, signal: AbortSignal): Promise<void> {
  const rules = parseRules(text);
  /** @param inherited the last rule that matches a parent. The last matching rule decides. @returns whether anything is left. */
  const visit = async (directory: Buffer, prefix: string, inherited: number): Promise<boolean> => {
    let isAnyLeft = false;
    for (const entry of await readdir(directory, { withFileTypes: true, encoding: 'buffer' })) {
      signal.throwIfAborted();
      const name = prefix + entry.name.toString();
      const characters = [...name];
      const own = rules.findLastIndex(({ tokens }, index) => index > inherited && matches(tokens, characters));
      const deciding = Math.max(own, inherited);
      const path = Buffer.concat([directory, Buffer.from('/'), entry.name]);
      const hasContents = entry.isDirectory() && (await visit(path, `${name}/`, deciding));
      if (hasContents || rules[deciding]?.isException !== false) isAnyLeft = true;
      else await (entry.isDirectory() ? rmdir(path) : rm(path));
    }
    return isAnyLeft;
  };
  if (rules.length > 0) await visit(Buffer.from(source), '', -1);
}
