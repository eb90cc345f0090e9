/**
 * doctor: compares the facts of all hosts, and says what is wrong, who notices it, why, and what to do. Pure functions:
 * the same facts always give the same findings, on any machine.
 */

export type * from '../model/facts.ts';
export { factsVersion } from '../model/facts.ts';
export type * from '../model/findings.ts';
export { symptomChecks } from '../model/findings.ts';
export { doctorFails } from './checks/self.ts';
export { availableChecks, reportOn } from './diagnose.ts';
export { declaredKinds, type Kind, kindOf } from './kind.ts';
export { selectChecks } from './select.ts';
export { isCause, isProblem, preventsPass, updateOf, verdictOf } from './verdict.ts';
