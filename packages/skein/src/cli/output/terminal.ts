/** Keeps names, labels and errors, which anybody may have chosen, from sending commands to the user's terminal. */
import type { Writable } from 'node:stream';
import { printable } from '../../base/text/printable.ts';

/** Escapes control characters, except for those that lay out a page. */
const printablePage = (text: string): string => printable(text, '\n\t');

/**
 * @returns the stream, with control characters escaped in every string that is written to it. Bytes pass unchanged: they
 * are a container's output, an archive, or come from {@link verbatim}.
 */
export function escaping(stream: Writable): Writable {
  const write = (chunk: unknown, ...rest: unknown[]): unknown =>
    Reflect.apply(stream.write, stream, [typeof chunk === 'string' ? printablePage(chunk) : chunk, ...rest]);
  // A proxy keeps a terminal's size and events, and the order of writes to standard output and standard error.
  return new Proxy(stream, {
    get: (target, key) => {
      const value: unknown = key === 'write' ? write : Reflect.get(target, key);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}

/** Marks text whose control characters are intended. The caller has escaped the foreign parts. */
export const verbatim = (text: string): Buffer => Buffer.from(text);

/** @returns the filter for values that the user asked for, as with `--format`. Scripts get them exactly as they are. */
export function valueFilter(out: Writable): (text: string) => string {
  return 'isTTY' in out && out.isTTY === true ? printablePage : (text) => text;
}

/** @returns a copy of JSON data in which no key or string has a control character, so none can add a line or column. */
export function printableData<Data>(data: Data): Data {
  if (typeof data === 'string') return printable(data) as Data;
  if (Array.isArray(data)) return data.map(printableData) as Data;
  if (typeof data !== 'object' || data === null) return data;
  return Object.fromEntries(Object.entries(data).map(([key, value]) => [printable(key), printableData(value)])) as Data;
}
