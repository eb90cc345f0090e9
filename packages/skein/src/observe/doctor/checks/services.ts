/** Whether each service has its replicas. */
import type { ReplicaFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { plural, type View } from '../view.ts';
import { scheduleFindings } from './schedules.ts';
import { adviceFor, update } from './task-advice.ts';

export function checkServices(view: View): Finding[] {
  const { cluster, noLeader } = view.snapshot;
  if (cluster === undefined) return [notChecked('only a manager knows the services', 'run skein doctor on a manager')];
  if (noLeader !== undefined)
    return [notChecked('without a leader, this manager does not know which tasks run', 'docker node ls')];
  return cluster.services.flatMap(({ name, replicas, schedule }) => {
    if (view.skips(name, 'services')) return [];
    return [
      ...(replicas ? findingsOf(view, name, replicas) : []),
      ...(schedule ? scheduleFindings(name, schedule) : []),
    ];
  });
}

const notChecked = (cause: string, remedy: string): Finding => ({
  check: 'services',
  severity: 'note',
  unchecked: ['services'],
  subject: 'the replicas of services were not checked',
  cause,
  remedy,
});

/** A node that is down for the managers may still run its tasks. @returns the evidence for each such task. */
function unwatchedOf(view: View, name: string, { lostOn = [] }: ReplicaFacts): string[] {
  return [...Map.groupBy(lostOn, (id) => id)].flatMap(([id, { length }]) => {
    const node = view.snapshot.cluster?.nodes.find((each) => each.id === id);
    const host = view.hosts.find((each) => each.node.id === id);
    const running = host?.containers.filter(({ service, started }) => service === name && started !== null);
    if (running) return running.slice(0, length).map(() => `${node?.hostname} is down for them, but runs the task`);
    const guess = `the daemon of ${node?.hostname} is away, but its host answers, so the task probably runs`;
    return node?.hostAnswers ? Array<string>(length).fill(guess) : [];
  });
}

function findingsOf(view: View, name: string, replicas: ReplicaFacts): Finding[] {
  const { wanted, running, starting, error, crashes, pausedUpdate, hasNoNode, hasRelapses, isGivenUp } = replicas;
  const node = view.snapshot.cluster?.nodes.find(({ id }) => id === replicas.nodeId);
  const advice = adviceFor(name, replicas, node?.hostname ?? 'its node');
  const logs = `docker service logs --tail 20 ${name}`;
  // An update starts such a replica again, but a repair on its host does not.
  const restart = (first: string): string =>
    isGivenUp && !/^docker service (update|rollback) /.test(first)
      ? `${first}; then start it again with: ${update(name, '--force')}`
      : first;
  const finding = (severity: Finding['severity'], subject: string, rest: Partial<Finding> = {}): Finding[] => [
    {
      check: 'services',
      severity,
      subject,
      remedy: `docker service ps --no-trunc ${name}`,
      ...rest,
      ...(advice && { remedy: restart(advice.remedy) }),
    },
  ];
  const count = `${running} of ${plural(wanted, 'task')} running`;
  const health = view.hosts
    .flatMap(({ strains = [] }) => strains)
    .find((each) => each.service === name && each.starting);
  const late = `its tasks have not started in time; ${health?.starting?.evidence ?? 'the manager knows no reason'}`;
  const cause = [error || late, advice?.cause].filter(Boolean).join(': ');
  if (crashes > 0)
    return finding('fail', `tasks of ${name} fail again and again`, {
      affects: `clients of ${name}: ${count}, and at least ${crashes} failures in a row`,
      cause,
      remedy: `${logs}; docker service ps --no-trunc ${name}`,
    });
  const unwatched = unwatchedOf(view, name, replicas);
  if (running + starting < wanted && running + starting + unwatched.length >= wanted)
    return finding('warn', `the managers do not hear of ${plural(unwatched.length, 'task')} of ${name}`, {
      affects: `clients of ${name}, if such a task fails: nobody would replace it`,
      cause: [...new Set(unwatched)].join('; '),
      remedy: 'skein doctor --only nodes',
    });
  if (running + starting < wanted)
    return finding(running === 0 ? 'fail' : 'warn', `${name} lacks replicas`, {
      affects: `${running === 0 ? 'all clients' : 'clients'} of ${name}: ${count}${isGivenUp ? ', and its restart policy starts no other' : ''}`,
      cause,
      ...(isGivenUp && { remedy: restart(logs) }),
    });
  if (hasNoNode)
    return finding('warn', `${name} runs on no node`, {
      cause: error || advice?.cause || 'it is a global service, and no active node satisfies its constraints',
      remedy: `docker service inspect --pretty ${name}`,
    });
  if (replicas.awaited !== undefined)
    return finding(
      replicas.awaited.includes(' is pulling ') ? 'note' : 'warn',
      `a task of ${name} waits for its successor`,
      {
        affects: `the update of ${name}, or the drain of its node`,
        cause: replicas.awaited,
        remedy: `docker service ps --no-trunc ${name}`,
      },
    );
  if (pausedUpdate !== undefined && replicas.isRefused)
    return finding(
      replicas.isUpToDate || pausedUpdate.startsWith('update rolled back') ? 'note' : 'warn',
      `the update of ${name} was refused`,
      {
        affects: `${name} keeps its earlier tasks`,
        cause: pausedUpdate,
        remedy: `correct the cause, and update ${name} again`,
      },
    );
  if (pausedUpdate !== undefined && replicas.isUpToDate && running >= wanted) {
    const subject = `the update of ${name} was paused, but all its tasks are new and run`;
    return [{ check: 'services', severity: 'note', subject, cause: pausedUpdate, remedy: logs }];
  }
  if (pausedUpdate !== undefined)
    return finding('warn', `the update of ${name} is paused`, {
      affects: `${name} runs tasks of two versions`,
      cause: pausedUpdate,
    });
  if (hasRelapses) return finding('warn', `a task of ${name} has failed, and may fail again`, { cause, remedy: logs });
  return running === 0 && starting > 0 ? finding('note', `${name} is starting`) : [];
}
