import { createHash } from 'node:crypto';
import { readLabels } from './labels.ts';
import type { NetworkRules, RuleSet, RuleSource, Rules } from './types.ts';

export const noRules: RuleSet = { version: '', networks: new Map(), services: new Map(), nodeAddresses: [] };

/** Reads the labels of a swarm. The version does not depend on the order of the source. */
export function compileRules(source: RuleSource): RuleSet {
  const services = new Map<string, Rules>();
  /** Network ID → whether a service enforces `from` there. */
  const guardedByServices = new Map<string, boolean>();
  for (const { name, labels, networkIds } of source.services) {
    const { rules } = readLabels('service', name, labels);
    if (rules.from !== undefined || rules.egress !== undefined) services.set(name, rules);
    if (rules.from === undefined) continue;
    for (const id of networkIds)
      guardedByServices.set(id, rules.from.mode === 'enforce' || guardedByServices.get(id) === true);
  }
  const networks = new Map<string, NetworkRules>();
  for (const { id, name, labels } of source.networks) {
    const { rules } = readLabels('network', name, labels);
    if (rules.from === undefined && !guardedByServices.has(id)) continue;
    networks.set(id, { ...rules, enforced: rules.from?.mode === 'enforce' || guardedByServices.get(id) === true });
  }
  if (services.size === 0 && networks.size === 0) return noRules;
  const hasEgress = [...services.values()].some((rules) => rules.egress !== undefined);
  const nodeAddresses = hasEgress ? [...new Set(source.nodeAddresses)].sort() : [];
  const content = JSON.stringify([sorted(networks), sorted(services), nodeAddresses]);
  const version = createHash('sha256').update(content).digest('hex').slice(0, 12);
  return { version, networks, services, nodeAddresses };
}

function sorted<T>(map: ReadonlyMap<string, T>): [string, T][] {
  return [...map].sort(([left], [right]) => (left < right ? -1 : 1));
}
