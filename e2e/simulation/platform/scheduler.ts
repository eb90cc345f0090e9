/**
 * Runs the events of all simulated processes in virtual time. After each event, every promise that it has settled runs to
 * its next wait. So all code runs within an event, and the models of Node's modules know which process calls them.
 */
import { setImmediate as turn } from 'node:timers/promises';
import { seededRandom } from '../../../packages/gossip/src/simulation/seeded-random.ts';
import { VirtualClock } from '../../../packages/gossip/src/simulation/virtual-clock.ts';
import type { Machine } from './machine.ts';

/** Taken before `install` replaces it. */
const realTurn = turn;
/** Work that Node itself still has to do for the last event: HTTP/2 uses turns of the real event loop. */
const unfinished = /^(Immediate|FSReq|CloseReq)/;

/** `process` is undefined outside of events. Node's modules then work as usual. */
export const running: { process: Process | undefined } = { process: undefined };

export function currentProcess(): Process {
  if (running.process === undefined) throw new Error('a model was called outside of a simulated process');
  return running.process;
}

export class Dice {
  readonly next: () => number;
  readonly bytes: (length: number) => Uint8Array;

  constructor(seed: number) {
    ({ next: this.next, bytes: this.bytes } = seededRandom(seed));
  }

  chance(share: number): boolean {
    return this.next() < share;
  }

  /** @returns a whole number. Both limits are possible. */
  between(least: number, most: number): number {
    return least + Math.floor(this.next() * (most - least + 1));
  }

  /** Like `between`, but each order of magnitude is equally likely. */
  span(least: number, most: number): number {
    return Math.round(least * (most / least) ** this.next());
  }

  pick<T>(items: readonly T[]): T | undefined {
    return items[this.between(0, items.length - 1)];
  }
}

export class Scheduler {
  readonly clock = new VirtualClock();
  /** For the models and the product. The scenario has dice of its own, so a fix of the product leaves its start alone. */
  readonly dice: Dice;
  events = 0;
  /** Whether the last event may have settled promises. */
  hasPromises = false;
  /** Work of Node's threads. Virtual time stands still until it has ended. */
  readonly awaited: Promise<unknown>[] = [];

  constructor(seed: number) {
    this.dice = new Dice(seed);
  }

  get now(): number {
    return this.clock.now();
  }

  /** For the kernel and the wire, which use no promises. */
  after(ms: number, action: () => void): object {
    return this.clock.setTimeout(action, ms);
  }

  /** @param crash gets what an event throws. */
  async run(isOver: () => boolean, crash: (error: unknown) => void): Promise<void> {
    try {
      while (!isOver()) {
        try {
          this.clock.runNext(this.now + 1_000);
        } catch (error) {
          crash(error);
        }
        if (this.hasPromises) {
          do await (this.awaited.length > 0 ? Promise.allSettled(this.awaited.splice(0)) : realTurn());
          while (this.awaited.length > 0 || process.getActiveResourcesInfo().some((name) => unfinished.test(name)));
        }
        this.hasPromises = false;
        running.process = undefined;
      }
    } finally {
      running.process = undefined;
    }
  }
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
