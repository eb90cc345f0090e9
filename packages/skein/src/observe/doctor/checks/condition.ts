/** What each host knows about its own resources and programs. */

import type { HostFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import type { HostProblem } from '../../model/host.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';
import { lowSpace, symptomsOfUnfit, unfitText } from './disk-space.ts';

const textsOf = (hostname: string, { subject, cause, remedy, affects = 'nothing yet' }: HostProblem) => ({
  subject: `${hostname}: ${subject}`,
  affects,
  seen: cause,
  remedy: `on ${hostname}: ${remedy}`,
  about: { nodes: [hostname] },
});

const unfit = findingKind(
  {
    name: 'host-unfit',
    check: 'host',
    reports:
      'each [problem of a host](../operations/hosts.md) with which it cannot start tasks: disks, memory, limits, containerd and other programs',
    explains: symptomsOfUnfit,
  },
  (hostname: string, problem: HostProblem) => ({
    severity: 'fail',
    ...textsOf(hostname, problem),
    affects: unfitText(hostname),
  }),
);

const atRisk = findingKind(
  {
    name: 'host-at-risk',
    check: 'host',
    reports: 'a host that is slow or may fail soon: disks, memory, processors, limits, its link',
  },
  (hostname: string, problem: HostProblem) => ({ severity: 'warn', ...textsOf(hostname, problem) }),
);

const lacking = findingKind(
  { name: 'host-lacks-feature', check: 'host', reports: 'a host on which one feature does not work (a note)' },
  (hostname: string, problem: HostProblem) => ({ severity: 'note', ...textsOf(hostname, problem) }),
);

const notChecked = findingKind(
  { name: 'host-unchecked', check: 'host', reports: 'a disk or program that has not answered in time (a note)' },
  (hostname: string, part: string) => ({
    severity: 'note',
    unchecked: ['host'],
    subject: `${hostname}: ${part} could not be checked in time`,
    remedy: 'run skein doctor again in 15 seconds',
    about: { nodes: [hostname] },
  }),
);

/** A later release may have further levels. */
const findingOf = (hostname: string, problem: HostProblem): Finding =>
  ({ unfit, risk: atRisk, lack: lacking })[problem.level]?.(hostname, problem) ?? atRisk(hostname, problem);

export function checkCondition(view: View): Finding[] {
  const broken = view.snapshot.silent.filter(({ condition }) => condition !== undefined);
  // A host that cannot answer may still tell the leader in its heartbeats.
  const told = (view.snapshot.cluster?.nodes ?? [])
    .filter(({ id }) => !view.hosts.some(({ node }) => node.id === id) && !broken.some(({ nodeId }) => nodeId === id))
    .flatMap(({ hostname, unfit: problem }) =>
      problem ? unfit(hostname, { ...problem, level: 'unfit', cause: 'it says so in its heartbeats' }) : [],
    );
  return [
    ...view.hosts.flatMap(findingsOf),
    ...broken.flatMap(({ hostname, condition }) => condition?.problems.map((each) => findingOf(hostname, each)) ?? []),
    ...told,
  ];
}

function findingsOf(host: HostFacts): Finding[] {
  const { hostname } = host.node;
  const { problems = [], pending = [] } = host.condition ?? {};
  // For the data root, the doctor also knows what takes the room.
  const [explained] = lowSpace(host);
  return [
    ...problems
      .map((problem) => findingOf(hostname, problem))
      .map((each) => (each.subject === explained?.subject ? explained : each)),
    ...pending.map((part) => notChecked(hostname, part)),
  ];
}
