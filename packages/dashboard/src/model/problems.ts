/** The findings of the doctor, each with the connections that it concerns. The page judges nothing itself. Pure. */
import type { ClusterState, Finding, Flow } from '../api/types.ts';
import { keyOf, worstFirst } from './flows.ts';

export interface Data {
  readonly cluster: ClusterState;
  readonly flows: readonly Flow[];
  readonly findings: readonly Finding[];
}

export interface Problem {
  readonly key: string;
  /** `fail`: something does not work now. `warn`: it may fail. */
  readonly severity: 'fail' | 'warn';
  /** The check of the doctor. */
  readonly source: string;
  readonly title: string;
  readonly affects?: string | undefined;
  readonly because?: string | undefined;
  /** A command or an instruction. */
  readonly fix?: string | undefined;
  readonly evidence?: readonly string[] | undefined;
  /** Names of services and hosts that the problem concerns. */
  readonly about: readonly string[];
  /** The connections that fail because of it, worst first. */
  readonly flows: readonly Flow[];
  /** It is about one connection, whatever the cause. */
  readonly isFlow: boolean;
}

const order = { fail: 0, warn: 1 } as const;

/** @returns a problem for each finding, worst first. */
export function problemsOf({ cluster, flows, findings }: Data): Problem[] {
  const names = [...cluster.services.map(({ name }) => name), ...cluster.nodes.map(({ hostname }) => hostname)];
  const failing = flows.filter(({ state }) => state === 'failing' || state === 'degraded').sort(worstFirst);
  return findings
    .filter(({ severity }) => severity !== 'note')
    .map(({ check, severity, subject, affects, cause, remedy, evidence, flow }): Problem => {
      const problem: Problem = {
        key: flow === undefined ? `finding ${check} ${subject}` : `flow ${keyOf(flow)}`,
        severity: severity === 'fail' ? 'fail' : 'warn',
        source: check,
        title: subject.replaceAll('<->', '↔').replaceAll('->', '→'),
        affects,
        because: cause,
        fix: remedy,
        evidence,
        about: flow === undefined ? mentionedIn(`${subject} ${affects ?? ''}`, names) : [flow.client, flow.server],
        flows: [],
        isFlow: flow !== undefined,
      };
      const own = flow && flows.filter((each) => keyOf(each) === keyOf(flow));
      return { ...problem, flows: own ?? failing.filter((each) => explains(problem, each)) };
    })
    .sort((left, right) => order[left.severity] - order[right.severity]);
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
  if (source === 'names') return about.includes(server) && about.includes(client);
  if (source === 'nodes') return severity === 'fail' && serverNodes.some((node) => about.includes(node));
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
