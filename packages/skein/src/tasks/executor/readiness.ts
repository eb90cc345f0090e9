/** Watches the ports of a task's container, and tells when the task is ready (docs/adr/0036-readiness.md). */

import { create } from '@bufbuild/protobuf';
import type { PlainWait } from '../../base/containers/task-waits.ts';
import { type Clock, delay } from '../../base/index.ts';
import { longestReadyMs, skeinLabels } from '../../base/labels/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { type Listening, ListeningSchema } from '../../base/swarmkit/gen/types_pb.js';
import type { OpenPort, PortsOpen } from '../../net/sandbox/index.ts';
import { portName, readyMsOf, targetsOf } from '../../swarm/spec/index.ts';

/** The pause between two looks is a share of the container's age, because each look costs processor time. */
const lookMs = { least: 100, whileStarting: 500, most: 10_000 } as const;
/** A port that opens later than this is not part of the start. Somebody may have opened it by hand. */
const watchMs = 600_000;
/** A task with another port than its predecessor may still be about to open the former one. */
const newPortMs = 10_000;
/** A published port may never open. Without a predecessor that had it, only `skein` waits for it, and this long. */
const publishedMs = 45_000;
/** A task that has listened in the wrong place for this long will not correct that. */
const misplacedMs = 30_000;
const [mostPorts, firstEphemeralPort] = [32, 32_768];

export interface Subject {
  readonly task: Task;
  /** @returns undefined if that cannot be told. */
  readonly look: () => readonly OpenPort[] | undefined;
  /** @returns those that the task's program has opened. A user may have started another one beside it. */
  readonly ownOf: (ports: readonly OpenPort[]) => readonly OpenPort[];
  readonly isRunning: () => boolean;
  /** Since the container's start, which may have been under an earlier daemon. */
  readonly ageMs: () => number;
  readonly hasHealthCheck: () => boolean;
  /** The container may pass connections on, without a socket of its own. */
  readonly isRouter: () => boolean;
}

export class Readiness {
  #subject: Subject;
  readonly #clock: Clock;
  #open: readonly OpenPort[] = [];
  /** The container's age when its ports last changed. */
  #changedAtMs = 0;
  #listening: Listening | undefined;
  #isLate: boolean;
  /** The reachable ports that the program has ever had. BOUNDED by `mostPorts` for each look. */
  readonly #own = new Set<string>();
  #hasLooked = false;

  constructor(clock: Clock, subject: Subject) {
    this.#clock = clock;
    this.#subject = subject;
    this.#listening = subject.task.status?.container?.listening;
    this.#isLate = subject.task.status?.container?.isLate ?? false;
  }

  /** Undefined until the task is ready. */
  get listening(): Listening | undefined {
    return this.#listening;
  }

  /** Whether the task or its predecessor has listened. */
  get isServer(): boolean {
    return this.#own.size > 0 || !!this.#listening?.ports.length || this.#subject.task.expectedPorts !== undefined;
  }

  /** Why the task is not ready, although its time is over. */
  get lateness(): string | undefined {
    if (!this.#isLate) return undefined;
    return `${this.#lack().detail} (the label ${skeinLabels.ready.key} sets how long it may take, and 0 expects no port)`;
  }

  /** The port that the task still has to open. */
  get awaited(): PlainWait | undefined {
    if (this.isPending) return this.#isLate ? undefined : this.#lack();
    const { task, hasHealthCheck, ageMs } = this.#subject;
    const published = targetsOf(task.endpoint?.spec).filter((port) => port.endsWith('/tcp'));
    const ports = this.#reachable();
    if (!this.#listening || published.length === 0 || published.some((port) => ports.includes(port))) return undefined;
    if (ageMs() > watchMs || readyMsOf(task.serviceAnnotations) === 0 || this.#subject.isRouter()) return undefined;
    const local = published.find((port) => this.#names('loopback').includes(port));
    if (local !== undefined) return this.#lackOf(local);
    if (hasHealthCheck()) return undefined;
    if (ports.length > 0) return this.#lackOf(published[0]);
    return ageMs() < publishedMs ? { kind: 'not-listening-yet', detail: 'it does not listen yet' } : undefined;
  }

  /** The leader changes the expected ports with the label skein.https. */
  update(task: Task): void {
    this.#subject = { ...this.#subject, task };
  }

  /** Looks at once. The task's warm-up asks this, so that the task gets connections exactly when it is ready. */
  portsOpen(): PortsOpen {
    if (this.#look()) return 'all';
    return this.#required().length === 0 && this.#reachable().length > 0 ? 'some' : 'none';
  }

  /** Whether the task has yet to open the ports that are expected of it. */
  get isPending(): boolean {
    return this.#subject.task.expectedPorts !== undefined && this.#listening === undefined;
  }

  /** Resolves when the task is ready or late, or its container has ended. */
  async untilReady(signal: AbortSignal): Promise<void> {
    const since = this.#clock.elapsed();
    let misplacedAt = since;
    while (this.#subject.isRunning() && !this.#look()) {
      if (!this.#isMisplaced()) misplacedAt = this.#clock.elapsed();
      this.#isLate =
        this.#clock.elapsed() - since >= (this.#subject.task.expectedPorts?.timeoutMs ?? 0) ||
        this.#clock.elapsed() - misplacedAt >= misplacedMs;
      if (this.#isLate) return;
      await delay(this.#clock, this.#pauseMs(lookMs.whileStarting), signal);
    }
  }

  /** Keeps `listening`, `lateness` and `awaited` up to date while the task runs, and resolves when they are final. */
  async follow(signal: AbortSignal, changed: () => Promise<void>): Promise<void> {
    const isFinal = (): boolean => !this.#isLate && this.#subject.ageMs() > watchMs;
    // A task of an earlier release or engine lacks the report.
    if (this.#listening && this.#subject.isRunning() && isFinal()) return;
    while (this.#subject.isRunning()) {
      this.#look();
      await changed();
      if (isFinal()) return;
      await delay(
        this.#clock,
        this.#pauseMs(this.awaited?.kind === 'not-listening-yet' ? lookMs.whileStarting : lookMs.most),
        signal,
      );
    }
  }

  /** @returns whether the task is ready. It is if its ports are unknown. */
  #look(): boolean {
    const open = this.#subject.look();
    if (open) {
      const before = this.#reachable().join();
      this.#open = open.toSorted((a, b) => a.port - b.port);
      const hasChanged = this.#reachable().join() !== before;
      // Nobody knows when the ports opened that the first look finds.
      if (hasChanged && this.#hasLooked) this.#changedAtMs = this.#subject.ageMs();
      this.#hasLooked = true;
      const unknown = new Set(this.#reachable()).difference(this.#own);
      if (unknown.size > 0)
        for (const port of this.#subject.ownOf(open.filter((each) => unknown.has(nameOf(each)))))
          this.#own.add(nameOf(port));
      if (!this.#listening && !this.#isReady()) return false;
      // A server closes its ports just before it exits, and its successor still has to open them.
      const isClosing = hasChanged && this.#reachable().length < (this.#listening?.ports.length ?? 0);
      if (!isClosing) this.#report();
    }
    this.#isLate = false;
    return true;
  }

  #report(): void {
    const ports = this.#reachable().filter((port) => this.#own.has(port));
    const narrowPorts = this.#names('one').filter((port) => ports.includes(port));
    const afterMs = Math.round(Math.min(this.#changedAtMs, longestReadyMs)) || (this.#listening?.afterMs ?? 0);
    this.#listening = create(ListeningSchema, { ports, narrowPorts, afterMs });
  }

  #isReady(): boolean {
    const { task, hasHealthCheck } = this.#subject;
    const { usual = [], timeoutMs = 0 } = task.expectedPorts ?? {};
    if (this.#required().length > 0) return this.#required().every((port) => this.#names('all').includes(port));
    if (usual.length === 0 || hasHealthCheck()) return true;
    const ports = this.#reachable();
    if (ports.length === 0) return false;
    if (usual.filter(isFixed).every((port) => ports.includes(port))) return true;
    // The release may have changed a port, or given one up.
    const hasNewPort = ports.some((port) => isFixed(port) && !usual.includes(port));
    return this.#subject.ageMs() - this.#changedAtMs >= Math.min(timeoutMs / 3, hasNewPort ? newPortMs : timeoutMs);
  }

  /** The program has started: it listens at another address, or as its predecessor did. A user's own time applies whole. */
  #isMisplaced(): boolean {
    const { expectedPorts, serviceAnnotations } = this.#subject.task;
    const usual = expectedPorts?.usual.filter(isFixed) ?? [];
    const bound = this.#open.map(nameOf);
    const hasAll = (ports: readonly string[]) => ports.length > 0 && ports.every((port) => bound.includes(port));
    return readyMsOf(serviceAnnotations) === undefined && (hasAll(this.#required()) || hasAll(usual));
  }

  #required(): readonly string[] {
    const { required = [], usual = [] } = this.#subject.task.expectedPorts ?? {};
    return required.filter((port) => usual.includes(port) || !this.#subject.isRouter());
  }

  #lack(): PlainWait {
    const usual = this.#subject.task.expectedPorts?.usual ?? [];
    const [required, ports] = [this.#required(), this.#reachable()];
    const [port] =
      required.length > 0
        ? required.filter((each) => !this.#names('all').includes(each))
        : usual.filter((each) => isFixed(each) && !ports.includes(each));
    return this.#lackOf(port);
  }

  #lackOf(port: string | undefined): PlainWait {
    const ports = this.#reachable();
    const step = (detail: string): PlainWait => ({ kind: 'step', detail });
    if (port === undefined) return step('it does not listen');
    if (this.#names('loopback').includes(port))
      return { kind: 'only-at-localhost', detail: `it listens on ${port} only at localhost, not at 0.0.0.0` };
    if (ports.includes(port)) return step(`it listens on ${port} only at one address, not at 0.0.0.0`);
    return step(
      ports.length > 0 ? `it listens on ${ports.join(', ')}, but not on ${port}` : `it does not listen on ${port}`,
    );
  }

  #names(wanted: OpenPort['reach']): string[] {
    return this.#open.filter(({ reach }) => reach === wanted).map(nameOf);
  }

  /** A client's UDP socket looks like a server's, except for its port. */
  #reachable(): string[] {
    const published = targetsOf(this.#subject.task.endpoint?.spec);
    return this.#open
      .filter(({ reach }) => reach !== 'loopback')
      .map(nameOf)
      .filter((port) => port.endsWith('/tcp') || isFixed(port) || published.includes(port))
      .slice(0, mostPorts);
  }

  #pauseMs(mostMs: number): number {
    return Math.min(Math.max(this.#subject.ageMs() / 3, lookMs.least), mostMs);
  }
}

/** The kernel chooses the other ports, so they differ from task to task. */
const isFixed = (port: string): boolean => Number.parseInt(port, 10) < firstEphemeralPort;

const nameOf = ({ port, protocol }: OpenPort): string => portName(port, protocol);
