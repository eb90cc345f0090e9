import type { Json, JsonObject } from '../../base/json.ts';
import { namespaceLabel } from '../stack-objects.ts';

/** @returns the swarm-wide name of an object in a stack. */
export function scoped(stack: string, key: string): string {
  return `${stack}_${key}`;
}

/** @returns the labels of an object in a stack. */
export function stackLabels(stack: string, labels: Readonly<Record<string, string>> = {}): JsonObject {
  return { ...labels, [namespaceLabel]: stack };
}

/** @returns an object without fields that are undefined, an empty string or an empty list. */
export function present(fields: Readonly<Record<string, Json | undefined>>): JsonObject {
  const says = ([, value]: readonly [string, Json | undefined]) =>
    value !== undefined && value !== '' && !(Array.isArray(value) && value.length === 0);
  return Object.fromEntries(Object.entries(fields).filter(says)) as JsonObject;
}
