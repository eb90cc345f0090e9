/** Reports the tasks that fail while a command waits, with their last log lines. */
import { text as readText } from 'node:stream/consumers';
import { CommandError } from '../../base/command-error.ts';
import { demultiplex } from '../../base/engine-client/demultiplex.ts';
import { isTerminal } from '../../base/engine-client/progress.ts';
import { errorText, printable } from '../../base/index.ts';
import { parseDuration } from '../../base/input/units.ts';
import { asNumber, asText, at, type Json, type JsonObject } from '../../base/json.ts';
import type { Context } from '../../cli/command/command.ts';
import type { Flags } from '../../cli/command/flags.ts';
import type { Observer } from '../../cli/commands/service/progress.ts';
import type { ProgressBoard } from '../../cli/commands/service/progress-board.ts';
import { NameResolver } from '../../cli/commands/tasks.ts';
import { labelled, nameOf } from '../stack-objects.ts';
import { isJob, modeOf } from './changes.ts';
import { FailingSlot } from './failing-slot.ts';
import type { Target } from './target.ts';

const logLines = 20;
/** The task's node may be gone. */
const logTimeoutMs = 10_000;
/** Under `docker compose up`, too, tasks may fail for a while, until the services that they need are ready. */
export const shortPatienceMs = 60_000;
/** For stacks without an order, whose tasks rely on restarts. */
export const longPatienceMs = 5 * 60_000;

export const stateOf = (task: JsonObject): string => asText(at(task, 'Status', 'State'));
export const hasFailed = (task: JsonObject): boolean => ['failed', 'rejected'].includes(stateOf(task));
const slotOf = (service: JsonObject, task: JsonObject): string =>
  modeOf(service.Spec).startsWith('Global') ? asText(task.NodeID) : String(asNumber(task.Slot));

/** @returns whether the manager restarts a task that exits with code 0. */
export const runsForever = (service: JsonObject): boolean =>
  !isJob(service.Spec) && (at(service, 'Spec', 'TaskTemplate', 'RestartPolicy', 'Condition') ?? 'any') === 'any';

/** @returns the tasks without those of removed slots and of a job's earlier runs. */
export function presentTasks(service: JsonObject, tasks: readonly JsonObject[]): JsonObject[] {
  const runOf = (of: Json | undefined): number => asNumber(at(of, 'JobIteration', 'Index'));
  return tasks.filter((task) => task.DesiredState !== 'remove' && runOf(task) === runOf(service.JobStatus));
}

/** @returns whether no task takes the place of one that has ended, because of its restart policy. */
export function isFinal(service: JsonObject, task: JsonObject, tasks: readonly JsonObject[]): boolean {
  const goesOn = (other: JsonObject): boolean =>
    ['ready', 'running', 'complete'].includes(asText(other.DesiredState)) ||
    (stateOf(other) === 'complete' && asText(other.CreatedAt) > asText(task.CreatedAt));
  return !presentTasks(service, tasks).some(
    (other) => slotOf(service, other) === slotOf(service, task) && goesOn(other),
  );
}

export class Failures {
  readonly #context: Context;
  readonly #stack: string;
  readonly #patienceMs: number;
  readonly #deadline: number;
  readonly #names: NameResolver;
  /** IDs of the ended tasks that are old or counted. BOUNDED by the time of waiting. */
  readonly #known: Set<string>;
  /** By service and slot. */
  readonly #slots = new Map<string, FailingSlot>();
  /** Services and their errors. */
  readonly #shown = new Set<string>();
  /** The latest failed task, by service ID. */
  readonly #latest = new Map<string, JsonObject>();

  private constructor(context: Context, stack: string, patienceMs: number, timeoutMs: number, known: Set<string>) {
    this.#context = context;
    this.#stack = stack;
    this.#patienceMs = patienceMs;
    this.#deadline = timeoutMs > 0 ? performance.now() + timeoutMs : Number.POSITIVE_INFINITY;
    this.#known = known;
    this.#names = new NameResolver(context, false);
  }

  /**
   * Call it before the services change.
   * @param patienceMs how long the tasks of a slot may keep failing.
   */
  static async watch({ context, stack }: Target, flags: Flags, patienceMs: number): Promise<Failures> {
    const timeoutMs = flags.changed('wait-timeout') ? parseDuration(flags.text('wait-timeout')) / 1e6 : 0;
    const ended = (await labelled(context, '/tasks', stack)).filter((task) => isTerminal(stateOf(task)));
    return new Failures(context, stack, patienceMs, timeoutMs, new Set(ended.map(({ ID }) => asText(ID))));
  }

  /** For `waitForService`. */
  readonly observe: Observer = async (service, board) => {
    const tasks = await labelled(this.#context, '/tasks', this.#stack, [`service=${asText(service.ID)}`]);
    const problem = await this.check(service, tasks, board);
    if (problem !== undefined) throw new CommandError(problem);
    this.checkDeadline([nameOf(service)]);
  };

  /** Prints each new error of a service's tasks once. @returns why more waiting is pointless, if it is. */
  async check(service: JsonObject, tasks: readonly JsonObject[], board: ProgressBoard): Promise<string | undefined> {
    const failed = presentTasks(service, tasks).filter(
      (task) => hasFailed(task) || (stateOf(task) === 'complete' && runsForever(service)),
    );
    let problem: string | undefined;
    for (const task of failed.filter(({ ID }) => !this.#known.has(asText(ID)))) {
      this.#known.add(asText(task.ID));
      this.#latest.set(asText(service.ID), task);
      await this.#show(task, board);
      const slot = `${service.ID} ${slotOf(service, task)}`;
      const failing = this.#slots.get(slot) ?? new FailingSlot();
      this.#slots.set(slot, failing);
      if (failing.fail(performance.now(), this.#patienceMs)) problem = `its tasks keep failing: ${errorOf(task)}`;
    }
    const latest = failed.find(({ ID }) => ID === this.#latest.get(asText(service.ID))?.ID);
    const isRollingBack = asText(at(service, 'UpdateStatus', 'State')).startsWith('rollback');
    if (latest && !isRollingBack && isFinal(service, latest, tasks)) return `its task failed: ${errorOf(latest)}`;
    return problem;
  }

  /** @throws CommandError after `--wait-timeout`. */
  checkDeadline(waiting: readonly string[]): void {
    if (performance.now() > this.#deadline) throw new CommandError(`timed out waiting for ${waiting.join(', ')}`);
  }

  async #show(task: JsonObject, board: ProgressBoard): Promise<void> {
    const key = `${task.ServiceID} ${errorOf(task)}`;
    if (this.#shown.has(key)) return;
    this.#shown.add(key);
    const node = await this.#names.node(asText(task.NodeID));
    const lines = [`Task ${await this.#names.task(task)} failed on ${node}: ${errorOf(task)}`];
    if (stateOf(task) !== 'rejected') lines.push(...(await this.#logOf(task)));
    this.#context.err.write(lines.map((line) => `${printable(line, '\t')}\n`).join(''));
    board.continueBelow();
  }

  async #logOf(task: JsonObject): Promise<string[]> {
    const query = { stdout: true, stderr: true, tail: logLines };
    const signal = AbortSignal.any([this.#context.signal, AbortSignal.timeout(logTimeoutMs)]);
    let log = '';
    try {
      const { body } = await this.#context.client.call('GET', `/tasks/${asText(task.ID)}/logs`, { query, signal });
      if (at(task, 'Spec', 'ContainerSpec', 'TTY') === true) log = await readText(body);
      else
        await demultiplex(body, async (_stream, piece) => {
          log += piece.toString();
        });
    } catch (error) {
      this.#context.signal.throwIfAborted();
      return [`  Its log is unavailable: ${errorText(error)}`];
    }
    return log === ''
      ? []
      : log
          .trimEnd()
          .split(/\r?\n/)
          .map((line) => `  | ${line}`);
  }
}

const errorOf = (task: JsonObject): string => asText(at(task, 'Status', 'Err')) || 'it exited with code 0';
