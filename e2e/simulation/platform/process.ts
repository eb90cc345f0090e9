/** Simulated processes, and which one runs. */
import type { Machine } from './machine.ts';
import type { Scheduler } from './scheduler.ts';

/** `process` is undefined outside of events. Node's modules then work as usual. */
export const running: { process: Process | undefined } = { process: undefined };

function leave(): void {
  running.process = undefined;
}

export function currentProcess(): Process {
  if (running.process === undefined) throw new Error('a model was called outside of a simulated process');
  return running.process;
}

export class Process {
  readonly machine: Machine;
  readonly scheduler: Scheduler;
  readonly startedAt: number;
  /** The kernel runs these when the process ends. */
  readonly resources = new Set<() => void>();
  /** Events wait until then. */
  pausedUntil = 0;
  isDead = false;
  readonly #usesPromises: boolean;

  constructor(machine: Machine, { usesPromises = true } = {}) {
    this.machine = machine;
    this.scheduler = machine.scheduler;
    this.startedAt = this.scheduler.now;
    this.#usesPromises = usesPromises;
    machine.processes.add(this);
  }

  /** @returns a function that cancels the action. */
  after(ms: number, action: () => void): () => void {
    const { scheduler, machine } = this;
    const run = (): void => {
      if (this.isDead) return;
      if (scheduler.now < this.pausedUntil) {
        timer = scheduler.after(this.pausedUntil - scheduler.now, run);
        return;
      }
      if (machine.eventMs > 0) this.pausedUntil = scheduler.now + scheduler.dice.between(0, machine.eventMs);
      scheduler.events++;
      scheduler.hasPromises = this.#usesPromises;
      running.process = this;
      scheduler.afterEvent = leave;
      action();
    };
    let timer = scheduler.after(ms, run);
    return () => scheduler.clock.clearTimeout(timer);
  }

  /** Settles like `work` in an event of this process. */
  later<T>(ms: number, work: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve) => this.after(ms, () => resolve(Promise.try(work))));
  }

  /** Code that is running goes on to its next wait, but the models ignore it. */
  kill(): void {
    if (this.isDead) return;
    this.isDead = true;
    this.machine.processes.delete(this);
    as(undefined, () => {
      for (const release of [...this.resources]) release();
    });
  }
}

/** Runs synchronous code in another process, or outside of the simulation. */
export function as<T>(process: Process | undefined, action: () => T): T {
  const before = running.process;
  running.process = process;
  try {
    return action();
  } finally {
    running.process = before;
  }
}

/** @returns an error like those of Node's system calls. */
export const systemError = (code: string, call: string): Error =>
  Object.assign(new Error(`${call} ${code}`), { code, syscall: call });
