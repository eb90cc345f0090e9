/** Reads the flags that change an object: a flag that was not given leaves its member as it is. */
import { parseBytes, parseDecimal, parseDuration } from '../../base/input/units.ts';
import type { Flags } from './flags.ts';

/** @returns readers that give a flag's value, or undefined, which JSON omits, unless the flag `counts`. */
export function givenFlags(flags: Flags, counts = (name: string) => flags.changed(name)) {
  const reader =
    <Value>(read: (name: string) => Value) =>
    (name: string) =>
      counts(name) ? read(name) : undefined;
  return {
    text: reader((name) => flags.text(name)),
    number: reader((name) => flags.number(name)),
    on: reader((name) => flags.on(name)),
    list: reader((name) => flags.list(name)),
    duration: reader((name) => parseDuration(flags.text(name))),
    bytes: reader((name) => parseBytes(flags.text(name))),
    decimal: reader((name) => parseDecimal(flags.text(name))),
  };
}

/** @returns a copy with those changes that are not undefined. Without any, a missing object stays missing. */
export function withChanges<T extends object>(current: T | null | undefined, changes: NoInfer<T>): T | undefined {
  const given = { ...changes };
  for (const key in given) if (given[key] === undefined) delete given[key];
  return Object.keys(given).length > 0 ? { ...current, ...given } : (current ?? undefined);
}
