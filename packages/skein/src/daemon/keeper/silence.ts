/** Tells a daemon that hangs from one that is short of processor time. Pure. */

/** A look at the daemon's main thread. */
export interface Look {
  /** As in proc_pid_stat(5). */
  readonly state: string;
  readonly cpuMs: number;
  /** How often it has left a processor. */
  readonly switches: number;
}

export const lookMs = 1_000;
/** The keeper's shell has waited 10 to 15 s before the first look. */
const limitMs = 50_000;

/**
 * Counts the time that a daemon could have used, while its event loop does not turn. Looks are counted, and no clock is read, so a
 * pause of the whole machine adds nothing.
 */
export class Silence {
  #last: Look | undefined;
  #restedMs = 0;
  #workedMs = 0;

  /** @returns how the daemon hangs, once that is certain. */
  add(look: Look): 'stopped' | 'waiting' | 'looping' | undefined {
    const last = this.#last ?? look;
    this.#last = look;
    this.#workedMs += look.cpuMs - last.cpuMs;
    const hasRun = look.cpuMs !== last.cpuMs || look.switches !== last.switches;
    // R: it waits for a processor. t: a debugger holds it.
    if (!hasRun && !['R', 't'].includes(look.state)) this.#restedMs += lookMs;
    if (this.#restedMs + this.#workedMs < limitMs) return undefined;
    if (this.#workedMs > this.#restedMs) return 'looping';
    return look.state === 'T' ? 'stopped' : 'waiting';
  }
}
