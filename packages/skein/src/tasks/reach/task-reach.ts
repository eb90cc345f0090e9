/** The manager's side: checks a client's wish, leaves an event, and opens the ways to tasks. */

import type { Duplex } from 'node:stream';
import { type EventBus, errorText, hasCode, Limit, SkeinError } from '../../base/index.ts';
import { joinConnections } from '../../base/network/forward.ts';
import type { SwarmNode } from '../../swarm/node/index.ts';
import type { Channel, JsonValue, NodeChannels } from '../../swarm/rpc/index.ts';
import { type ChosenTask, chooseTask, findTasks } from '../exec/index.ts';
import { Capture, type CaptureOutput } from './capture.ts';
import { compileFilter } from './filter.ts';
import { type Carrier, Forward } from './forward.ts';
import { connectTask, type LocalTasks } from './local-tasks.ts';
import { captureChannel, connectChannel, frames } from './protocol.ts';
import { relay } from './relay.ts';

export interface TaskReachOptions extends LocalTasks {
  readonly queries: Pick<NodeChannels, 'open'>;
  readonly swarm: Pick<SwarmNode, 'control' | 'managerGroup' | 'status'>;
  readonly events: Pick<EventBus, 'publish'>;
  /** Of the API. */
  readonly socketPath: string;
}

export interface CaptureWish {
  readonly filter: string;
  readonly snapshot: number;
  readonly count: number;
}

export class TaskReach {
  readonly #options: TaskReachOptions;
  readonly #connections = new Limit('the manager', 128, 'forwarded connections');
  readonly #captures = new Limit('the manager', 8, 'captures');

  constructor(options: TaskReachOptions) {
    this.#options = options;
  }

  /**
   * @param target `SERVICE[.SLOT]`. @param signal aborts when the client has gone.
   * @returns the function that serves the client's connection.
   * @throws SkeinError if there is no such task.
   */
  async forward(target: string, port: number, signal: AbortSignal): Promise<(connection: Duplex) => Promise<void>> {
    const { swarm, socketPath } = this.#options;
    await this.#catchUp(signal);
    const task = () => chooseTask(swarm.control(), target, 'task-reach');
    task();
    this.#publish('forward', target, { port: String(port) });
    const forward = new Forward({
      task,
      connect: (chosen, ended) => explained('connect to', chosen, this.#connect(chosen, port, ended)),
      connections: this.#connections,
      apiSocket: socketPath,
    });
    return (connection) => forward.serve(connection, signal);
  }

  /**
   * Begins a capture, which holds its resources until `signal` aborts.
   * @returns the function that writes it.
   * @throws SkeinError for a wrong filter, or if no task can be captured.
   */
  async capture(
    target: string,
    { filter: expression, snapshot, count }: CaptureWish,
    signal: AbortSignal,
  ): Promise<(output: CaptureOutput, stop: AbortSignal) => Promise<void>> {
    using held = new DisposableStack();
    held.use(this.#captures.take());
    await this.#catchUp(signal);
    const tasks = () => findTasks(this.#options.swarm.control(), target, 'task-reach');
    tasks();
    const filter = await compileFilter(expression, signal);
    this.#publish('capture', target, { filter: expression });
    const capture = await Capture.open({
      tasks: () => {
        const [best, ...others] = tasks();
        // The tasks of a dead node are listed as running long after they were replaced.
        return [best, ...others.filter(({ obstacle, isSettled }) => isSettled || !hasCode(obstacle, 'Unavailable'))];
      },
      open: (task) => explained('capture', task, this.#open(task, captureChannel, { filter, snapshot }, signal)),
      snapshot,
      count,
    });
    signal.throwIfAborted();
    const kept = held.move();
    signal.addEventListener('abort', () => kept.dispose(), { once: true });
    return (output, stop) => capture.run(output, stop);
  }

  /** Without a leader, tasks keep running where this manager last saw them. */
  async #catchUp(signal: AbortSignal): Promise<void> {
    await this.#options.swarm
      .managerGroup()
      ?.current(signal, { isOptional: true })
      .catch(() => signal.throwIfAborted());
  }

  #publish(action: string, target: string, details: Record<string, string>): void {
    const { id, spec } = this.#options.swarm.control().findService(target.split('.')[0] ?? '');
    const attributes = { name: spec?.annotations?.name ?? '', target, ...details };
    this.#options.events.publish({ type: 'service', action, actor: { id, attributes }, scope: 'local' });
  }

  async #connect(task: ChosenTask, port: number, signal: AbortSignal): Promise<Carrier> {
    // A channel to this node itself would only add copies.
    if (task.nodeId === this.#options.swarm.status().nodeId) {
      const socket = await connectTask(this.#options, task.taskId, port, signal);
      return (client) => joinConnections(client, socket);
    }
    const opened = await this.#open(task, connectChannel, { port }, signal);
    return async (client) => {
      using channel = opened;
      await relay(channel, client, 'manager').catch((error: unknown) => {
        if (!(error instanceof SkeinError)) throw error;
        throw new SkeinError(error.code, `lost ${task.name} on ${task.host}: ${error.message}`, { cause: error });
      });
    };
  }

  async #open(
    task: ChosenTask,
    name: string,
    request: Record<string, JsonValue>,
    signal: AbortSignal,
  ): Promise<Channel> {
    if (task.obstacle) throw task.obstacle;
    using opening = new DisposableStack();
    const { nodeId, taskId } = task;
    const channel = opening.use(await this.#options.queries.open(nodeId, name, { ...request, taskId }, signal));
    await channel.expect(frames.opened);
    opening.move();
    return channel;
  }
}

function explained<T>(verb: string, { name, host }: ChosenTask, work: Promise<T>): Promise<T> {
  return work.catch((cause: unknown) => {
    const code = cause instanceof SkeinError ? cause.code : 'Unknown';
    throw new SkeinError(code, `cannot ${verb} ${name} on ${host}: ${errorText(cause)}`, { cause });
  });
}
