/**
 * A new task *warms up* until it listens, and gets no connections meanwhile. Nobody knows which ports it will open. So for the
 * whole time of its service's wait, a connection to a closed port waits, too.
 */
import type { NetworkNamespace } from '@skein/netlink';
import { type OpenPorts, openPorts } from '../clients/listeners.ts';
import type { Report } from '../problems.ts';
import type { Listening } from '../types.ts';
import { dropRefusals } from './timed-table.ts';

/** Time between two looks at a task that warms up, and at one that listens. Each task adds to it, because a look costs CPU time. */
const lookMs = { warming: 50, listening: 1_000, perTask: 10 } as const;

export interface WarmUp {
  /** It has to stay open until `forget`. */
  readonly namespace: NetworkNamespace;
  readonly waitMs: () => number;
  /** The container may pass connections on, without a socket of its own. */
  readonly isRouter: boolean;
  /** @returns the open ports of each other task that serves, if its node tells them. */
  readonly othersPorts: () => (readonly number[])[];
  readonly changed: () => void;
}

interface Watched extends WarmUp {
  readonly since: number;
  /** The wait and the open ports in the task's table. */
  written: string;
  listening: Listening;
  lookedAt: number;
}

export class WarmUps implements Disposable {
  readonly #report: Report;
  /** By container ID. BOUNDED by the containers of this host. */
  readonly #watched = new Map<string, Watched>();
  #timer: NodeJS.Timeout | undefined;

  constructor(report: Report) {
    this.#report = report;
  }

  /** Begins the time, or begins it again. */
  begin(containerId: string, task: WarmUp): void {
    const now = performance.now();
    const listening = { warmsUp: !task.isRouter, openPorts: [] };
    const watched = { ...task, since: now, written: '', listening, lookedAt: now };
    this.#watched.set(containerId, watched);
    this.#look(containerId, watched);
    this.#schedule();
  }

  /** @returns undefined if the container is not new. */
  listening(containerId: string): Listening | undefined {
    return this.#watched.get(containerId)?.listening;
  }

  /** @returns milliseconds by container ID. */
  timesLeft(): Map<string, number> {
    return new Map([...this.#watched].map(([id, task]) => [id, Math.max(1, Math.ceil(leftMs(task)))]));
  }

  forget(containerId: string): void {
    this.#watched.delete(containerId);
  }

  /** Connections to closed ports wait until their time is over. */
  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    this.#watched.clear();
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#watched.size === 0) return;
    const warming = [...this.#watched.values()].filter(({ listening }) => listening.warmsUp).length;
    this.#timer = setTimeout(() => this.#lookAtAll(), lookMs.warming + warming * lookMs.perTask).unref();
  }

  #lookAtAll(): void {
    this.#timer = undefined;
    const dueSince = performance.now() - lookMs.listening - this.#watched.size * lookMs.perTask;
    for (const [containerId, task] of [...this.#watched]) {
      const before = JSON.stringify(task.listening);
      if (leftMs(task) <= 0) {
        this.#watched.delete(containerId);
        this.#try(containerId, () => dropRefusals(task.namespace, 0));
        task.listening = { ...task.listening, warmsUp: false };
      } else if (task.listening.warmsUp || task.lookedAt <= dueSince) this.#look(containerId, task);
      if (JSON.stringify(task.listening) !== before) this.#try(containerId, task.changed);
    }
    this.#schedule();
  }

  /** A task whose sockets cannot be read gets connections. */
  #look(containerId: string, task: Watched): void {
    const { warmsUp } = task.listening;
    task.lookedAt = performance.now();
    task.listening = { ...task.listening, warmsUp: false };
    this.#try(containerId, () => {
      const open = openPorts(task.namespace);
      const wanted = `${task.waitMs()} ${open.tcp}`;
      if (task.written !== wanted) dropRefusals(task.namespace, leftMs(task), open.tcp);
      task.written = wanted;
      task.listening = { warmsUp: warmsUp && !listens(open, task), openPorts: open.fixed };
    });
  }

  #try(containerId: string, action: () => void): void {
    try {
      action();
    } catch (error) {
      this.#report(`cannot let connections wait until container ${containerId} listens`, error);
    }
  }
}

const leftMs = ({ since, waitMs }: Watched): number => since + waitMs() - performance.now();

/** A task listens when it has any port, and all those that every other task of its service has. */
function listens({ tcp, hasAny }: OpenPorts, { othersPorts }: WarmUp): boolean {
  if (!hasAny) return false;
  const [first = [], ...rest] = othersPorts();
  return first.every((port) => tcp.includes(port) || rest.some((ports) => !ports.includes(port)));
}
