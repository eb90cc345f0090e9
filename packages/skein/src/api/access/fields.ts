/** Lists of the fields that a limited client may see or set. */
import { isObject } from '../json.ts';

/** `true` is a whole value. The fields of an object also apply to each item of a list, and `*` stands for any key. */
export type Fields = true | { readonly [name: string]: Fields };

/** @param names separated by white space. */
export const whole = (names: string): Record<string, true> =>
  Object.fromEntries(names.split(/\s+/).map((name) => [name, true]));

const below = (fields: Exclude<Fields, true>, name: string): Fields | undefined =>
  Object.hasOwn(fields, name) ? fields[name] : fields['*'];

/** @returns a copy with only these fields. */
export function pick(value: unknown, fields: Fields): unknown {
  if (fields === true || value === null || value === undefined) return value;
  if (Array.isArray(value)) return value.map((item) => pick(item, fields));
  if (!isObject(value)) return undefined;
  const kept = Object.entries(value).flatMap(([name, member]) => {
    const inner = below(fields, name);
    return inner === undefined ? [] : [[name, pick(member, inner)]];
  });
  return Object.fromEntries(kept);
}

/** @returns the path of the first other field that has a value. */
export function firstUnlisted(value: unknown, fields: Fields | undefined, path = ''): string | undefined {
  if (fields === true) return undefined;
  if (typeof value !== 'object' || value === null) return value ? path : undefined;
  for (const [name, member] of Object.entries(value)) {
    const inner = Array.isArray(value) ? fields : fields && below(fields, name);
    // Even an empty item or option has an effect.
    const isItem = inner === undefined && (Array.isArray(value) || path.endsWith('.Options') || path === 'Options');
    const place = Array.isArray(value) ? `${path}[${name}]` : [path, name].filter(Boolean).join('.');
    const found = isItem ? place : firstUnlisted(member, inner, place);
    if (found !== undefined) return found;
  }
  return undefined;
}
