/** Whether each scheduled job has run, and has succeeded. */
import type { ScheduleFacts } from '../../model/facts.ts';
import type { Explanation, Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';

const aboutJob = (name: string, { lostNode }: ScheduleFacts) => ({
  services: [name],
  nodes: lostNode === undefined ? [] : [lostNode],
});

const failed = findingKind(
  { name: 'run-failed', check: 'services', reports: 'a scheduled job whose run has failed, until a run completes' },
  (name: string, seen: string) => ({
    severity: 'fail',
    subject: `a run of ${name} has failed`,
    seen,
    remedy: `docker service logs --tail 20 ${name}; then run it again with: docker service update --force ${name}`,
    about: { services: [name] },
  }),
);

const unscheduled = findingKind(
  {
    name: 'schedule-broken',
    check: 'services',
    reports: 'a schedule that is invalid, or whose future runs count as done',
  },
  (name: string, because: string, remedy: string) => ({
    severity: 'warn',
    subject: `${name} does not run on its schedule`,
    because,
    remedy,
    about: { services: [name] },
  }),
);

const stuck = findingKind(
  { name: 'run-stuck', check: 'services', reports: 'a scheduled job whose run is stuck' },
  (name: string, facts: ScheduleFacts, obstacle: Explanation) => ({
    severity: 'warn',
    subject: `the run of ${name} is stuck`,
    ...obstacle,
    about: aboutJob(name, facts),
  }),
);

const late = findingKind(
  {
    name: 'run-missed',
    check: 'services',
    reports: 'a scheduled job whose run is over a minute late, until a run completes',
  },
  (name: string, facts: ScheduleFacts, { due, isOverdue }: NonNullable<ScheduleFacts['missed']>) => ({
    severity: 'warn',
    subject: `${name} has missed a run`,
    seen: `it was due at ${due}, ${isOverdue ? 'and has not begun' : 'and began late'}`,
    ...(obstacleOf(name, facts) ?? delaysOf(name, isOverdue)),
    about: aboutJob(name, facts),
  }),
);

export function scheduleFindings(name: string, facts: ScheduleFacts): Finding[] {
  const delay = delayOf(name, facts);
  return [...(facts.failure === undefined ? [] : [failed(name, facts.failure)]), ...(delay ? [delay] : [])];
}

function delayOf(name: string, facts: ScheduleFacts): Finding | undefined {
  const { invalid, servedAhead, missed } = facts;
  if (invalid !== undefined) return unscheduled(name, invalid, `docker service update --label-add KEY=VALUE ${name}`);
  if (servedAhead !== undefined)
    return unscheduled(
      name,
      `a manager's clock was ahead or has been set back, so the runs up to ${servedAhead} count as done`,
      `correct the managers' clocks; then: docker service update --force ${name}`,
    );
  if (missed !== undefined) return late(name, facts, missed);
  const obstacle = obstacleOf(name, facts);
  return obstacle && stuck(name, facts, obstacle);
}

function delaysOf(name: string, isOverdue: boolean): Explanation {
  const tasks = `docker service ps ${name}`;
  const possible = isOverdue
    ? [{ cause: 'the former run has not ended', test: `${tasks} shows a task that runs` }]
    : [
        { cause: 'the former run took too long', test: `${tasks} shows that it ended after that time` },
        { cause: 'the swarm had no leader', test: 'on a manager: journalctl -u skein shows an election at that time' },
      ];
  return { possible };
}

function obstacleOf(name: string, { lostNode, unplaced }: ScheduleFacts): Explanation | undefined {
  if (lostNode !== undefined)
    return {
      because: `a task may still run on ${lostNode}, which is down`,
      remedy: `start ${lostNode} again, or if it is gone for good: docker node rm ${lostNode}`,
    };
  if (unplaced === undefined) return undefined;
  return { because: `a task cannot be placed: ${unplaced}`, remedy: `docker service ps --no-trunc ${name}` };
}
