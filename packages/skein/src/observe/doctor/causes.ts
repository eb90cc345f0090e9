/** Tells causes from their symptoms, so that one cause counts once and sends one alarm. Pure. */

import type { Finding } from '../model/findings.ts';
import { kindOf } from './kind.ts';
import { isProblem } from './verdict.ts';

/** @returns the findings in the same order. A symptom names the finding that stands for its cause. */
export function withSymptoms(findings: readonly Finding[]): Finding[] {
  const problems = findings.filter(isProblem);
  const parents = new Map<Finding, Finding>();
  const rootOf = (finding: Finding): Finding => {
    const parent = parents.get(finding);
    return parent === undefined ? finding : rootOf(parent);
  };
  for (const relates of [explains, sharesCause, sharesRule]) {
    for (const finding of problems.toReversed().filter((each) => !parents.has(each) && !kindOf(each)?.standsAlone)) {
      const parent = problems.find(
        (each) => rootOf(each) !== finding && isAsSevere(each, finding) && relates(each, finding),
      );
      if (parent !== undefined) parents.set(finding, parent);
    }
  }
  return findings.map((each) => (parents.has(each) ? { ...each, symptomOf: rootOf(each).subject } : each));
}

const isAsSevere = (cause: Finding, symptom: Finding): boolean =>
  cause.severity === 'fail' || symptom.severity !== 'fail';

function explains(cause: Finding, symptom: Finding): boolean {
  const kind = kindOf(cause);
  if (!kind?.explains?.some((name) => name === symptom.check || name === symptom.kind)) return false;
  const { services = [], nodes = [] } = cause.about ?? {};
  const suffers = (name: string): boolean => servicesHit(cause, symptom).includes(name);
  if (services.length > 0) return kind.hitsEachService ? services.some(suffers) : services.every(suffers);
  const isHit = (name: string): boolean => symptom.about?.nodes?.includes(name) ?? false;
  return kind.hitsEachNode ? nodes.some(isHit) : nodes.length > 0 && nodes.every(isHit);
}

/** A program that fails explains why its clients get no answer, but not why it gets none itself. */
function servicesHit({ check }: Finding, { flow, about }: Finding): readonly string[] {
  return flow && ['services', 'programs', 'listener'].includes(check) ? [flow.server] : (about?.services ?? []);
}

/** One fault of a host shows between it and each other host, and one fault of a server at each of its clients. */
function sharesCause(one: Finding, other: Finding): boolean {
  if (one.flow) return one.because !== undefined && one.because === other.because;
  if (one.kind === undefined || one.kind !== other.kind) return false;
  const [own = [], others = []] = [one.about?.nodes, other.about?.nodes];
  const isPair = !one.about?.services?.length && own.length === 2 && others.length === 2;
  return isPair && own.some((name) => others.includes(name));
}

/** One firewall rule may stop published ports, the way out, and several clients. */
function sharesRule(one: Finding, other: Finding): boolean {
  // Each container has tables of its own.
  const side = [one, other].some(({ kind }) => kind === 'container-firewall') ? 'services' : 'nodes';
  const isSamePlace = one.about?.[side]?.some((name) => other.about?.[side]?.includes(name)) ?? false;
  return isSamePlace && rulesIn(one).some((rule) => rulesIn(other).includes(rule));
}

function rulesIn({ seen, because, evidence = [] }: Finding): readonly string[] {
  return [seen, because, ...evidence].join(' ').match(/table \w+ [^\s,]+, chain [^\s,;]+(, handle \d+)?/g) ?? [];
}
