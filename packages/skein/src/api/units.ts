/**
 * @param text a `since`/`until` parameter: Unix seconds with optional decimals, an RFC 3339 time, '' or '0'.
 * @returns nanoseconds since the epoch, or undefined if the parameter is absent or zero.
 */
export function timestampParameter(text: string | null): bigint | 'invalid' | undefined {
  if (text === null || text === '' || text === '0') return undefined;
  const match = /^(\d+)(?:\.(\d{1,9}))?$/.exec(text);
  if (match !== null) return BigInt(match[1] ?? 0) * 1_000_000_000n + BigInt((match[2] ?? '').padEnd(9, '0'));
  const milliseconds = Date.parse(text);
  return Number.isNaN(milliseconds) ? 'invalid' : BigInt(milliseconds) * 1_000_000n;
}
