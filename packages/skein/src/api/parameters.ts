/** Query and path parameters, parsed as dockerd's httputils does. */
import { invalid, unclassified } from './errors.ts';
import type { Call } from './types.ts';
import { timestampParameter } from './units.ts';

/** All other values are true (httputils.BoolValue). */
const falseWords = new Set(['', '0', 'no', 'false', 'none']);

export function flagParameter(call: Call, name: string, missing = false): boolean {
  const value = call.query.get(name);
  return value === null ? missing : !falseWords.has(value.trim().toLowerCase());
}

/** @returns the integer, or undefined if absent. @throws SkeinError in the words of Go's strconv. */
export function numberParameter(call: Call, name: string, rejected = invalid): number | undefined {
  const value = call.query.get(name);
  if (value === null || value === '') return undefined;
  if (!/^[-+]?\d+$/.test(value)) throw rejected(`strconv.Atoi: parsing "${value}": invalid syntax`);
  return Number(value);
}

/** The `version` of the object that an update is based on. */
export function versionParameter(call: Call): bigint {
  const value = call.query.get('version') ?? '';
  if (!/^\d+$/.test(value)) {
    const kind = call.path.split('/')[1]?.replace(/s$/, '');
    throw invalid(`invalid ${kind} version '${value}': strconv.ParseUint: parsing "${value}": invalid syntax`);
  }
  return BigInt(value);
}

/** @returns a time in nanoseconds, or undefined if absent. */
export function timeParameter(call: Call, name: string): bigint | undefined {
  const value = timestampParameter(call.query.get(name));
  if (value === 'invalid')
    throw unclassified(
      `strconv.ParseInt: parsing "${call.query.get(name)}": invalid syntax: "${name}" takes seconds since 1970 or an RFC 3339 time`,
    );
  return value;
}

/** @returns a parameter that the route's path contains. */
export function pathParameter(call: Call, name: string): string {
  const value = call.parameters[name];
  if (value === undefined) throw new Error(`route without parameter ${name}: ${call.path}`);
  return value;
}
