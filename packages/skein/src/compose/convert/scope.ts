import { createHash } from 'node:crypto';
import type { Labels } from '../../base/engine-api/index.ts';
import { stackLabel } from '../../base/policy/index.ts';
import { isDnsName, maxDnsName } from '../../swarm/manager/control/names.ts';

/** @returns the swarm-wide name of an object in a stack. */
export function scoped(stack: string, key: string): string {
  return `${stack}_${key}`;
}

/**
 * Compose allows dots and any length in the names of services and networks, and a swarm does not.
 * @returns such a name in a form that every manager accepts. A hash keeps similar names apart.
 */
export function swarmName(name: string): string {
  if (isDnsName(name) || !/^[a-zA-Z0-9][\w.-]*$/.test(name)) return name;
  const suffix = `-${createHash('sha256').update(name).digest('hex').slice(0, 8)}`;
  return name.replaceAll('.', '-').slice(0, maxDnsName - suffix.length) + suffix;
}

/** @returns the swarm-wide name of a stack's service. */
export const serviceName = (stack: string, key: string): string => swarmName(scoped(stack, key));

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
