import { errorText, type Timer } from '../../../base/index.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import { gossipAddress } from '../members/wireguard.ts';
import type { LoopContext } from '../model/loop.ts';
import { messages } from '../model/sessions.ts';
import type { HostWitness } from './witness.ts';

export const pollMs = 1_000;
/** Looks in a row without an answer after which a host is gone. */
export const silentLooks = 3;

export interface DownHostsOptions extends LoopContext {
  readonly witness: HostWitness;
  /** Stores whether a node's host answers. */
  readonly answers: (nodeId: string, does: boolean) => void;
}

/**
 * Follows the hosts of nodes that are down. While such a host answers, only its daemon is away, and tasks with data stay.
 * A host that was given up stays so: its tasks may have been replaced.
 */
export class DownHosts {
  readonly #options: DownHostsOptions;
  readonly #unwatch: () => void;
  /** Node ID → its looks without an answer. BOUNDED by the nodes of the last look. */
  #silences = new Map<string, number>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: DownHostsOptions) {
    this.#options = options;
    this.#unwatch = options.store.watch((events) => {
      if (events.some(({ table, object }) => table === 'node' && isWatched(object as Node))) this.#schedule(0);
    });
    this.#schedule(0);
  }

  close(): void {
    this.#isClosed = true;
    this.#unwatch();
    this.#options.clock.clearTimeout(this.#timer);
  }

  #watched(): Node[] {
    return this.#options.store.view((tx) => tx.list('node').filter(isWatched));
  }

  #schedule(pauseMs: number): void {
    if (this.#timer || this.#isClosed || this.#watched().length === 0) return;
    this.#timer = this.#options.clock.setTimeout(() => void this.#look(), pauseMs);
  }

  async #look(): Promise<void> {
    const { store, witness, answers, logger } = this.#options;
    const before = this.#silences;
    this.#silences = new Map();
    const ask = async (node: Node): Promise<void> => {
      const does = await witness.answers(store.view((tx) => gossipAddress(tx, node.id, node.status?.addr ?? '')));
      const now = this.#watched().find(({ id }) => id === node.id);
      if (this.#isClosed || !now) return;
      const silences = does ? 0 : (before.get(node.id) ?? 0) + 1;
      if (does !== now.status?.hostAnswers && (does || silences >= silentLooks)) answers(node.id, does);
      else this.#silences.set(node.id, silences);
    };
    await Promise.all(this.#watched().map(ask)).catch((error: unknown) =>
      logger.error({ error: errorText(error) }, 'failed to store whether a host answers'),
    );
    this.#timer = undefined;
    this.#schedule(pollMs);
  }
}

/** A host that reboots may be back before its node has missed three heartbeats. */
const isWatched = ({ status }: Node): boolean =>
  status?.state === NodeStatus_State.DOWN && (status.hostAnswers || status.message === messages.hostGone);
