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

const decimalUnits = ['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB'];
const binaryUnits = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];

function scaled(size: number, base: number, units: readonly string[], digits: number): string {
  let value = size;
  let unit = 0;
  while (value >= base && unit < units.length - 1) {
    value /= base;
    unit++;
  }
  return `${significant(value, digits)}${units[unit]}`;
}

/** Go's `%.4g` without an exponent: that many significant digits, without trailing zeros. */
function significant(value: number, digits: number): string {
  return String(Number(value.toPrecision(digits)));
}

/** @returns bytes in powers of 1000, `1.98MB` (go-units HumanSizeWithPrecision). */
export function humanSize(bytes: number, digits = 4): string {
  return scaled(bytes, 1000, decimalUnits, digits);
}

/** @returns bytes in powers of 1024, `23.54GiB` (go-units BytesSize). */
export function bytesSize(bytes: number): string {
  return scaled(bytes, 1024, binaryUnits, 4);
}
