import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import { withoutOutput } from '../../../base/containers/evidence.ts';
import type { Service, Task } from '../../../base/engine-api/index.ts';
import { BarredTasks } from '../../../base/engine-client/barred-tasks.ts';
import { hasFailed, isFinal, presentTasks } from '../../../base/engine-client/ended-tasks.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { activeNodes, awaitedBy, readProgress } from '../../../base/engine-client/progress.ts';
import { isForced, requireSchedule } from '../../../base/engine-client/schedule.ts';
import { LaterChanges } from '../../../base/engine-client/services.ts';
import { printable } from '../../../base/text/printable.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { ProgressBoard } from './progress-board.ts';

/** Interval between requests for the state. */
const pollMs = 200;
/** How long tasks must run before the service counts as converged, if its spec does not say. */
const defaultMonitorNanos = 5e9;
const nanosPerMs = 1e6;

/** Runs with each poll. It may add to the board, or throw to end the waiting. */
export type Observer = (service: Service, board: ProgressBoard) => Promise<void>;

/** Shows progress until all tasks have been running for the monitoring period. Ctrl-C ends the command, but not the change. */
export async function waitForService(
  context: Context,
  service: string,
  quiet: boolean,
  observe?: Observer,
): Promise<Service | undefined> {
  const board = new ProgressBoard(quiet ? undefined : context.out);
  try {
    const watch = new Watch(context, service, board);
    await watch.run(observe);
    return watch.service;
  } catch (error) {
    if (!context.signal.aborted) throw error;
    context.err.write(
      `Operation continuing in background.\nUse \`${program} service ps ${service}\` to check progress.\n`,
    );
    throw context.signal.reason;
  }
}

class Watch {
  /** As in the last poll. */
  service: Service | undefined;
  readonly #context: Context;
  readonly #name: string;
  readonly #board: ProgressBoard;
  readonly #later = new LaterChanges();
  readonly #barred = new BarredTasks();
  #convergedAt: number | undefined;
  #rollback = false;
  #closing: string | undefined;
  /** IDs of the failed tasks at the last poll. Undefined before the first one. */
  #failed: Set<Task['ID']> | undefined;
  #lastError = '';
  #awaited: string | undefined;

  constructor(context: Context, name: string, board: ProgressBoard) {
    this.#context = context;
    this.#name = name;
    this.#board = board;
  }

  async run(observe?: Observer): Promise<void> {
    for (;;) {
      const service = await this.#context.client.get(`/services/${encodeURIComponent(this.#name)}`);
      this.service = service;
      await observe?.(service, this.#board);
      const replaced = service.ScheduleStatus ? undefined : this.#later.check(service);
      if (replaced) throw new CommandError(replaced);
      requireSchedule(service);
      if (service.ScheduleStatus ? this.#runEnded(service) : this.#updateEnded(service)) return;
      const monitor = Number(service.Spec?.UpdateConfig?.Monitor) || defaultMonitorNanos;
      const left =
        this.#convergedAt === undefined ? undefined : monitor / nanosPerMs - (performance.now() - this.#convergedAt);
      if (left !== undefined && left <= 0) return this.#finish();
      const { converged, complete } = await this.#show(service, observe === undefined);
      if (complete) return;
      this.#verify(converged, monitor / nanosPerMs);
      await sleep(pollMs, undefined, { signal: this.#context.signal });
    }
  }

  /** A command waits for a scheduled job only if it has forced a run. @returns whether the wait is over. */
  #runEnded(service: Service): boolean {
    const { State, Message } = service.UpdateStatus ?? {};
    if (!isForced(service))
      this.#board.show('', `job scheduled: its next run is at ${service.ScheduleStatus?.NextRun}`);
    else if (State === 'paused') throw new CommandError(`${this.#name}: ${Message}`);
    else if (State === 'completed') this.#board.show('', Message ?? '');
    else return false;
    return true;
  }

  /** Follows the state of an update. @returns whether it has ended, successfully or not. */
  #updateEnded(service: Service): boolean {
    const message = service.UpdateStatus?.Message ?? '';
    switch (service.UpdateStatus?.State) {
      case 'updating':
        this.#rollback = false;
        return false;
      case 'completed':
        return this.#convergedAt === undefined;
      case 'paused':
        throw new CommandError(`service update paused: ${message}`);
      case 'rollback_paused':
        throw new CommandError(
          message.startsWith('update rolled back') ? message : `service rollback paused: ${message}`,
        );
      case 'rollback_started':
        if (!this.#rollback && message) this.#board.show('rollback', message);
        this.#rollback = true;
        return false;
      case 'rollback_completed':
        this.#closing = message;
        this.#rollback = true;
        return false;
      default:
        return false;
    }
  }

  #finish(): void {
    this.#board.show('verify', `Service ${this.#name} converged`);
    if (this.#closing) this.#board.show('rollback', this.#closing);
  }

  /** A failed task is replaced at once, so its line of progress hardly ever shows the error. */
  #showFailures(tasks: readonly Task[]): void {
    const failed = tasks.filter(hasFailed);
    for (const { ID, Status } of failed) {
      const error = Status?.Err ?? '';
      if (this.#failed === undefined || this.#failed.has(ID) || withoutOutput(error) === this.#lastError) continue;
      this.#lastError = withoutOutput(error);
      this.#context.err.write(`${printable(`Task ${ID} failed: ${error}`)}\n`);
      this.#board.continueBelow();
    }
    this.#failed = new Set(failed.map(({ ID }) => ID));
  }

  /** @param withFailures false if an observer reports them. */
  async #show(service: Service, withFailures: boolean): Promise<{ converged: boolean; complete: boolean }> {
    const { client } = this.#context;
    const filters = filterQuery([], { service: [service.ID ?? ''], '_up-to-date': ['true'] });
    const [tasks, nodes] = await Promise.all([client.list('/tasks', { query: { filters } }), client.list('/nodes')]);
    if (withFailures) this.#showFailures(tasks);
    const barred = withFailures ? this.#barred.check(service, tasks) : undefined;
    if (barred) throw new CommandError(barred);
    // A scheduled job says in its status how the run has ended.
    const isJob = withFailures && service.JobStatus && !service.ScheduleStatus;
    const last = isJob && presentTasks(service, tasks).find((task) => hasFailed(task) && isFinal(service, task, tasks));
    if (last) {
      const node = activeNodes(nodes).get(last.NodeID ?? '') ?? last.NodeID;
      throw new CommandError(`job ${this.#name} has failed on ${node}: ${withoutOutput(last.Status?.Err ?? '')}`);
    }
    const progress = readProgress(service, tasks, activeNodes(nodes));
    this.#board.showProgress(progress, this.#rollback);
    await this.#showAwaited(service);
    const complete = progress.kind === 'job' && progress.running === progress.wanted;
    if (complete) this.#board.show('', 'job complete');
    return {
      converged: progress.kind === 'service' && progress.wanted !== undefined && progress.running === progress.wanted,
      complete,
    };
  }

  /** An update says in the status of the old task what it waits for. */
  async #showAwaited({ ID, UpdateStatus }: Service): Promise<void> {
    if (!['updating', 'rollback_started'].includes(UpdateStatus?.State ?? '')) return;
    const filters = filterQuery([], { service: [ID ?? ''], 'desired-state': ['running'] });
    const awaited = awaitedBy(await this.#context.client.list('/tasks', { query: { filters } }));
    if (awaited !== this.#awaited) this.#board.show('waiting', awaited ?? 'done');
    this.#awaited = awaited;
  }

  #verify(converged: boolean, monitorMs: number): void {
    if (converged) {
      this.#convergedAt ??= performance.now();
      const left = monitorMs - (performance.now() - this.#convergedAt);
      const seconds = Math.floor((left - 1) / 1000) + 1;
      if (left >= 0) this.#board.show('verify', `Waiting ${seconds} seconds to verify that tasks are stable...`);
    } else if (this.#convergedAt !== undefined) {
      this.#board.show('verify', 'Detected task failure');
      this.#convergedAt = undefined;
    }
  }
}
