/** Quotes and variables in the arguments of Dockerfile instructions. */
import { invalid } from '../../base/index.ts';

/** Splits at white space outside quotes. The words keep their quotes. */
export const splitWords = (text: string): string[] => text.match(/(?:\\.|"(?:\\.|[^"\\])*"|'[^']*'|\S)+/gs) ?? [];

/** Removes quotes, and replaces variables. @param environment `NAME=value`. @throws SkeinError InvalidArgument. */
export function expand(text: string, environment: readonly string[]): string {
  let rest = text;
  const fail = (reason: string): never => {
    throw invalid(`failed to process ${JSON.stringify(text)}: ${reason}`);
  };
  const take = (pattern: RegExp): string => {
    const found = pattern.exec(rest)?.[0] ?? '';
    rest = rest.slice(found.length);
    return found;
  };
  const lookUp = (name: string) =>
    environment.findLast((entry) => entry.startsWith(`${name}=`))?.slice(name.length + 1);
  const variable = (): string => {
    const isBraced = take(/^\{/) !== '';
    const name = take(/^(?:\d+|\w+)/);
    const value = lookUp(name);
    if (!isBraced) return name === '' ? '$' : (value ?? '');
    if (take(/^\}/)) return value ?? '';
    const modifier = take(/^:?[-+?]/) || fail('unsupported modifier in substitution');
    const word = until('}');
    const isSet = modifier.startsWith(':') ? Boolean(value) : value !== undefined;
    if (modifier.endsWith('+')) return isSet ? word : '';
    if (isSet) return value ?? '';
    return modifier.endsWith('-') ? word : fail(`${name}: ${word || 'is not allowed to be unset'}`);
  };
  const until = (end: string): string => {
    let result = '';
    for (let next = take(/^./s); next !== end; next = take(/^./s)) {
      if (next === '')
        fail(`unexpected end of statement while looking for matching ${end === '"' ? 'double-quote' : end}`);
      if (next === '$') result += variable();
      else if (next === '\\') result += end === '"' ? take(/^["$\\]/) || next : take(/^./s);
      else if (next === '"') result += until(next);
      else if (next === "'" && end !== '"')
        result += (
          take(/^[^']*'/) || fail('unexpected end of statement while looking for matching single-quote')
        ).slice(0, -1);
      else result += next;
    }
    return result;
  };
  return until('');
}
