/**
 * Matches patterns that clients send, such as filters for names. RE2 needs linear time and has the syntax of Go's regexp,
 * which dockerd uses. `RegExp` backtracks: `^(a+)+b$` blocks the daemon for seconds.
 */
import { invalid } from '../errors.ts';

/** @returns whether the pattern matches. */
export type TextMatcher = (text: string) => boolean;

const maxLength = 1_000;
/** Matching takes time in proportion to this. */
const maxSize = 1_000;

/**
 * @returns whether a text holds a match of the regular expression. One that is invalid matches nothing, as in dockerd.
 * @throws SkeinError InvalidArgument for one that is too large.
 */
export async function compilePattern(pattern: string): Promise<TextMatcher> {
  if (pattern.length > maxLength || sizeOf(pattern) > maxSize) {
    throw invalid(`pattern too large: ${pattern.slice(0, 50)}…`);
  }
  // Loaded on first use, as it takes 15 ms and 4 MB and most daemons never need it.
  const { RE2JS, RE2JSSyntaxException } = await import('re2js');
  try {
    const compiled = RE2JS.compile(pattern);
    return (text) => compiled.test(text);
  } catch (error) {
    if (error instanceof RE2JSSyntaxException) return () => false;
    throw error;
  }
}

/** Tokens: quoted text, escapes, classes, counted repetitions, single characters. */
const regexpTokens =
  /\\Q.*?(?:\\E|$)|\\[pPx]\{[^}]*\}|\\.|\[\^?\]?(?:\\.|\[:\^?\w+:\]|[^\]\\])*\]|\{(\d+)(?:,(\d*))?\}|./gs;

/** @returns the approximate size of the compiled pattern, in which RE2 expands counted repetitions: `a{50}` counts 50. */
function sizeOf(pattern: string): number {
  /** Sizes of the groups that are open, outermost first. */
  const outer: number[] = [];
  let group = 0;
  let item = 0;
  for (const [token, least, most] of pattern.matchAll(regexpTokens)) {
    if (token === '(') {
      outer.push(group);
      group = 0;
    } else if (token === ')') {
      item = group + 1;
      group = item + (outer.pop() ?? 0);
    } else {
      const before = least === undefined ? 0 : item;
      if (least !== undefined) item *= Number(most || least);
      else item = token.startsWith('\\Q') ? token.length : 1;
      group += item - before;
    }
  }
  return outer.reduce((sum, size) => sum + size, group);
}

/** Tokens: escaped characters, classes, single characters. */
const globTokens = /\\(.)|\[(\^?)((?:\\.|[^\]\\])+)\]|./gs;

/**
 * @returns whether the glob matches a whole text, as Go's path.Match: `*` and `?` stop at a slash.
 * @throws SkeinError InvalidArgument for a glob that is too large or does not end its class.
 */
export async function compileGlob(glob: string): Promise<TextMatcher> {
  const parts = [...glob.matchAll(globTokens)].map(([token, escaped, not, members]) => {
    if (members !== undefined) return `[${not}${members.replace(/\\?([^-])/gs, (_all, member) => quote(member))}]`;
    if (token === '[' || token === '\\') throw invalid(`syntax error in pattern: ${glob}`);
    if (token === '*') return '[^/]*';
    return token === '?' ? '[^/]' : quote(escaped ?? token);
  });
  return await compilePattern(`^(?s:${parts.join('')})$`);
}

const quote = (character: string): string => (/\w/.test(character) ? character : `\\x{${codeOf(character)}}`);
const codeOf = (character: string): string => (character.codePointAt(0) ?? 0).toString(16);
