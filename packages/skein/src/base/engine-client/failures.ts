/** Decides for each command that waits for services whether its change has failed, and reports the tasks that fail. */

import { isDeepStrictEqual } from 'node:util';
import { CommandError } from '../command-error.ts';
import { mayFinish } from '../containers/compose-labels.ts';
import { withoutOutput } from '../containers/evidence.ts';
import { wordsFor } from '../containers/task-waits.ts';
import type { EngineClient, Service, Task } from '../engine-api/index.ts';
import { defaultReadyMs, parseReady, skeinLabels } from '../labels/index.ts';
import { printable } from '../text/printable.ts';
import { BarredTasks } from './barred-tasks.ts';
import { hasFailed, isFinal, presentTasks, slotOf } from './ended-tasks.ts';
import { FailingSlot } from './failing-slot.ts';
import { NameResolver } from './names.ts';
import type { Outcome, OwnChange } from './own-change.ts';
import { isLate, isReady, isTerminal, runsForever, stateOf, stepOf } from './progress.ts';

/** Under `docker compose up`, too, tasks may fail for a while, until the services that they need are ready. */
export const shortPatienceMs = 60_000;
/** For stacks without an order, whose tasks rely on restarts. */
export const longPatienceMs = 5 * 60_000;

/** A node looks at a late task every ten seconds. */
const nextLookMs = 15_000;

/** Added to the life of a crashed task, because the next one may take a little longer to crash. */
const marginMs = 2_000;
const localhostMs = 30_000;

export interface Waiting {
  /** Ends when the last service is written, not when it is ready. */
  readonly detach: boolean;
  /** 0 for no limit. */
  readonly timeoutMs: number;
}

export interface FailuresOptions {
  readonly client: EngineClient;
  readonly warn: (text: string) => void;
  /** How long the tasks of a slot may keep failing. */
  readonly patienceMs?: number;
  /** 0 for no limit. */
  readonly timeoutMs?: number;
  /** The names of the services that the command writes. */
  readonly planned?: readonly string[];
}

/** A poll of one service. */
export interface Seen {
  readonly service: Service;
  readonly tasks: readonly Task[];
  /** The tasks that have the spec which was asked for. Read them before `service`: a rollback makes the old ones current. */
  readonly current: readonly Task[];
}

/** @returns whether a task has exited with code 0, and runs again. */
function isRepeated(service: Service, task: Task, tasks: readonly Task[]): boolean {
  if (stateOf(task) !== 'complete' || !runsForever(service)) return false;
  return !mayFinish(service.Spec?.Labels) || (task.DesiredState === 'shutdown' && !isFinal(service, task, tasks));
}

export class Failures {
  readonly #options: FailuresOptions;
  readonly #deadline: number;
  readonly #names: NameResolver;
  readonly #barred: BarredTasks;
  /** IDs of the services that were checked. */
  readonly #checked = new Set<Service['ID']>();
  /** IDs of the tasks that had ended before the command. BOUNDED by the history of tasks. */
  readonly #old = new Set<Task['ID']>();
  /** IDs of the failed tasks that count against a slot. BOUNDED by the time of waiting. */
  readonly #counted = new Set<Task['ID']>();
  /** When to judge the tasks that were late before the command, which may have corrected their port of skein.https. */
  readonly #judgedAt = new Map<Task['ID'], number>();
  /** BOUNDED by the tasks during the wait. */
  readonly #firstSeen = new Map<string, number>();
  /** By service and slot. */
  readonly #slots = new Map<string, FailingSlot>();
  /** Services and their errors. */
  readonly #shown = new Set<string>();
  /** IDs of the services with a counted failure. */
  readonly #shaky = new Set<Service['ID']>();

  constructor(options: FailuresOptions) {
    this.#options = options;
    this.#barred = new BarredTasks(options.planned);
    this.#deadline = options.timeoutMs ? performance.now() + options.timeoutMs : Number.POSITIVE_INFINITY;
    this.#names = new NameResolver(options.client, false);
  }

  /** Reports each new error of a service's tasks once. */
  async check(change: OwnChange, seen: Seen): Promise<Outcome> {
    const { service, tasks } = seen;
    // The status of a scheduled job describes its runs.
    const outcome = change.outcome(service.ScheduleStatus ? { ...service, UpdateStatus: undefined } : service);
    if (!this.#checked.has(service.ID))
      for (const task of tasks) if (isTerminal(stateOf(task)) && change.precedes(task)) this.#old.add(task.ID);
    if (!this.#checked.has(service.ID) && service.Spec?.Labels?.[skeinLabels.https.key])
      for (const task of tasks.filter(isLate)) this.#judgedAt.set(task.ID, performance.now() + nextLookMs);
    this.#checked.add(service.ID);
    for (const task of failedOf(seen, tasks)) if (!this.#old.has(task.ID)) await this.#show(task);
    if (outcome.is === 'failed')
      return outcome.isUndone ? { ...outcome, why: `${outcome.why}\n${aftermath(seen)}` } : outcome;
    const isJudged = !service.ScheduleStatus && outcome.is !== 'undoing';
    // During an update, the manager decides what one failure means.
    const why =
      (isJudged ? this.#keepsFailing(seen) : undefined) ??
      (isJudged && outcome.is === 'settled' ? await this.#lastingFailure(seen) : undefined) ??
      this.#barred.check(service, tasks);
    if (why !== undefined) return { is: 'failed', why };
    return outcome.is === 'settled' && !this.#hasOutlived(seen) ? { is: 'updating' } : outcome;
  }

  /** @returns whether the manager has monitored the new tasks. An update may also complete although they fail. */
  isProven({ ID, UpdateStatus }: Service): boolean {
    return ['completed', 'rollback_completed'].includes(UpdateStatus?.State ?? '') && !this.#shaky.has(ID);
  }

  /** @throws CommandError after the timeout. */
  checkDeadline(waiting: readonly string[]): void {
    if (performance.now() > this.#deadline) throw new CommandError(`timed out waiting for ${waiting.join(', ')}`);
  }

  /** A task that keeps crashing runs in between. @returns whether each one has run longer than those that have just failed. */
  #hasOutlived(seen: Seen): boolean {
    const { service, current } = seen;
    const lately = failedOf(seen, current).filter((task) => Date.now() - endOf(task) < shortPatienceMs);
    return current.filter(isRunning).every((task) => {
      const lives = lately
        .filter((other) => slotOf(service, other) === slotOf(service, task) && isDeepStrictEqual(other.Spec, task.Spec))
        .map((other) => endOf(other) - Date.parse(other.CreatedAt ?? ''))
        .filter((ms) => ms < shortPatienceMs);
      return service.JobStatus || this.#lasted(`runs ${task.ID}`) >= Math.max(0, ...lives.map((ms) => ms + marginMs));
    });
  }

  /** @returns why the published ports of a task have led nowhere for too long. */
  #misplaced({ service, current }: Seen): string | undefined {
    const chosenMs = parseReady(service.Spec?.Labels?.[skeinLabels.ready.key] ?? '');
    for (const task of current.filter(isRunning)) {
      const wait = stepOf(task);
      if (wait === undefined || wait.kind === 'not-listening-yet') continue;
      const limitMs = chosenMs ?? (wait.kind === 'only-at-localhost' ? localhostMs : defaultReadyMs);
      if (this.#lasted(`${task.ID} ${wait.detail}`) >= limitMs)
        return `its task is ${wordsFor({ ...wait, kind: 'late' })} (with the label ${skeinLabels.ready.key}=0, new tasks need no port)`;
    }
    return undefined;
  }

  /** @returns the time since this command first saw the fact. A node's clock may differ from the client's. */
  #lasted(fact: string): number {
    const now = performance.now();
    return now - this.#firstSeen.getOrInsert(fact, now);
  }

  #keepsFailing(seen: Seen): string | undefined {
    const { service, current } = seen;
    let problem: string | undefined;
    for (const task of failedOf(seen, current)) {
      if (this.#old.has(task.ID) || this.#counted.has(task.ID)) continue;
      this.#counted.add(task.ID);
      this.#shaky.add(service.ID);
      const slot = this.#slots.getOrInsertComputed(`${service.ID} ${slotOf(service, task)}`, () => new FailingSlot());
      if (slot.fail(performance.now(), this.#options.patienceMs ?? shortPatienceMs))
        problem = `its tasks keep failing: ${errorOf(task)}`;
    }
    return problem;
  }

  async #lastingFailure(seen: Seen): Promise<string | undefined> {
    const { service, tasks, current } = seen;
    const deaf = current.find((task) => task.DesiredState === 'running' && isLate(task));
    if (deaf && performance.now() >= (this.#judgedAt.get(deaf.ID) ?? 0)) return `its task is ${deaf.Status?.Err}`;
    const misplaced = this.#misplaced(seen);
    if (misplaced !== undefined) return misplaced;
    const isNewest = (task: Task): boolean =>
      !tasks.some(
        (other) => slotOf(service, other) === slotOf(service, task) && (other.CreatedAt ?? '') > (task.CreatedAt ?? ''),
      );
    // A global service keeps the history of nodes that it has left.
    const matters = (task: Task): boolean => !service.Spec?.Mode?.Global || !this.#old.has(task.ID);
    const last = failedOf(seen, current).find(
      (task) => matters(task) && isFinal(service, task, tasks) && isNewest(task),
    );
    if (last === undefined) return undefined;
    if (!service.JobStatus) return `its task failed: ${errorOf(last)}`;
    return `job ${service.Spec?.Name} has failed on ${await this.#names.node(last.NodeID ?? '')}: ${errorOf(last)}`;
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
      lines.push('If it should run only once, set the condition of its restart policy to on-failure.');
    this.#options.warn(lines.map((line) => printable(line, '\t')).join('\n'));
  }
}

function aftermath({ service, tasks }: Seen): string {
  const wanted = tasks.filter(({ DesiredState }) => DesiredState === 'running' || DesiredState === 'ready');
  if (wanted.length > 0 && wanted.every(isReady)) return 'The previous version is back, and running.';
  return `The previous version is back, but not all of its tasks run yet: see "skein service ps ${service.Spec?.Name}".`;
}

const isRunning = (task: Task): boolean => task.DesiredState === 'running' && stateOf(task) === 'running';
const endOf = ({ Status }: Task): number => Date.parse(Status?.Timestamp ?? '');

const failedOf = ({ service, tasks }: Seen, some: readonly Task[]): Task[] =>
  presentTasks(service, some).filter((task) => hasFailed(task) || isRepeated(service, task, tasks));

/** The same for failures that differ only in their output. */
const errorOf = (task: Task): string => withoutOutput(task.Status?.Err || 'it exited with code 0');
