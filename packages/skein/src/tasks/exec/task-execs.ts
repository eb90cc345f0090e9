/** The manager's side: commands in tasks, with the interface of local execs. */
import { setMaxListeners } from 'node:events';
import { errorText, invalid, newHexId, SkeinError, unlessAborted } from '../../base/index.ts';
import {
  type ExecCreate,
  type ExecInspect,
  type Execs,
  execInspect,
  type ProcessStreams,
  type TerminalSize,
} from '../../runtime/container/index.ts';
import type { SwarmNode } from '../../swarm/node/index.ts';
import type { Channel, NodeChannels } from '../../swarm/rpc/index.ts';
import { containerIdOf } from '../executor/index.ts';
import { chooseTask } from './choose.ts';
import { execChannel, frames } from './protocol.ts';
import { RemoteProcess } from './remote-process.ts';

/** How long a finished command can be inspected, as with local execs. */
const keptMs = 300_000;
/** Unfinished commands of this manager. */
const maximumCommands = 256;

export interface TaskExecsOptions {
  readonly queries: Pick<NodeChannels, 'open'>;
  readonly swarm: Pick<SwarmNode, 'control' | 'managerGroup'>;
}

interface TaskExec {
  readonly taskId: string;
  readonly spec: ExecCreate;
  readonly process: RemoteProcess;
}

export class TaskExecs implements Omit<Execs, 'create' | 'hangUp'>, Disposable {
  readonly #options: TaskExecsOptions;
  /** BOUNDED by `maximumCommands`; finished ones are kept for `keptMs`. */
  readonly #execs = new Map<string, TaskExec>();
  readonly #closing = new AbortController();

  constructor(options: TaskExecsOptions) {
    this.#options = options;
    setMaxListeners(0, this.#closing.signal);
  }

  /** @param target `SERVICE[.SLOT]`. @throws SkeinError if there is no such task, or its node refuses or does not answer. */
  async create(
    target: string,
    spec: ExecCreate,
    signal: AbortSignal,
  ): Promise<Record<'id' | 'taskId' | 'nodeId', string>> {
    const { swarm, queries } = this.#options;
    if (spec.Privileged) throw invalid('a command in a task cannot be privileged: use "docker exec" on its node');
    // Without a leader, tasks keep running where this manager last saw them, and may need a look more than ever.
    await swarm
      .managerGroup()
      ?.current(signal, { isOptional: true })
      .catch(() => signal.throwIfAborted());
    const { taskId, nodeId, host } = chooseTask(swarm.control(), target);
    if ([...this.#execs.values()].filter(({ process }) => process.exitCode === null).length >= maximumCommands)
      throw new SkeinError('ResourceExhausted', `this manager runs ${maximumCommands} commands in tasks already`);
    const { Cmd, Env, User, WorkingDir, Tty, AttachStdin, AttachStdout, AttachStderr } = spec;
    const request = { taskId, Cmd, Env, User, WorkingDir, Tty, AttachStdin, AttachStdout, AttachStderr };
    let channel: Channel | undefined;
    try {
      channel = await queries.open(nodeId, execChannel, request, this.#closing.signal);
      await unlessAborted(channel.expect(frames.created), signal);
    } catch (error) {
      channel?.close(error);
      const code = error instanceof SkeinError ? error.code : 'Unknown';
      throw new SkeinError(code, `cannot run a command in task ${taskId} on ${host}: ${errorText(error)}`, {
        cause: error,
      });
    }
    // The ID is this manager's, so that no node can choose that of another exec.
    const id = newHexId();
    const process = new RemoteProcess(channel, spec, host);
    this.#execs.set(id, { taskId, spec, process });
    void process.ended.then(() => setTimeout(() => this.#execs.delete(id), keptMs).unref());
    return { id, taskId, nodeId };
  }

  has(execId: string): boolean {
    return this.#execs.has(execId);
  }

  async start(execId: string, size?: TerminalSize): Promise<ProcessStreams> {
    return await this.#get(execId).process.start(size);
  }

  async startDetached(): Promise<void> {
    throw invalid('a command in a task cannot be detached: start it with nohup instead');
  }

  async waitForExit(execId: string, signal: AbortSignal): Promise<void> {
    // The promise never fails, so an error means that the caller has left.
    await unlessAborted(this.#get(execId).process.ended, signal).catch(() => undefined);
  }

  /** Tells the node that the client has gone. */
  leave(execId: string): void {
    this.#execs.get(execId)?.process.leave();
  }

  async resize(execId: string, size: TerminalSize): Promise<void> {
    const { process } = this.#get(execId);
    if (process.exitCode !== null) throw new SkeinError('Conflict', `Exec ${execId} is not running`);
    await process.resize(size);
  }

  inspect(execId: string): ExecInspect {
    const { taskId, spec, process } = this.#get(execId);
    const { exitCode, isStarted } = process;
    const state = { started: isStarted, isOver: exitCode !== null, exitCode, pid: 0 };
    return execInspect(execId, containerIdOf(taskId), spec, state);
  }

  [Symbol.dispose](): void {
    this.#closing.abort(new SkeinError('Unavailable', 'the daemon is stopping'));
  }

  #get(execId: string): TaskExec {
    const exec = this.#execs.get(execId);
    if (exec === undefined) throw new SkeinError('NotFound', `No such exec instance: ${execId}`);
    return exec;
  }
}
