/** Variables as `docker compose` replaces them: defaults nest, and a dollar sign before anything but a name is text. */
import { CommandError } from '../../base/command-error.ts';
import { limits } from './yaml-values.ts';

/** @param hasFallback whether the text provides for a variable that is not set. */
export type Lookup = (name: string, hasFallback?: boolean) => string | undefined;

/** docs/reference/stack-files.md lists this. */
const maxNesting = 100;

/** Replaces `$A`, `${A}`, `${A:-default}`, `${A:+other}`, `${A:?error}` and `$$`. @throws CommandError */
export function expand(template: string, lookup: Lookup, depth = 0): string {
  if (depth > maxNesting) throw new CommandError(`variables are nested more than ${maxNesting} levels deep`);
  const start = /\$(?:(\$)|([_a-z]\w*)|\{(?:([_a-z]\w*)(\}|:?[-+?]))?)/gi;
  let result = '';
  let done = 0;
  for (let match = start.exec(template); match; match = start.exec(template)) {
    const [, dollar, plain, braced, mark = '}'] = match;
    const name = plain ?? braced;
    result += template.slice(done, match.index);
    if (dollar) result += dollar;
    else if (name === undefined) throw malformed(template);
    else if (mark === '}') result += lookup(name) ?? '';
    else {
      const end = closingBrace(template, start.lastIndex);
      const rest = template.slice(start.lastIndex, end);
      result += chosen(name, lookup(name, true), mark, () => expand(rest, lookup, depth + 1));
      start.lastIndex = end + 1;
    }
    done = start.lastIndex;
    if (result.length > limits.characters)
      throw new CommandError(`the value has more than ${limits.characters / 1024 ** 2} MiB of text`);
  }
  return result + template.slice(done);
}

const malformed = (template: string): CommandError =>
  new CommandError(`invalid variable in ${JSON.stringify(template)}; you may need to escape any $ with another $`);

/** If the braces do not pair up, the last one closes. */
function closingBrace(template: string, from: number): number {
  let open = 1;
  for (let index = from; index < template.length; index++) {
    if (template[index] === '{') open++;
    else if (template[index] === '}' && --open === 0) return index;
  }
  const last = template.lastIndexOf('}');
  if (last < from) throw malformed(template);
  return last;
}

function chosen(name: string, value: string | undefined, mark: string, rest: () => string): string {
  const isSet = value !== undefined && (value !== '' || !mark.startsWith(':'));
  if (mark.endsWith('+')) return isSet ? rest() : '';
  if (isSet) return value;
  if (mark.endsWith('?')) throw new CommandError(`required variable ${name} is missing a value: ${rest()}`);
  return rest();
}
