/** Compares the structs in a program's maps with their encoders and decoders, on samples that clang lays out. */
import { inspect, isDeepStrictEqual } from 'node:util';
import { clang } from './compile.ts';

export interface Sample {
  readonly struct: string;
  /** A designated initializer in C, without its braces. */
  readonly fields: string;
  /** The encoder's result for the same values, as bytes or in hexadecimal. */
  readonly encoded?: Uint8Array | string;
  /** Calls the decoder, and returns its result and the expected one. */
  readonly decode?: (bytes: Uint8Array) => readonly [actual: unknown, expected: unknown];
}

export interface Layouts {
  readonly samples: readonly Sample[];
  /** Structs that only the program reads and writes. */
  readonly unshared?: readonly string[];
}

const hex = (bytes: Uint8Array | string): string =>
  typeof bytes === 'string' ? bytes : Buffer.from(bytes).toString('hex');
/** In the object file, a sample follows its mark and its size. */
const markSize = 28;
const markOf = (index: number): string => `sample ${index} of the layouts.`;

/** @returns a sentence for each difference, and for each struct of a map that has no sample. */
export function layoutProblems(file: string, { samples, unshared = [] }: Layouts): string[] {
  const definitions = samples.map(
    ({ struct, fields }, index) =>
      `struct { char mark[${markSize}]; u32 size; struct ${struct} value; } sample${index} =
        { "${markOf(index)}", sizeof(struct ${struct}), { ${fields} } };`,
  );
  const object = clang(['-include', file, '-x', 'c', '-c', '-'], definitions.join('\n'));
  const differences = samples.flatMap(({ struct, encoded, decode }, index) => {
    const start = object.indexOf(markOf(index)) + markSize + 4;
    const bytes = new Uint8Array(object.subarray(start, start + object.readUInt32LE(start - 4)));
    if (encoded !== undefined && hex(encoded) !== hex(bytes))
      return `struct ${struct} is ${hex(bytes)} in C, but its encoder writes ${hex(encoded)}`;
    const [actual, expected] = decode?.(bytes) ?? [];
    return isDeepStrictEqual(actual, expected)
      ? []
      : `struct ${struct} is ${inspect(expected)} in C, but its decoder reads ${inspect(actual)}`;
  });
  const maps = String(clang(['-E', file])).match(/^struct map \w[^;]*;/gm) ?? [];
  const used = new Set(maps.flatMap((map) => map.match(/(?<=sizeof\(struct )\w+/g) ?? []));
  const missing = used.difference(new Set([...unshared, ...samples.map(({ struct }) => struct)]));
  return [...differences, ...[...missing].map((struct) => `struct ${struct} has no sample in scripts/bpf/samples.ts`)];
}
