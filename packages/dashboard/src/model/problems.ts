/** The causes that the doctor has found, each with its symptoms and connections. The page judges nothing itself. Pure. */
import type { ClusterState, Finding, Flow, Possibility } from '../api/types.ts';
import { keyOf, worstFirst } from './flows.ts';
import { withArrows } from './format.ts';

export interface Data {
  readonly cluster: ClusterState;
  readonly flows: readonly Flow[];
  readonly findings: readonly Finding[];
}

/** The part that a finding and a trace have in common. */
export interface Explanation {
  readonly seen?: string | undefined;
  readonly tested?: readonly string[] | undefined;
  /** Only a cause that is proved. */
  readonly because?: string | undefined;
  readonly possible?: readonly Possibility[] | undefined;
  /** A command or an instruction. */
  readonly fix?: string | undefined;
}

export interface Problem extends Explanation {
  readonly key: string;
  /** `fail`: something does not work now. `warn`: it may fail. A cause is as bad as its worst symptom. */
  readonly severity: 'fail' | 'warn';
  /** The check of the doctor. */
  readonly source: string;
  readonly title: string;
  readonly affects?: string | undefined;
  readonly evidence?: readonly string[] | undefined;
  /** Names of services and hosts that have the problem. */
  readonly about: readonly string[];
  /** Also those that only notice it. */
  readonly concerns: readonly string[];
  /** The connections that fail because of it, worst first. */
  readonly flows: readonly Flow[];
  /** It is about one connection, whatever the cause. */
  readonly isFlow: boolean;
  readonly symptoms: readonly Problem[];
}

const order = { fail: 0, warn: 1 } as const;

/** @returns a problem for each cause, worst first. */
export function problemsOf(data: Data): Problem[] {
  // The lines are up to ten seconds newer than the doctor's look at the same counters.
  const recovered = new Set(data.flows.filter((flow) => flow.recovered).map(keyOf));
  const isOver = ({ check, flow }: Finding): boolean =>
    check === 'traffic' && flow !== undefined && recovered.has(keyOf(flow));
  const findings = data.findings.filter((finding) => finding.severity !== 'note' && !isOver(finding));
  const subjects = new Set(findings.filter(({ symptomOf }) => symptomOf === undefined).map(({ subject }) => subject));
  const isSymptom = ({ symptomOf }: Finding): boolean => symptomOf !== undefined && subjects.has(symptomOf);
  const symptoms = Map.groupBy(findings.filter(isSymptom), ({ symptomOf }) => symptomOf);
  const problemOf = (finding: Finding): Problem => ofFinding(finding, data);
  return findings
    .filter((finding) => !isSymptom(finding))
    .map((cause) => withSymptoms(problemOf(cause), (symptoms.get(cause.subject) ?? []).map(problemOf)))
    .sort((left, right) => order[left.severity] - order[right.severity]);
}

function ofFinding(finding: Finding, { cluster, flows }: Data): Problem {
  const { check, severity, subject, affects, tested, because, possible, remedy, evidence, flow } = finding;
  const ends = flow && [flow.client, flow.server];
  const named = namesOf(finding, cluster);
  const problem: Problem = {
    key: `finding ${check} ${subject}`,
    severity: severity === 'fail' ? 'fail' : 'warn',
    source: check,
    title: withArrows(subject),
    affects,
    seen: finding.seen,
    tested,
    because,
    possible,
    fix: remedy,
    evidence,
    about: ends ?? named,
    concerns: named,
    flows: [],
    isFlow: flow !== undefined,
    symptoms: [],
  };
  const isOwn = (each: Flow): boolean => (flow ? keyOf(each) === keyOf(flow) : explains(problem, each));
  return { ...problem, flows: flows.filter(isOwn).sort(worstFirst) };
}

/** Some findings have the names only in their texts. */
function namesOf({ about, flow, subject, affects = '' }: Finding, { services, nodes }: ClusterState): string[] {
  if (about !== undefined) return [...(about.services ?? []), ...(about.nodes ?? [])];
  if (flow !== undefined) return [];
  const names = [...services.map(({ name }) => name), ...nodes.map(({ hostname }) => hostname)];
  return mentionedIn(`${subject} ${affects}`, names);
}

function withSymptoms(cause: Problem, symptoms: readonly Problem[]): Problem {
  const all = [cause, ...symptoms];
  const flows = [...new Set(all.flatMap((each) => each.flows))];
  const names = [
    ...all.flatMap(({ about, concerns }) => [...about, ...concerns]),
    ...flows.flatMap(({ client, server }) => [client, server]),
  ];
  const severity = all.some((each) => each.severity === 'fail') ? 'fail' : 'warn';
  return { ...cause, severity, symptoms, flows, concerns: [...new Set(names)] };
}

export function tallyOf(problems: readonly Problem[]): Record<Problem['severity'], number> {
  const fail = problems.filter(({ severity }) => severity === 'fail').length;
  return { fail, warn: problems.length - fail };
}

/** @returns the failing connections that no problem covers. */
export function unexplainedOf(flows: readonly Flow[], problems: readonly Problem[]): Flow[] {
  const covered = new Set(problems.flatMap((problem) => problem.flows));
  return flows.filter((flow) => flow.state === 'failing' && !covered.has(flow));
}

/** Checks whose findings are about one end of a connection. */
const ofServers: ReadonlySet<string> = new Set([
  'services',
  'programs',
  'listener',
  'ports',
  'balancing',
  'rows',
  'records',
]);

/** Whether a connection probably fails because of a problem at its server, between its ends, or between their hosts. */
function explains(
  { source, about, severity }: Problem,
  { client, server, clientNodes, serverNodes, state }: Flow,
): boolean {
  if (severity !== 'fail' || (state !== 'failing' && state !== 'degraded')) return false;
  if (source === 'names') return about.includes(server) && about.includes(client);
  if (source === 'nodes') return serverNodes.some((node) => about.includes(node));
  if (ofServers.has(source) && about.includes(server)) return state === 'failing';
  return clientNodes.some(
    (from) => about.includes(from) && serverNodes.some((to) => to !== from && about.includes(to)),
  );
}

/** Whether the entry is from an earlier membership of a host that has left the swarm and joined again. */
export const isFormer = ({ hostname, state }: ClusterState['nodes'][number], nodes: ClusterState['nodes']): boolean =>
  state === 'down' && nodes.some((other) => other.hostname === hostname && other.state !== 'down');

/** @returns the names in a text, also those of tasks (`web.1`). */
export function mentionedIn(text: string, names: readonly string[]): string[] {
  // Names consist of letters, digits, "-", "_" and "."; a task adds its number after the last full stop.
  const words = new Set(
    text
      .split(/[^\w.-]+/)
      .map((word) => word.replace(/\.$/, ''))
      .flatMap((word) => [word, word.replace(/\.\w+$/, '')]),
  );
  return names.filter((name) => words.has(name));
}
