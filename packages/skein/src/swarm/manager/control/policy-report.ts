/** A manager's reports about the swarm's policy. */
import { compileRules, fromLabel, matchesName, type RuleSet, readLabels } from '../../../base/policy/index.ts';
import type { ReadTransaction, Store } from '../../store/index.ts';
import { labelsOf, nameOf, rulesOf } from '../addresses/policy.ts';
import { PolicyFeed } from '../sessions/policy-feed.ts';

/** @returns the rules that the labels in the store make. */
export function currentRules(store: Pick<Store, 'view'>): RuleSet {
  return compileRules(new PolicyFeed(store).current());
}

/** @returns the invalid labels that an earlier release stored, and the names in rules that match no service. */
export function policyWarnings(tx: ReadTransaction): string[] {
  const names = tx.list('service').map(nameOf);
  return (['service', 'network'] as const).flatMap((kind) =>
    tx.list(kind).flatMap((object) => {
      const owner = `${kind} ${nameOf(object)}`;
      const { problems } = readLabels(kind, nameOf(object), labelsOf(object));
      const targets = new Set(rulesOf(object).from?.entries.map(({ target }) => target));
      const unmatched = [...targets].filter((target) => !names.some((name) => matchesName(target, name)));
      return [
        ...problems.map(({ message }) => `${owner} has a label without effect: ${message}`),
        ...(unmatched.length > 0
          ? [`${fromLabel} of ${owner} lists names of no service: ${unmatched.join(', ')}`]
          : []),
      ];
    }),
  );
}
