/** The manager's side of a capture: merges the packets of a service's tasks into one pcapng, and follows new tasks. */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, hasCode, invalid, SkeinError } from '../../base/index.ts';
import type { Channel } from '../../swarm/rpc/index.ts';
import type { ChosenTask } from '../exec/index.ts';
import { assignPackets, interfaceBlock, sectionBlock, statisticsBlock } from './pcapng.ts';
import { dropsShape, frames } from './protocol.ts';

const maximumTasks = 32;
const followMs = 200;
/** Pause before a task whose capture has failed is tried again. */
const againMs = 3_000;

/** Both wait for a slow reader. Meanwhile the tasks' kernels drop packets, and count them. */
export interface CaptureOutput {
  data(blocks: Buffer): Promise<unknown>;
  notice(line: string): Promise<unknown>;
}

export interface CaptureSource {
  /** @throws SkeinError Conflict if no task runs now, NotFound if the service is gone. */
  tasks(): readonly ChosenTask[];
  /** @throws SkeinError NotFound if the task does not run. */
  open(task: ChosenTask): Promise<Channel>;
  readonly snapshot: number;
  /** Packets after which the capture ends. */
  readonly count: number;
}

const nameOf = ({ name, host }: ChosenTask): string => `${name} on ${host}`;

export class Capture {
  readonly #source: CaptureSource;
  /** Task ID → the end of its capture. BOUNDED by `maximumTasks`. */
  readonly #running = new Map<string, Promise<void>>();
  /** Task ID → when its capture last failed. BOUNDED by the running tasks. */
  readonly #failed = new Map<string, number>();
  readonly #stopping = new AbortController();
  #first: { task: ChosenTask; channel: Promise<Channel> }[] = [];
  #interfaces = 0;
  #packets = 0;
  #dropped = 0;
  #firstFailure: string | undefined;

  private constructor(source: CaptureSource) {
    this.#source = source;
    setMaxListeners(0, this.#stopping.signal);
  }

  /** @throws SkeinError unless the capture of at least one task has begun. */
  static async open(source: CaptureSource): Promise<Capture> {
    const capture = new Capture(source);
    const tasks = source.tasks();
    if (tasks.length > maximumTasks)
      throw invalid(`a capture takes ${maximumTasks} tasks, not ${tasks.length}: name one, such as ${tasks[0]?.name}`);
    capture.#first = tasks.map((task) => ({ task, channel: source.open(task) }));
    const results = await Promise.allSettled(capture.#first.map(({ channel }) => channel));
    const [first] = results;
    if (first?.status === 'rejected' && results.every(({ status }) => status === 'rejected')) throw first.reason;
    return capture;
  }

  /** Runs until `stop` aborts, the count is reached, or the service is gone. @throws SkeinError at the end if a task was missed. */
  async run(output: CaptureOutput, stop: AbortSignal): Promise<void> {
    const ended = AbortSignal.any([stop, this.#stopping.signal]);
    await output.data(sectionBlock());
    for (const { task, channel } of this.#first.splice(0)) this.#add(task, channel, output);
    try {
      while (await sleep(followMs, true, { signal: ended }).catch(() => false)) this.#follow(output);
    } catch (error) {
      if (hasCode(error, 'NotFound')) await output.notice('The service was removed');
      else this.#firstFailure ??= errorText(error);
    }
    this.#stopping.abort();
    await Promise.all(this.#running.values());
    await output.notice(`${this.#packets} packets captured, ${this.#dropped} dropped`);
    if (this.#firstFailure) throw new SkeinError('Unavailable', `the capture is incomplete: ${this.#firstFailure}`);
  }

  #follow(output: CaptureOutput): void {
    let tasks: readonly ChosenTask[] = [];
    try {
      tasks = this.#source.tasks();
    } catch (error) {
      if (!hasCode(error, 'Conflict')) throw error;
    }
    for (const id of this.#failed.keys()) if (!tasks.some(({ taskId }) => taskId === id)) this.#failed.delete(id);
    for (const task of tasks) {
      const isDue = performance.now() - (this.#failed.get(task.taskId) ?? -Infinity) >= againMs;
      if (this.#running.has(task.taskId) || !isDue) continue;
      if (this.#running.size < maximumTasks) this.#add(task, this.#source.open(task), output);
      else this.#firstFailure ??= `the service has grown beyond ${maximumTasks} tasks`;
    }
  }

  #add(task: ChosenTask, opening: Promise<Channel>, output: CaptureOutput): void {
    const failed = async (error: unknown): Promise<void> => {
      // The manager lists a task a little before it runs, and a little after.
      if (hasCode(error, 'NotFound')) return;
      const isNew = !this.#failed.has(task.taskId);
      this.#failed.set(task.taskId, performance.now());
      this.#firstFailure ??= errorText(error);
      if (isNew) await output.notice(`WARNING: ${errorText(error)}`);
    };
    const end = opening.then((channel) => this.#copy(task, channel, output)).catch(failed);
    this.#running.set(
      task.taskId,
      end.finally(() => this.#running.delete(task.taskId)),
    );
  }

  async #copy(task: ChosenTask, opened: Channel, output: CaptureOutput): Promise<void> {
    using channel = opened;
    const { signal: stopping } = this.#stopping;
    const stop = (): void => void channel.send(frames.end).catch((error: unknown) => channel.close(error));
    if (stopping.aborted) stop();
    else stopping.addEventListener('abort', stop, { signal: channel.closed });
    this.#failed.delete(task.taskId);
    const index = this.#interfaces++;
    await output.data(interfaceBlock(task.name, `${nameOf(task)}, task ${task.taskId}`, this.#source.snapshot));
    await output.notice(`Capturing ${nameOf(task)}`);
    let dropped = 0;
    try {
      for (let frame = await channel.receive(); frame.kind !== frames.done; frame = await channel.receive()) {
        if (frame.kind === frames.data) await this.#write(frame.payload, index, output);
        if (frame.kind !== frames.drops) continue;
        const more = dropsShape.parse(JSON.parse(frame.payload.toString())).dropped - dropped;
        dropped += more;
        this.#dropped += more;
        await output.notice(`${nameOf(task)}: ${more} packets dropped, because they came faster than they were read`);
      }
    } catch (cause) {
      throw new SkeinError('Unavailable', `lost ${nameOf(task)}: ${errorText(cause)}`, { cause });
    } finally {
      await output.data(statisticsBlock(index, dropped, Date.now()));
    }
    if (!stopping.aborted) await output.notice(`${nameOf(task)} has ended`);
  }

  async #write(payload: Buffer, index: number, output: CaptureOutput): Promise<void> {
    const { blocks, count } = assignPackets(payload, index, this.#source.count - this.#packets);
    this.#packets += count;
    if (this.#packets >= this.#source.count) this.#stopping.abort();
    if (count > 0) await output.data(blocks);
  }
}
