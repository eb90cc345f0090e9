/** Programs that count as running, but do not work. */
import { memoryLimitIn, withEvidence } from '../../../base/containers/evidence.ts';
import { renewCommand } from '../../causes/remedies.ts';
import type { ContainerFacts, HostFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { aboutContainer, shortName, type View } from '../view.ts';
import { memoryRemedy } from './task-advice.ts';

type Failing = NonNullable<HostFacts['failing']>[number];

const explains = ['traffic', 'listener'];

const outage = (container: ContainerFacts, hostname: string, state: string) =>
  ({
    severity: 'fail',
    subject: `${shortName(container)} on ${hostname} ${state}`,
    affects: `clients of ${shortName(container)}`,
    about: aboutContainer(container, hostname),
  }) as const;

const paused = findingKind(
  { name: 'container-paused', check: 'programs', reports: 'a task that is paused', explains },
  (container: ContainerFacts, hostname: string) => ({
    ...outage(container, hostname, 'is paused'),
    remedy: `on ${hostname}: docker unpause ${container.name}`,
  }),
);

const stopped = findingKind(
  { name: 'process-stopped', check: 'programs', reports: 'a task that has a stopped process', explains },
  (container: ContainerFacts, hostname: string) => ({
    ...outage(container, hostname, 'has a stopped process'),
    because: 'it got a signal such as SIGSTOP',
    remedy: `send it SIGCONT, or start the container again: ${renewCommand(container)}`,
  }),
);

const stalled = findingKind(
  {
    name: 'program-stalled',
    check: 'programs',
    reports: 'a program that accepts no waiting connection for a second',
    explains,
  },
  (container: ContainerFacts, hostname: string, port: number) => {
    const stats = `on ${hostname}: docker stats --no-stream ${container.name}`;
    return {
      ...outage(container, hostname, `leaves connections to port ${port} waiting`),
      seen: 'the program has accepted none of them for a second',
      possible: [
        {
          cause: 'it has reached a limit of open files or connections',
          test: `on ${hostname}, its log says so: docker logs --tail 20 ${container.name}`,
          remedy: 'raise that limit, such as --ulimit nofile, or let the program close its connections',
        },
        {
          cause: 'it hangs, or all its workers wait for something else',
          test: `its log names no limit, and ${stats} shows almost no CPU`,
          remedy: `start it again: ${renewCommand(container)}`,
        },
        {
          cause: 'it is overloaded',
          test: `${stats} shows a whole CPU or more, or its limit`,
          remedy: 'give it more replicas, workers or CPUs',
        },
      ],
    };
  },
);

function standaloneTexts(hostname: string, { name, evidence = '' }: Failing, state: string) {
  const limit = memoryLimitIn(evidence);
  return {
    severity: 'fail',
    subject: `container ${name} on ${hostname} ${state}`,
    affects: `clients of ${name}`,
    remedy:
      limit === undefined
        ? `on ${hostname}: docker logs --tail 20 ${name}`
        : memoryRemedy({ service: '', name, hostname }, limit),
    about: { services: [name], nodes: [hostname] },
  } as const;
}

const unhealthy = findingKind(
  { name: 'container-unhealthy', check: 'programs', reports: 'a standalone container that is unhealthy', explains },
  (hostname: string, failing: Failing) => ({
    ...standaloneTexts(hostname, failing, 'is unhealthy'),
    seen: failing.evidence || 'its health check fails',
  }),
);

const restarting = findingKind(
  {
    name: 'container-restarts',
    check: 'programs',
    reports: 'a standalone container that keeps restarting, at least 3 times',
    explains: [...explains, 'memory-kills'],
  },
  (hostname: string, failing: Failing) => {
    const { restarts, exitCode, evidence = '' } = failing;
    const last = exitCode === undefined ? '' : `, last after exit code ${exitCode}`;
    return {
      ...standaloneTexts(hostname, failing, 'restarts again and again'),
      seen: withEvidence(`it was restarted ${restarts} times${last}`, evidence),
    };
  },
);

export function checkPrograms(view: View): Finding[] {
  return view.hosts.flatMap((host) =>
    view
      .containersOf(host)
      .filter(({ service }) => !view.skips(service, 'programs'))
      .flatMap((container) => problemOf(container, host.node.hostname) ?? []),
  );
}

function problemOf(container: ContainerFacts, hostname: string): Finding | undefined {
  const { service, condition, stalledPorts: [port] = [] } = container;
  // Users pause standalone containers on purpose. That is a problem once clients wait.
  if (service === '' && port === undefined) return undefined;
  if (condition === 'paused') return paused(container, hostname);
  if (condition === 'stopped') return stopped(container, hostname);
  return port === undefined ? undefined : stalled(container, hostname, port);
}

/** Standalone containers. The manager replaces such tasks, and the check `services` reports that. */
export function checkStandalone({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node, failing = [] }) =>
    failing.map((each) => (each.unhealthy ? unhealthy : restarting)(node.hostname, each)),
  );
}
