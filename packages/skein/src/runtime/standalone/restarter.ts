/** Restarts containers, with growing delays. */
import { errorText, type Logger, SkeinError } from '../../base/index.ts';
import type { ContainerRuntime } from '../container/types.ts';
import type { StandaloneRecord } from './record.ts';
import type { Register } from './register.ts';
import { RestartBackoff, restarts } from './restart.ts';

interface RestarterParts {
  readonly runtime: ContainerRuntime;
  readonly register: Register;
  readonly start: (record: StandaloneRecord) => Promise<void>;
  readonly logger: Logger;
}

export class Restarter implements Disposable {
  readonly #parts: RestarterParts;
  /** Containers that wait for a restart or have been restarted. BOUNDED by the containers of this host. */
  readonly #backoffs = new Map<string, RestartBackoff>();
  #isClosed = false;

  constructor(parts: RestarterParts) {
    this.#parts = parts;
  }

  /** Restarts the container after its delay. @param count of earlier restarts. @param ranMs how long it ran. */
  async schedule(record: StandaloneRecord, count: number, ranMs = 0): Promise<void> {
    const { runtime, register, logger } = this.#parts;
    const id = record.containerId;
    await runtime.setRestarting(id, true, count);
    const backoff = this.#backoffs.getOrInsertComputed(id, () => new RestartBackoff());
    backoff.schedule(ranMs, () => {
      register
        .inOrder(id, () => this.#restart(record, count + 1))
        .catch((error: unknown) => {
          logger.warn({ container: record.name, error: errorText(error) }, 'could not restart a container');
        });
    });
  }

  /** Cancels the restart. @returns whether the container was waiting for one. */
  cancel(id: string): boolean {
    const backoff = this.#backoffs.get(id);
    const isWaiting = backoff?.isScheduled === true;
    backoff?.cancel();
    this.#backoffs.delete(id);
    return isWaiting;
  }

  /** Cancels all restarts. */
  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const backoff of this.#backoffs.values()) backoff.cancel();
  }

  async #restart(record: StandaloneRecord, count: number): Promise<void> {
    const { runtime, register, start } = this.#parts;
    const id = record.containerId;
    if (this.#isClosed || register.find(id) === undefined || record.stopped) return;
    try {
      await runtime.setRestarting(id, true, count);
      await start(record);
    } catch (error) {
      if (error instanceof SkeinError && error.code === 'NotModified') return;
      const { RestartPolicy } = (await runtime.inspect(id)).given.hostConfig;
      if (restarts(RestartPolicy, 1, count, record.stopped, false)) await this.schedule(record, count);
      else await runtime.setRestarting(id, false, count);
      throw error;
    }
  }
}
