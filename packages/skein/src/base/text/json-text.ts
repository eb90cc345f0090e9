/** @returns JSON on one line, as Go's encoder writes it; with `html`, `<`, `>` and `&` are escaped. */
export function jsonText(value: unknown, html = false): string {
  const text = JSON.stringify(value ?? null, (_key, item: unknown) =>
    typeof item === 'bigint' ? rawJson(item.toString()) : item,
  );
  return html ? escapeHtml(text) : text;
}

/** Go's json.HTMLEscape. */
function escapeHtml(text: string): string {
  return text.replace(/[<>&\u2028\u2029]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

function rawJson(text: string): unknown {
  const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };
  return rawJSON(text);
}

/** Like `JSON.parse`, but integers that do not fit a double become bigints. */
export function parseExactJson(text: string): unknown {
  // A reviver makes parsing ten times slower, and such an integer has at least 16 digits.
  return /\d{16}/.test(text) ? JSON.parse(text, keepDigits) : JSON.parse(text);
}

function keepDigits(_key: string, value: unknown, { source = '' }: { source?: string } = {}): unknown {
  return typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value;
}
