/** The patterns of `.dockerignore`, by Docker's rules. */
import { posix } from 'node:path';
import { invalid } from '../errors.ts';

/** Wildcards of any length, or a test for one character. */
type Token = '*' | '**' | '**/' | RegExp | { readonly literal: string };

interface Rule {
  readonly isException: boolean;
  readonly tokens: readonly Token[];
}

/** @throws SkeinError InvalidArgument. */
function parseRules(text: string): Rule[] {
  const lines = text.split(/\r\n?|\n/);
  return lines.flatMap((line, index) => {
    if (line.startsWith('#') || line.trim() === '') return [];
    const isException = line.trim().startsWith('!');
    const given = line.trim().replace(/^!\s*/, '');
    try {
      if (given === '') throw new Error('illegal exclusion pattern');
      return [{ isException, tokens: tokensOf(posix.normalize(given).replace(/^\/|\/$/g, '')) }];
    } catch (cause) {
      throw invalid(`.dockerignore, line ${index + 1}: invalid pattern "${line.trim()}"`, cause);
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

/** The last rule that matches a path or one of its parents decides. Rules are named by their index; -1 is none. */
export class IgnoreRules {
  readonly #rules: readonly Rule[];

  /** @throws SkeinError InvalidArgument. */
  constructor(text: string) {
    this.#rules = parseRules(text);
  }

  get isEmpty(): boolean {
    return this.#rules.length === 0;
  }

  /** @param inherited the rule that decides about the parent. */
  deciding(path: string, inherited: number): number {
    const characters = [...path];
    const own = this.#rules.findLastIndex(({ tokens }, index) => index > inherited && matches(tokens, characters));
    return Math.max(own, inherited);
  }

  ignores(rule: number): boolean {
    return this.#rules[rule]?.isException === false;
  }

  /** @returns whether an exception may match something in a directory that `rule` ignores. */
  mayKeepBelow(directory: string, rule: number): boolean {
    const prefix = [...`${directory}/`];
    const begins = (tokens: readonly Token[]): boolean =>
      tokens.some((_, index) => matches(tokens.slice(0, index + 1), prefix));
    return this.#rules.some(({ isException, tokens }, index) => isException && index > rule && begins(tokens));
  }
}
