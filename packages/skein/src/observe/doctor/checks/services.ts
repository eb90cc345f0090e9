/** Whether each service has its replicas. */
import type { ReplicaFacts } from '../../model/facts.ts';
import type { Explanation, Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { plural, type View } from '../view.ts';
import { scheduleFindings } from './schedules.ts';
import { killedAtStop } from './stops.ts';
import { adviceFor, update } from './task-advice.ts';

interface Service extends ReplicaFacts {
  readonly name: string;
  /** The causes and the remedy that fit its error. */
  readonly advice: Explanation | undefined;
  /** Its error, or what is known without one. */
  readonly seen: string;
  readonly about: NonNullable<Finding['about']>;
}

const explains = ['traffic', 'listener', 'memory-kills', 'never-healthy', 'https-route-broken'];
const tasksOf = (name: string): string => `docker service ps --no-trunc ${name}`;
const logsOf = (name: string): string => `docker service logs --tail 20 ${name}`;
const countOf = ({ running, wanted }: Service): string => `${running} of ${plural(wanted, 'task')} running`;

/** @param remedy for an error that suggests nothing. */
function explained({ name, advice, seen, about, isGivenUp }: Service, remedy: string) {
  const explanation = advice ?? { remedy };
  // An update starts such a replica again, but a repair on its host does not.
  const needsRestart =
    isGivenUp && explanation.remedy && !/^docker service (update|rollback) /.test(explanation.remedy);
  const restart = `${explanation.remedy}; then start it again with: ${update(name, '--force')}`;
  return { seen, about, ...explanation, ...(needsRestart && { remedy: restart }) };
}

const notChecked = findingKind(
  { name: 'services-unchecked', check: 'services', reports: 'a worker, or a manager without a leader (a note)' },
  (because: string, remedy: string) => ({
    severity: 'note',
    unchecked: ['services'],
    subject: 'the replicas of services were not checked',
    because,
    remedy,
  }),
);

const crashing = findingKind(
  {
    name: 'tasks-crash',
    check: 'services',
    reports: 'tasks that fail again and again, up to ten minutes apart',
    explains,
  },
  (service: Service) => ({
    severity: 'fail',
    subject: `tasks of ${service.name} fail again and again`,
    affects: `clients of ${service.name}: ${countOf(service)}, and at least ${service.crashes} failures in a row`,
    ...explained(service, `${logsOf(service.name)}; ${tasksOf(service.name)}`),
  }),
);

const unheard = findingKind(
  {
    name: 'tasks-unheard',
    check: 'services',
    reports: 'tasks that probably run on a node that is down for the managers',
  },
  ({ name, about }: Service, evidence: readonly string[]) => ({
    severity: 'warn',
    subject: `the managers do not hear of ${plural(evidence.length, 'task')} of ${name}`,
    affects: `clients of ${name}, if such a task fails: nobody would replace it`,
    seen: [...new Set(evidence)].join('; '),
    remedy: 'skein doctor --only nodes',
    about,
  }),
);

const lacking = findingKind(
  {
    name: 'replicas-missing',
    check: 'services',
    reports:
      "a replica that has failed, cannot be placed, or has not started in two minutes plus its grace period and its health check's start period and interval",
    explains,
  },
  (service: Service) => {
    const { name, running, isGivenUp } = service;
    return {
      severity: running === 0 ? 'fail' : 'warn',
      subject: `${name} lacks replicas`,
      affects: `${running === 0 ? 'all clients' : 'clients'} of ${name}: ${countOf(service)}${isGivenUp ? ', and its restart policy starts no other' : ''}`,
      ...explained(service, isGivenUp ? logsOf(name) : tasksOf(name)),
    };
  },
);

const withoutNode = findingKind(
  { name: 'service-without-node', check: 'services', reports: 'a global service without a node' },
  (service: Service) => ({
    severity: 'warn',
    subject: `${service.name} runs on no node`,
    ...explained(service, `docker service inspect --pretty ${service.name}`),
    seen: service.error || 'it is a global service, and has no task',
  }),
);

const awaiting = findingKind(
  {
    name: 'successor-awaited',
    check: 'services',
    reports: 'a task that keeps running because its successor cannot start',
  },
  ({ name, advice, about }: Service, seen: string) => ({
    severity: seen.includes(' is pulling ') ? 'note' : 'warn',
    subject: `a task of ${name} waits for its successor`,
    affects: `the update of ${name}, or the drain of its node`,
    seen,
    remedy: advice?.remedy ?? tasksOf(name),
    about,
  }),
);

const refused = findingKind(
  { name: 'update-refused', check: 'services', reports: 'an update of which no new task could start' },
  ({ name, advice, isUpToDate }: Service, seen: string) => ({
    severity: isUpToDate || seen.startsWith('update rolled back') ? 'note' : 'warn',
    subject: `the update of ${name} was refused`,
    affects: `${name} keeps its earlier tasks`,
    seen,
    remedy: advice?.remedy ?? `correct the cause, and update ${name} again`,
    about: { services: [name] },
  }),
);

const paused = findingKind(
  { name: 'update-paused', check: 'services', reports: 'a paused update; a note if all tasks are new and run' },
  ({ name, advice, isUpToDate, running, wanted }: Service, seen: string) => ({
    seen,
    about: { services: [name] },
    ...(isUpToDate && running >= wanted
      ? {
          severity: 'note',
          subject: `the update of ${name} was paused, but all its tasks are new and run`,
          remedy: logsOf(name),
        }
      : {
          severity: 'warn',
          subject: `the update of ${name} is paused`,
          affects: `${name} runs tasks of two versions`,
          remedy: advice?.remedy ?? tasksOf(name),
        }),
  }),
);

const relapsing = findingKind(
  {
    name: 'task-failed',
    check: 'services',
    reports:
      'tasks that fail up to an hour apart, or a task that was killed at its memory limit; for up to ten minutes',
    explains: ['memory-kills'],
  },
  (service: Service) => ({
    severity: 'warn',
    subject: `a task of ${service.name} has failed, and may fail again`,
    ...explained(service, logsOf(service.name)),
  }),
);

const starting = findingKind(
  { name: 'service-starting', check: 'services', reports: 'a service whose first task is starting (a note)' },
  (name: string) => ({
    severity: 'note',
    subject: `${name} is starting`,
    remedy: tasksOf(name),
    about: { services: [name] },
  }),
);

export function checkServices(view: View): Finding[] {
  const { cluster, noLeader } = view.snapshot;
  if (cluster === undefined) return [notChecked('only a manager knows the services', 'run skein doctor on a manager')];
  if (noLeader !== undefined)
    return [notChecked('without a leader, this manager does not know which tasks run', 'docker node ls')];
  return cluster.services.flatMap(({ name, replicas, schedule }) => {
    if (view.skips(name, 'services')) return [];
    return [
      ...(replicas ? findingsOf(view, serviceOf(view, name, replicas)) : []),
      ...(replicas?.killedStop ? [killedAtStop(view, name, replicas.killedStop)] : []),
      ...(schedule ? scheduleFindings(name, schedule) : []),
    ];
  });
}

function serviceOf(view: View, name: string, replicas: ReplicaFacts): Service {
  const node = view.snapshot.cluster?.nodes.find(({ id }) => id === replicas.nodeId);
  const health = view.hosts
    .flatMap(({ strains = [] }) => strains)
    .find((each) => each.service === name && each.starting);
  const late = `its tasks have not started in time; ${health?.starting?.evidence ?? 'the manager knows no reason'}`;
  return {
    ...replicas,
    name,
    advice: adviceFor(name, replicas, node?.hostname ?? 'its node'),
    seen: replicas.error || late,
    about: { services: [name], nodes: troubledNodes(view, replicas) },
  };
}

/** @returns the one node that has all the trouble, or the nodes that are down. Trouble on several others is the service's own. */
function troubledNodes({ snapshot: { cluster } }: View, replicas: ReplicaFacts): string[] {
  const { troubledOn = [], error, placement } = replicas;
  if (placement?.unsatisfied.length) return [];
  const words = new Set([placement?.unavailable?.node, ...error.split(/[\s,;:()]+/)]);
  const nodes = (cluster?.nodes ?? []).filter(
    ({ id, hostname, ready, unfit }) => troubledOn.includes(id) || ((!ready || unfit) && words.has(hostname)),
  );
  return nodes.length === 1 || nodes.every(({ ready }) => !ready) ? nodes.map(({ hostname }) => hostname) : [];
}

/** A node that is down for the managers may still run its tasks. @returns the evidence for each such task. */
function unwatchedOf(view: View, { name, lostOn = [] }: Service): string[] {
  return [...Map.groupBy(lostOn, (id) => id)].flatMap(([id, { length }]) => {
    const node = view.snapshot.cluster?.nodes.find((each) => each.id === id);
    const host = view.hosts.find((each) => each.node.id === id);
    const running = host?.containers.filter(({ service, started }) => service === name && started !== null);
    if (running) return running.slice(0, length).map(() => `${node?.hostname} is down for them, but runs the task`);
    const guess = `the daemon of ${node?.hostname} is away, but its host answers, so the task probably runs`;
    return node?.hostAnswers ? Array<string>(length).fill(guess) : [];
  });
}

function findingsOf(view: View, service: Service): Finding[] {
  const { awaited, pausedUpdate } = service;
  if (service.crashes > 0) return [crashing(service)];
  const missing = service.wanted - service.running - service.starting;
  const unwatched = unwatchedOf(view, service);
  if (missing > 0) return [unwatched.length >= missing ? unheard(service, unwatched) : lacking(service)];
  if (service.hasNoNode) return [withoutNode(service)];
  if (awaited !== undefined) return [awaiting(service, awaited)];
  if (pausedUpdate !== undefined) return [(service.isRefused ? refused : paused)(service, pausedUpdate)];
  if (service.hasRelapses) return [relapsing(service)];
  return service.running === 0 && service.starting > 0 ? [starting(service.name)] : [];
}
