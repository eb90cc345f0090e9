/**
 * Returns memory to the kernel when the daemon is idle after a burst of work. V8 alone collects only when it needs space.
 */
import { getHeapStatistics } from 'node:v8';
import { returnFreedMemory } from '@skein/netlink';
import { collectGarbage } from '../base/host/garbage.ts';

/** The daemon is idle while it uses less than this share of a processor. */
const idleShare = 0.05;
/** Interval of the check, in milliseconds. */
const defaultIntervalMs = 10_000;
/** Minimum growth of the heap since the last collection, in bytes. */
const minimumGarbageBytes = 24 * 1024 * 1024;
/** The thorough collection of a larger heap would block the process for so long that other nodes notice it. */
const thoroughUpToBytes = 64 * 1024 * 1024;

/** Readings of the process. */
export interface ProcessReadings {
  /** Processor time used so far, in milliseconds. */
  cpuMs(): number;
  /** Used heap, including garbage, in bytes. */
  heapBytes(): number;
  /** Runs a full collection. */
  collect(): void;
}

const thisProcess: ProcessReadings = {
  cpuMs: () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  },
  // process.memoryUsage() opens a file, and throws if no descriptor is left.
  heapBytes: () => getHeapStatistics().used_heap_size,
  collect: () => {
    collectGarbage(thisProcess.heapBytes() <= thoroughUpToBytes ? 'last-resort' : 'major');
    returnFreedMemory();
  },
};

export class IdleCollector implements Disposable {
  readonly #process: ProcessReadings;
  readonly #intervalMs: number;
  readonly #timer: NodeJS.Timeout;
  #cpuMs: number;
  /** Used heap after the last collection. The garbage of the start is always worth one. */
  #keptBytes = Number.NEGATIVE_INFINITY;

  constructor(readings: ProcessReadings = thisProcess, intervalMs = defaultIntervalMs) {
    this.#process = readings;
    this.#intervalMs = intervalMs;
    this.#cpuMs = readings.cpuMs();
    this.#timer = setInterval(() => this.#look(), intervalMs);
    this.#timer.unref();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #look(): void {
    const cpuMs = this.#process.cpuMs();
    const isIdle = cpuMs - this.#cpuMs < idleShare * this.#intervalMs;
    this.#cpuMs = cpuMs;
    const bytes = this.#process.heapBytes();
    // V8 may have collected on its own.
    this.#keptBytes = Math.min(this.#keptBytes, bytes);
    if (!isIdle || bytes - this.#keptBytes < minimumGarbageBytes) return;
    this.#process.collect();
    this.#keptBytes = this.#process.heapBytes();
    this.#cpuMs = this.#process.cpuMs();
  }
}
