/** Reports the tasks that fail while a deployment waits. */

import { CommandError } from '../../base/command-error.ts';
import { mayFinish } from '../../base/containers/compose-labels.ts';
import { withoutOutput } from '../../base/containers/evidence.ts';
import type { Service, Task } from '../../base/engine-api/index.ts';
import { BarredTasks } from '../../base/engine-client/barred-tasks.ts';
import { hasFailed, isFinal, presentTasks, slotOf } from '../../base/engine-client/ended-tasks.ts';
import { NameResolver } from '../../base/engine-client/names.ts';
import { isTerminal, stateOf } from '../../base/engine-client/progress.ts';
import { LaterChanges } from '../../base/engine-client/services.ts';
import { printable } from '../../base/index.ts';
import { labelled, nameOf } from '../stack-objects.ts';
import { isJob } from './changes.ts';
import { FailingSlot } from './failing-slot.ts';
import type { Target } from './target.ts';

/** Under `docker compose up`, too, tasks may fail for a while, until the services that they need are ready. */
export const shortPatienceMs = 60_000;
/** For stacks without an order, whose tasks rely on restarts. */
export const longPatienceMs = 5 * 60_000;

export interface Waiting {
  /** Ends when the last service is written, not when it is ready. */
  readonly detach: boolean;
  /** 0 for no limit. */
  readonly timeoutMs: number;
}

/** @returns whether the restart policy replaces a task that exits with code 0. */
export const runsForever = (service: Service): boolean =>
  !isJob(service.Spec) && (service.Spec?.TaskTemplate?.RestartPolicy?.Condition ?? 'any') === 'any';

/** @returns whether a task has exited with code 0, and runs again. */
function isRepeated(service: Service, task: Task, tasks: readonly Task[]): boolean {
  if (stateOf(task) !== 'complete' || !runsForever(service)) return false;
  return !mayFinish(service.Spec?.Labels) || (task.DesiredState === 'shutdown' && !isFinal(service, task, tasks));
}

export class Failures {
  readonly #target: Target;
  readonly #patienceMs: number;
  readonly #deadline: number;
  readonly #names: NameResolver;
  /** IDs of the ended tasks that are old or counted. BOUNDED by the time of waiting. */
  readonly #known: Set<Task['ID']>;
  /** By service and slot. */
  readonly #slots = new Map<string, FailingSlot>();
  /** Services and their errors. */
  readonly #shown = new Set<string>();
  /** The latest failed task, by service ID. */
  readonly #latest = new Map<Service['ID'], Task>();

  readonly #barred: BarredTasks;
  readonly #later = new LaterChanges();

  private constructor(
    target: Target,
    patienceMs: number,
    timeoutMs: number,
    known: Set<Task['ID']>,
    planned: readonly string[],
  ) {
    this.#barred = new BarredTasks(planned);
    this.#target = target;
    this.#patienceMs = patienceMs;
    this.#deadline = timeoutMs > 0 ? performance.now() + timeoutMs : Number.POSITIVE_INFINITY;
    this.#known = known;
    this.#names = new NameResolver(target.client, false);
  }

  /**
   * Call it before the services change.
   * @param patienceMs how long the tasks of a slot may keep failing.
   * @param plan the services that the command writes.
   */
  static async watch(
    target: Target,
    { timeoutMs }: Waiting,
    patienceMs: number,
    plan: readonly { readonly name: string }[] = [],
  ): Promise<Failures> {
    const ended = (await labelled(target.client, '/tasks', target.stack)).filter((task) => isTerminal(stateOf(task)));
    return new Failures(
      target,
      patienceMs,
      timeoutMs,
      new Set(ended.map(({ ID }) => ID)),
      plan.map(({ name }) => name),
    );
  }

  /** Waits for one service after the other, as docker does. @throws CommandError that names those that failed. */
  async waitForAll(ids: readonly string[]): Promise<void> {
    const errors: string[] = [];
    for (const service of await labelled(this.#target.client, '/services', this.#target.stack))
      this.#later.check(service);
    for (const id of ids) {
      try {
        await this.#target.reporter.follow(id, (service) => this.#observe(service));
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        errors.push(`${id}: ${error.message}`);
      }
    }
    if (errors.length > 0) throw new CommandError(errors.join('\n'));
  }

  async #observe(service: Service): Promise<void> {
    const tasks = await labelled(this.#target.client, '/tasks', this.#target.stack, [`service=${service.ID}`]);
    const problem = await this.check(service, tasks);
    if (problem !== undefined) throw new CommandError(problem);
    this.checkDeadline([nameOf(service)]);
  }

  /** Reports each new error of a service's tasks once. @returns why more waiting is pointless, if it is. */
  async check(service: Service, tasks: readonly Task[]): Promise<string | undefined> {
    // A deployment does not run a scheduled job.
    if (service.ScheduleStatus) return undefined;
    const replaced = this.#later.check(service);
    if (replaced) return replaced;
    const failed = presentTasks(service, tasks).filter((task) => hasFailed(task) || isRepeated(service, task, tasks));
    let problem: string | undefined;
    for (const task of failed.filter(({ ID }) => !this.#known.has(ID))) {
      this.#known.add(task.ID);
      this.#latest.set(service.ID, task);
      await this.#show(task);
      const slot = `${service.ID} ${slotOf(service, task)}`;
      const failing = this.#slots.getOrInsertComputed(slot, () => new FailingSlot());
      if (failing.fail(performance.now(), this.#patienceMs)) problem = `its tasks keep failing: ${errorOf(task)}`;
    }
    const latest = failed.find(({ ID }) => ID === this.#latest.get(service.ID)?.ID);
    const isRollingBack = service.UpdateStatus?.State?.startsWith('rollback');
    if (latest && !isRollingBack && isFinal(service, latest, tasks)) return `its task failed: ${errorOf(latest)}`;
    return problem ?? this.#barred.check(service, tasks);
  }

  /** @throws CommandError after the timeout. */
  checkDeadline(waiting: readonly string[]): void {
    if (performance.now() > this.#deadline) throw new CommandError(`timed out waiting for ${waiting.join(', ')}`);
  }

  async #show(task: Task): Promise<void> {
    const key = `${task.ServiceID} ${errorOf(task)}`;
    if (this.#shown.has(key)) return;
    this.#shown.add(key);
    const node = await this.#names.node(task.NodeID ?? '');
    const lines = [`Task ${await this.#names.task(task)} failed on ${node}: ${task.Status?.Err || errorOf(task)}`];
    // The log itself is not filtered, and a deployment's output often ends up in the log of a CI job.
    if (stateOf(task) !== 'rejected') lines.push(`Its whole log: skein service logs ${task.ID}`);
    if (stateOf(task) === 'complete')
      lines.push('If it should run only once, set deploy.restart_policy.condition to on-failure.');
    this.#target.reporter.warn(lines.map((line) => printable(line, '\t')).join('\n'));
  }
}

/** The same for failures that differ only in their output. */
const errorOf = (task: Task): string => withoutOutput(task.Status?.Err || 'it exited with code 0');
