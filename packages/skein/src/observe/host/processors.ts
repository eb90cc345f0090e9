/** Measures the use of the host's processors. */
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { type Clock, ignoring } from '../../base/index.ts';
import type { HostUsage } from '../model/host.ts';
import { History } from './history.ts';

const windowMs = 10_000;
/** USER_HZ, the unit of /proc/stat on every architecture that Skein runs on. */
const ticksPerSecond = 100;

export class Processors {
  readonly #cgroup: string | undefined;
  readonly #history: History<number>;
  readonly #count = cpus().length;

  /** @param cgroup the directory of the host's cgroup of version 2, if several hosts share the machine. */
  constructor(cgroup: string | undefined, clock: Clock) {
    this.#cgroup = cgroup;
    this.#history = new History(windowMs, clock);
  }

  read(): HostUsage['cpu'] {
    const seconds = cgroupSeconds(this.#cgroup) ?? machineSeconds();
    const { value, ageMs } = this.#history.add(seconds);
    const busy = ageMs < windowMs ? null : Math.min(1, (seconds - value) / this.#count / (ageMs / 1000));
    return { count: this.#count, seconds, busy };
  }
}

function cgroupSeconds(cgroup: string | undefined): number | undefined {
  const text = cgroup && ignoring(['ENOENT'], () => readFileSync(join(cgroup, 'cpu.stat'), 'utf8'));
  return text ? Number(/^usage_usec (\d+)/m.exec(text)?.[1]) / 1e6 : undefined;
}

function machineSeconds(): number {
  const [user = 0, nice = 0, system = 0, , , interrupts = 0, softInterrupts = 0, stolen = 0] =
    /^cpu +(.*)/.exec(readFileSync('/proc/stat', 'utf8'))?.[1]?.split(' ').map(Number) ?? [];
  return (user + nice + system + interrupts + softInterrupts + stolen) / ticksPerSecond;
}
