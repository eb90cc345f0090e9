/** The one verdict of the command, the dashboard and the alert rules. Pure. */
import type { Finding, FindingsUpdate, Verdict } from '../model/findings.ts';

export const isProblem = ({ severity }: Finding): boolean => severity !== 'note';

/** Whether the finding is a problem, and no symptom of another one. */
export const isCause = (finding: Finding): boolean => isProblem(finding) && finding.symptomOf === undefined;

/** Whether the finding is a problem, or says that a check could not run. */
export const preventsPass = (finding: Finding): boolean => isProblem(finding) || finding.unchecked !== undefined;

export function verdictOf(findings: readonly Finding[]): Verdict {
  if (findings.some(({ severity }) => severity === 'fail')) return 'fail';
  if (findings.some(isProblem)) return 'warn';
  return findings.some(preventsPass) ? 'unknown' : 'pass';
}

/** @returns the state of the doctor in the background. Before its first run, nothing has passed. */
export function updateOf(background: { findings(): readonly Finding[]; checkedAt(): string }): FindingsUpdate {
  const [findings, checkedAt] = [background.findings(), background.checkedAt()];
  return { findings, checkedAt, verdict: checkedAt === '' ? 'unknown' : verdictOf(findings) };
}
