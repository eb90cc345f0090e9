/**
 * policy: the `skein.policy.*` labels, the rule set of a swarm, and the verdict for a connection (docs/guides/policy.md).
 * Its functions are pure, so that managers, nodes and the command line share them.
 */

export type * from './api.ts';
export {
  type Access,
  accessOf,
  commandFor,
  commandToSet,
  decide,
  decideAttempt,
  decideEgress,
  isInternet,
  matchesName,
  notInternet,
} from './decide.ts';
export { parsePorts } from './entries.ts';
export * from './grants.ts';
export { egressLabel, fromLabel, isPolicyLabel, modeLabel, readLabels, stackLabel } from './labels.ts';
export { compileRules, noRules } from './rule-set.ts';
export { type Audited, auditedIn, type Suggestion, suggest } from './suggest.ts';
export * from './types.ts';
