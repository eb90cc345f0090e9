/** Tells a command that its task waits for another writer, or for data that it cannot get. More waiting changes neither. */
import type { Wait } from '../containers/task-waits.ts';
import type { Service, Task } from '../engine-api/index.ts';
import { stateOf, waitsOf } from './progress.ts';

/** A pending task shows its former reason until the manager has looked at it again. */
const patienceMs = 5_000;

export class BarredTasks {
  /** When a task began to wait, by service ID. BOUNDED by the command's services. */
  readonly #since = new Map<Service['ID'], number>();
  readonly #planned: readonly string[];

  /** @param planned the services that the command writes. They may yet give their data up. */
  constructor(planned: readonly string[] = []) {
    this.#planned = planned;
  }

  /** @returns why a task will not start. */
  check(service: Service, tasks: readonly Task[]): string | undefined {
    const isLasting = (wait: Wait): boolean =>
      wait.kind === 'data-elsewhere' ||
      (wait.kind === 'second-writer' && (wait.service === service.Spec?.Name || !this.#planned.includes(wait.service)));
    const error =
      tasks
        .filter((task) => stateOf(task) === 'pending' && ['running', 'complete'].includes(task.DesiredState ?? ''))
        .find((task) => waitsOf(task).some(isLasting))?.Status?.Err ?? undefined;
    const since = this.#since.get(service.ID) ?? performance.now();
    if (error === undefined) this.#since.delete(service.ID);
    else this.#since.set(service.ID, since);
    return performance.now() - since > patienceMs ? error : undefined;
  }
}
