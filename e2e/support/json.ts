/** Reads answers whose shape is the subject of the test. */
import type { Json } from '../../packages/skein/src/base/text/json.ts';

/** @returns the value at a path of keys, or undefined if any of them is missing. */
export function at(value: Json | undefined, ...path: readonly string[]): Json | undefined {
  let here = value;
  for (const key of path) {
    if (here === null || typeof here !== 'object' || Array.isArray(here)) return undefined;
    here = here[key];
  }
  return here;
}
