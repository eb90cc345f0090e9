/** The daemon's side of the fence: it hands the leader's order to a process of its own, and reports what that guards. */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { equals } from '@bufbuild/protobuf';
import { findProgram } from '../../base/host/find-program.ts';
import { ownCommand } from '../../base/host/own-processes.ts';
import { processFile } from '../../base/host/processes.ts';
import { errorText, type Logger, RepeatedMessages, retryMs, SerialQueue } from '../../base/index.ts';
import { anyAnswers, type Probe } from '../../base/network/isolation.ts';
import { writeCache } from '../../base/state/index.ts';
import { openProcessLog } from '../../base/state/process-log.ts';
import { type FenceOrder, FenceOrderSchema } from '../../base/swarmkit/gen/types_pb.js';
import { parseMountTable } from '../../runtime/container/index.ts';
import type { ContainerRuntime } from '../../runtime/container/types.ts';
import type { HostFence } from '../../swarm/agent/index.ts';
import { isSharedStorage } from '../../swarm/spec/index.ts';
import { taskLabel } from '../../tasks/executor/index.ts';
import { fenceFiles, hostClock, readLease, readyDescriptor, type StoredLease, type Writer } from './lease.ts';
import { hostProbe } from './probe.ts';
import { droppingPrograms, isPresent } from './stop.ts';

export interface FenceOptions {
  readonly execRoot: string;
  readonly runtime: Pick<ContainerRuntime, 'running' | 'state'>;
  readonly logger: Logger;
}

/** The process of an earlier daemon goes on until this one has got an order. */
export class DaemonFence implements HostFence, Disposable {
  readonly probe: Probe;
  readonly #options: FenceOptions;
  readonly #repeats: RepeatedMessages;
  readonly #steps = new SerialQueue('the fence');
  readonly #listeners = new Set<() => void>();
  /** Undefined until a leader has spoken. */
  #wanted: { readonly order: FenceOrder | undefined } | undefined;
  #report: FenceOrder | undefined;
  #heardMs = 0;
  #child: ChildProcess | undefined;
  #isWatching = false;

  constructor(options: FenceOptions) {
    this.#options = options;
    this.#repeats = new RepeatedMessages(options.logger);
    this.probe = hostProbe(options.execRoot);
  }

  get report(): FenceOrder | undefined {
    return this.#report;
  }

  onReport(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  set(order: FenceOrder | undefined): void {
    if (this.#wanted && isSame(this.#wanted.order, order)) return;
    this.#wanted = { order };
    // The process reads its lease again before it stops anything.
    if (!order) rmSync(fenceFiles(this.#options.execRoot).lease, { force: true });
    this.#refresh();
  }

  heard(agoMs: number): void {
    this.#heardMs = hostClock.elapsed() - agoMs;
    if (this.#wanted?.order) this.#refresh();
  }

  /** Leaves the process running. */
  [Symbol.dispose](): void {
    this.#wanted = undefined;
  }

  #refresh(): void {
    void this.#steps
      .run(async () => this.#tell(await this.#apply()))
      .catch((error: unknown) => {
        this.#tell(undefined);
        this.#repeats.warn(errorText(error), { error: errorText(error) }, 'cannot fence the writers of shared storage');
      });
  }

  #tell(report: FenceOrder | undefined): void {
    if (isSame(this.#report, report)) return;
    this.#report = report;
    for (const listener of this.#listeners) listener();
  }

  /** @returns the part of the order that is in force. */
  async #apply(): Promise<FenceOrder | undefined> {
    const wanted = this.#wanted;
    const order = wanted?.order;
    if (!order) return undefined;
    const { execRoot } = this.#options;
    const { lease: path } = fenceFiles(execRoot);
    const witnesses = order.witnesses.map(({ address }) => address);
    // The leader may count on the stored lease, so this host keeps to it until the order changes.
    const stored = readLease(execRoot);
    let heardMs = Math.max(this.#heardMs, stored?.heardMs ?? 0);
    if (stored?.witnesses.join() !== witnesses.join()) {
      heardMs = hostClock.elapsed();
      const isReachable = await anyAnswers(this.probe, witnesses);
      if (this.#wanted !== wanted) return undefined;
      // Behind a firewall that drops the probes, each restart of a daemon would stop the writers.
      if (!isReachable) {
        rmSync(path, { force: true });
        throw new Error(`none of ${witnesses.join(', ')} answers on TCP port 7946: open that port`);
      }
    }
    const writers = order.taskIds
      .flatMap((id) => stored?.writers.find(({ taskId }) => taskId === id) ?? this.#writerOf(id, order) ?? [])
      .filter(isPresent);
    if (writers.length === 0) {
      rmSync(path, { force: true });
      return undefined;
    }
    const lease = { pid: this.#process(), witnesses, patienceMs: order.patienceMs, heardMs, writers };
    writeCache(path, JSON.stringify(lease satisfies StoredLease));
    return this.#isWatching ? { ...order, taskIds: writers.map(({ taskId }) => taskId) } : undefined;
  }

  /** @returns undefined if the task does not run, or this host could not stop its writes. */
  #writerOf(taskId: string, { trustedIds }: FenceOrder): Writer | undefined {
    const { runtime } = this.#options;
    const containerId = runtime.running().find(({ labels }) => labels[taskLabel.taskId] === taskId)?.id;
    if (containerId === undefined) return undefined;
    const pid = runtime.state(containerId).Pid;
    const mounts = parseMountTable(processFile(pid, 'mountinfo')).filter(({ options }) => options.startsWith('rw'));
    const shared = mounts.filter(({ type }) => isSharedStorage(type));
    const nfs = shared.filter(({ type }) => type.startsWith('nfs'));
    const missing = nfs.length > 0 ? droppingPrograms.find((name) => findProgram(name) === undefined) : undefined;
    const other = shared.find((mount) => !nfs.includes(mount));
    const problem = missing ? `${missing} is not installed` : other && `it writes to ${other.type}`;
    if (problem && !trustedIds.includes(taskId)) {
      this.#repeats.warn(taskId, { task: taskId, problem }, 'a task will wait if this host is lost');
      return undefined;
    }
    return { taskId, containerId, pid, devices: nfs.map(({ device }) => device) };
  }

  /** @returns the ID of the fence's process, which it starts if need be. */
  #process(): number {
    if (this.#child?.pid !== undefined) return this.#child.pid;
    const { execRoot } = this.#options;
    using opened = new DisposableStack();
    const log = opened.adopt(openProcessLog(fenceFiles(execRoot).log), closeSync);
    const words = ownCommand('keeper-fence', execRoot);
    const child = spawn(process.execPath, words, { cwd: '/', detached: true, stdio: ['ignore', log, log, 'pipe'] });
    const ended = (): void => {
      [this.#child, this.#isWatching] = [undefined, false];
      this.#tell(undefined);
      setTimeout(() => this.#refresh(), retryMs.steady).unref();
    };
    child.once('error', ended).once('exit', ended).unref();
    if (child.pid === undefined) throw new Error("the fence's process did not start");
    // The exit reports a broken pipe.
    const pipe = (child.stdio[readyDescriptor] as Socket).on('error', () => undefined).unref();
    pipe.once('data', () => {
      this.#isWatching = this.#child === child;
      this.#refresh();
    });
    this.#child = child;
    return child.pid;
  }
}

const isSame = (a: FenceOrder | undefined, b: FenceOrder | undefined): boolean =>
  a && b ? equals(FenceOrderSchema, a, b) : a === b;
