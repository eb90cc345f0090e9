import type { Labels } from '../../base/engine-api/index.ts';
import { stackLabel } from '../../base/policy/index.ts';

/** @returns the swarm-wide name of an object in a stack. */
export function scoped(stack: string, key: string): string {
  return `${stack}_${key}`;
}

/** @returns the labels of an object in a stack. */
export function stackLabels(stack: string, labels: Readonly<Labels> = {}): Labels {
  return { ...labels, [stackLabel]: stack };
}

/** Removes the fields that are undefined, an empty string or an empty list. The result's type checks their names. */
export function present<Fields extends object>(fields: NoInfer<Fields>): Fields {
  for (const key in fields) {
    const value = fields[key];
    if (value === undefined || value === '' || (Array.isArray(value) && value.length === 0)) delete fields[key];
  }
  return fields;
}
