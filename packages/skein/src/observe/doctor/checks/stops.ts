/** Services whose tasks do not end when they are told to. Updates still succeed, so this is a note. */
import type { Explanation } from '../../model/findings.ts';
import type { KilledStopFacts } from '../../model/task-facts.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';
import { update } from './task-advice.ts';

export const killedAtStop = findingKind(
  {
    name: 'stop-signal-ignored',
    check: 'services',
    reports:
      'a service whose last stopped task was killed after a grace period of at least 5 s, for a day (a note with advice)',
    isAdvice: true,
  },
  (view: View, name: string, { graceSeconds }: KilledStopFacts) => ({
    severity: 'note',
    subject: `tasks of ${name} do not end at their stop signal, and are killed`,
    affects: `each update or stop of ${name}: it waits ${graceSeconds} s for a task, and the program cannot finish its work`,
    seen: `the last task that was stopped got SIGKILL after its grace period of ${graceSeconds} s`,
    ...explain(view, name),
    about: { services: [name] },
  }),
);

function explain({ hosts }: View, name: string): Explanation {
  const strains = hosts.flatMap(({ strains = [] }) => strains);
  const program = strains.find(({ service, deafProgram }) => service === name && deafProgram)?.deafProgram;
  // With an init, a shell ends at once, and its children are killed with it.
  const remedy = `let the program handle the signal, and let a shell start it with "exec". If it may end at any moment: ${update(name, '--init')}`;
  if (program !== undefined) return { because: `${program} is process 1, and has no handler for SIGTERM`, remedy };
  const log = `docker service logs --timestamps --tail 20 ${name}`;
  return {
    possible: [
      { cause: 'the program does not get the signal, or ignores it', test: `${log} shows no shutdown`, remedy },
      {
        cause: 'it needs longer to end',
        test: `${log} shows a shutdown that breaks off`,
        remedy: update(name, '--stop-grace-period 1m'),
      },
    ],
  };
}
