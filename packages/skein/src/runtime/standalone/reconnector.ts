/** Repairs the networks of running containers that the daemon could not repair at its start, for example without a manager. */
import { Backoff, errorText, type Logger, paces } from '../../base/index.ts';
import type { ContainerRuntime } from '../container/types.ts';
import type { StandaloneRecord } from './record.ts';
import type { Register } from './register.ts';
import type { Starter } from './starter.ts';

interface ReconnectorParts {
  readonly runtime: ContainerRuntime;
  readonly register: Register;
  readonly starter: Starter;
  readonly logger: Logger;
}

export class Reconnector implements Disposable {
  readonly #parts: ReconnectorParts;
  #isClosed = false;

  constructor(parts: ReconnectorParts) {
    this.#parts = parts;
  }

  /** Resolves after the first attempt. More follow, until one works or the container stops. */
  async connect(record: StandaloneRecord, backoff = new Backoff(paces.patient)): Promise<void> {
    const { runtime, register, starter, logger } = this.#parts;
    const id = record.containerId;
    try {
      await register.inOrder(id, async () => {
        if (!this.#isClosed && register.find(id) && (await runtime.inspect(id)).State.Running)
          await starter.updateNetwork(record);
      });
    } catch (error) {
      const failure = { container: record.name, error: errorText(error) };
      logger.warn(failure, 'could not connect a running container to its networks; retrying');
      setTimeout(() => void this.connect(record, backoff), backoff.next()).unref();
    }
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
  }
}
