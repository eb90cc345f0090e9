/** Programs that count as running, but do not work. */
import { memoryLimitIn, withEvidence } from '../../../base/containers/evidence.ts';
import type { ContainerFacts } from '../facts.ts';
import type { Finding } from '../types.ts';
import { shortName, type View } from '../view.ts';
import { memoryRemedy } from './task-advice.ts';

export function checkPrograms(view: View): Finding[] {
  return view.hosts.flatMap(({ node: { hostname }, containers }) =>
    containers.flatMap((container): Finding[] => {
      const problem = view.skips(container.service, 'programs') ? undefined : problemOf(view, container, hostname);
      if (problem === undefined) return [];
      const name = shortName(container);
      const subject = `${name} on ${hostname} ${problem.subject}`;
      return [{ check: 'programs', severity: 'fail', affects: `clients of ${name}`, ...problem, subject }];
    }),
  );
}

type Problem = Pick<Finding, 'subject' | 'cause' | 'remedy'>;

function problemOf(view: View, container: ContainerFacts, hostname: string): Problem | undefined {
  const { name, service, condition, stalledPorts: [stalled] = [] } = container;
  // Users pause standalone containers on purpose. That is a problem once clients wait.
  const isNeeded = service !== '' || stalled !== undefined;
  if (condition === 'paused' && isNeeded)
    return { subject: 'is paused', remedy: `on ${hostname}: docker unpause ${name}` };
  if (condition === 'stopped' && isNeeded)
    return {
      subject: 'has a stopped process',
      cause: 'it got SIGSTOP',
      remedy: `send it SIGCONT, or start the container again: ${view.renew(container)}`,
    };
  if (stalled !== undefined)
    return {
      subject: `leaves connections to port ${stalled} waiting`,
      cause: 'the program has accepted none of them for a second: it hangs, or is overloaded',
      remedy: `look at its log, or start it again: ${view.renew(container)}`,
    };
  return undefined;
}

/** Standalone containers. The manager replaces such tasks, and the check `services` reports that. */
export function checkStandalone({ hosts }: View): Finding[] {
  return hosts.flatMap(({ node: { hostname }, failing = [] }) =>
    failing.map(({ name, restarts, unhealthy, exitCode, evidence = '' }): Finding => {
      const restarted = `it was restarted ${restarts} times${exitCode === undefined ? '' : `, last after exit code ${exitCode}`}`;
      const limit = memoryLimitIn(evidence);
      return {
        check: 'programs',
        severity: 'fail',
        subject: `container ${name} on ${hostname} ${unhealthy ? 'is unhealthy' : 'restarts again and again'}`,
        affects: `clients of ${name}`,
        cause: unhealthy ? evidence || 'its health check fails' : withEvidence(restarted, evidence),
        remedy:
          limit === undefined
            ? `on ${hostname}: docker logs --tail 20 ${name}`
            : memoryRemedy({ service: '', name, hostname }, limit),
      };
    }),
  );
}
