/**
 * Parses a size such as `50m`, `1.5g` or `10MiB`, as docker/go-units does.
 * @param base the meaning of `k`. The option decides it, not the suffix: most count in 1024s, and `max-size` in 1000s.
 * @returns bytes, or undefined if the text is not a size.
 */
export function sizeOf(text: string, base: 1000 | 1024 = 1024): number | undefined {
  const [, count, unit] = /^(\d+(?:\.\d+)?|\.\d+)\s*([bkmgtp]?)i?b?$/i.exec(text) ?? [];
  if (count === undefined) return undefined;
  return Math.floor(Number(count) * base ** 'bkmgtp'.indexOf(unit?.toLowerCase() ?? ''));
}
