import { errorText, everyTick, type Logger, RepeatedMessages } from '../../base/index.ts';
import { hasTables, type ReplicaStore } from '../store/index.ts';
import type { MembershipAnswer, Peers } from './peers.ts';

/** How often the leader asks the other managers, and how long each may take to answer. */
const askMs = 2_000;

export interface ConverterOptions {
  readonly store: Pick<ReplicaStore, 'view' | 'convert'>;
  readonly peers: Pick<Peers, 'ask'>;
  readonly logger: Logger;
  /** @returns the node IDs of the other managers, also of one that is joining. Undefined unless this one leads. */
  readonly others: () => readonly string[] | undefined;
  /** Runs `action` while no manager can be added. */
  readonly exclusively: (action: () => Promise<void>) => Promise<void>;
}

/**
 * Lets the leader convert the store once no manager runs 0.5.0. It asks the managers themselves: a node's stored description
 * may be older than a downgrade.
 */
export class Converter implements Disposable {
  readonly #options: ConverterOptions;
  readonly #repeats: RepeatedMessages;
  readonly #ticks: Disposable;
  #isBusy = false;

  constructor(options: ConverterOptions) {
    this.#options = options;
    this.#repeats = new RepeatedMessages(options.logger);
    this.#ticks = everyTick(askMs, () => void this.attempt());
  }

  /** Logs a failure. */
  async attempt(): Promise<void> {
    const { store, logger, others, exclusively } = this.#options;
    if (this.#isBusy || store.view(hasTables)) return;
    this.#isBusy = true;
    try {
      const upgraded = (await Promise.all(others()?.map((nodeId) => this.#ifUpgraded(nodeId)) ?? [])).flat();
      await exclusively(async () => {
        if (!others()?.every((nodeId) => upgraded.includes(nodeId))) return;
        store.convert();
        logger.info('all managers are upgraded, so the store has its new format: no manager can go back to 0.5.0');
      });
    } catch (error) {
      this.#repeats.warn(errorText(error), { error: errorText(error) }, 'could not convert the store; retrying');
    } finally {
      this.#isBusy = false;
    }
  }

  [Symbol.dispose](): void {
    this.#ticks[Symbol.dispose]();
  }

  async #ifUpgraded(nodeId: string): Promise<string[]> {
    const { peers, logger } = this.#options;
    try {
      const answer = await peers.ask(nodeId, { kind: 'membership' }, AbortSignal.timeout(askMs));
      return (answer as MembershipAnswer).knowsTables ? [nodeId] : [];
    } catch (error) {
      logger.debug({ nodeId, error: errorText(error) }, 'the conversion of the store waits for a manager');
      return [];
    }
  }
}
