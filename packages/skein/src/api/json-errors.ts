/** Words V8's syntax errors as Go's encoding/json does. V8 also quotes the text, which may hold a password. */

const contexts: readonly (readonly [v8: RegExp, go: string])[] = [
  [/^Expected (double-quoted )?property name/, ' looking for beginning of object key string'],
  [/^Expected ':'/, ' after object key'],
  [/^Expected ',' or '}'/, ' after object key:value pair'],
  [/^Expected ',' or '\]'/, ' after array element'],
];

/** @returns dockerd's message (httputils.ReadJSON). */
export function syntaxError(text: string, message: string): string {
  if (message.startsWith('Unexpected non-whitespace')) return 'unexpected content after JSON';
  const position = /at position (\d+)/.exec(message)?.[1];
  const token = /^Unexpected token '(.)'/su.exec(message)?.[1];
  if (message.startsWith('Unexpected end') || Number(position) >= text.length) return 'invalid JSON: unexpected EOF';
  const character = token ?? text[Number(position)];
  if (character === undefined) return `invalid JSON: ${message}`;
  // A letter may also be a mistake within true, false or null.
  const ofToken = token === undefined || /\w/.test(token) ? '' : ' looking for beginning of value';
  return `invalid JSON: invalid character '${character}'${contexts.find(([v8]) => v8.test(message))?.[1] ?? ofToken}`;
}
