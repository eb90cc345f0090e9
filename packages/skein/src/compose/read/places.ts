/** Finds keys in a file that is not validated yet. */
import { asList, asObject, type Json, type JsonObject } from '../../base/text/json.ts';

export interface KeyPlace {
  readonly path: string;
  readonly parent: JsonObject;
  readonly key: string;
  /** The place is in a list, of which `parent` is a copy. */
  readonly isItem: boolean;
}

/** @param pattern keys with dots between them, where `*` is any key or item. */
export function placesOf(value: Json | undefined, pattern: string, above = ''): KeyPlace[] {
  const [step = '', ...rest] = pattern.split('.');
  const isItem = Array.isArray(value);
  const parent = isItem ? Object.fromEntries(asList(value).entries()) : asObject(value);
  const keys = step === '*' ? Object.keys(parent) : Object.hasOwn(parent, step) ? [step] : [];
  return keys.flatMap((key) =>
    rest.length === 0
      ? [{ path: above + key, parent, key, isItem }]
      : placesOf(parent[key], rest.join('.'), `${above}${key}.`),
  );
}
