/** Asks the nodes which volumes they have, and corrects the claims with their answers. */

import { errorText, hasFeature, RepeatedMessages, withTimeout } from '../../../base/index.ts';
import type { Node } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory, NodeVolumes } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import type { LoopContext } from '../model/loop.ts';
import { isDown } from '../model/tasks.ts';
import { donorsOn } from './adoption.ts';
import { claimsIn, isPath, isUnderWay, moveOf, movesIn } from './claims.ts';
import { copyIn } from './copies.ts';
import { correctClaims, type Mark } from './corrections.ts';
import { slotSpecOf } from './data.ts';
import { volumesOf } from './homes.ts';

export const listTimeoutMs = 5_000;
const longestListMs = 30_000;
/** Each question costs a TLS handshake. */
export const questionsAtOnce = 16;
const retryMs = 1_000;
/** How long a new leader waits for the first answer of every node. */
const firstAnswersMs = 30_000;

export type Answer = { readonly inventory: Inventory } | { readonly error: string };

/** dockerd does not tell. */
export const canBeAsked = (node: Node): boolean => hasFeature(node, 'volumes') && !isDown(node);

export class Survey implements Disposable {
  readonly #context: LoopContext;
  readonly #nodes: Pick<NodeVolumes, 'list' | 'order'>;
  readonly #repeats: RepeatedMessages;
  /** The last answer of each node, with times of `clock.elapsed`. BOUNDED by the nodes. */
  readonly #answers = new Map<string, { answer: Answer; askedAt: number; answeredAt: number; basis: string }>();
  readonly #queued = new Set<string>();
  readonly #asking = new Set<string>();
  readonly #stop = new AbortController();
  /** Nodes whose disk this leader has seen. BOUNDED by the nodes. */
  readonly #seen = new Set<string>();
  readonly #begunAt: number;

  constructor(context: LoopContext, nodes: Pick<NodeVolumes, 'list' | 'order'>) {
    this.#context = context;
    this.#nodes = nodes;
    this.#begunAt = context.clock.elapsed();
    this.#repeats = new RepeatedMessages(context.logger);
  }

  /** @param since of `clock.elapsed`. @returns undefined until the node has answered a question that was asked after that. */
  answerOf(nodeId: string, since: number): Answer | undefined {
    const last = this.#answers.get(nodeId);
    return last && last.askedAt >= since && last.basis === this.#basis(nodeId) ? last.answer : undefined;
  }

  /** Like `answerOf`, and asks the node if it has not answered. */
  read(nodeId: string, since: number): Answer | undefined {
    const answer = this.answerOf(nodeId, since);
    const ageMs = this.#context.clock.elapsed() - (this.#answers.get(nodeId)?.answeredAt ?? 0);
    if ((!answer || ('error' in answer && ageMs >= retryMs)) && !this.#asking.has(nodeId)) this.refresh(nodeId);
    return answer;
  }

  /** @returns the plugin that has a global volume of this name, by the nodes' last answers. */
  pluginOf(volume: string): string | undefined {
    for (const { answer } of this.#answers.values()) {
      const copy = 'inventory' in answer ? copyIn(answer.inventory, volume) : undefined;
      if (copy?.plugin && copy.kind === 'free') return copy.plugin;
    }
    return undefined;
  }

  /** A new leader's store may be a restored one. @returns the nodes that have not had their chance to contradict it. */
  unheard(nodes: readonly Node[]): string[] {
    if (this.#context.clock.elapsed() - this.#begunAt > firstAnswersMs) return [];
    return nodes.flatMap((node) => (canBeAsked(node) && !this.#seen.has(node.id) ? node.id : []));
  }

  refresh(nodeId: string): void {
    this.#queued.add(nodeId);
    // Not in the caller's transaction.
    queueMicrotask(() => this.#askQueued());
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
  }

  /** @returns what the store expects on a node. An answer from before a change of that would make a new copy look lost. */
  #basis(nodeId: string): string {
    return this.#context.store.view((tx) => {
      const copies = claimsIn(tx)
        .ofNode(nodeId)
        .map(({ volume, generation }) => `${volume} ${generation}`);
      const moves = movesIn(tx).filter((move) => isUnderWay(move) && [move.from, move.to].includes(nodeId));
      return [...new Set(copies), ...moves.map(({ id }) => id)].join();
    });
  }

  #askQueued(): void {
    for (const nodeId of this.#queued.difference(this.#asking)) {
      if (this.#asking.size >= questionsAtOnce || this.#stop.signal.aborted) return;
      this.#queued.delete(nodeId);
      this.#asking.add(nodeId);
      void this.#ask(nodeId).finally(() => {
        this.#asking.delete(nodeId);
        this.#askQueued();
      });
    }
  }

  /** An overloaded node would never finish if each question had the same limit. */
  #patienceWith(nodeId: string): number {
    const last = this.#answers.get(nodeId);
    return Math.min(longestListMs, Math.max(listTimeoutMs, last ? 2 * (last.answeredAt - last.askedAt) : 0));
  }

  async #ask(nodeId: string): Promise<void> {
    const { store, clock } = this.#context;
    const askedAt = clock.elapsed();
    const patienceMs = this.#patienceWith(nodeId);
    let answer: Answer;
    let basis = this.#basis(nodeId);
    try {
      // A volume that appears meanwhile is not in the answer.
      const asked = store.view(claimsIn);
      const open = store.view((tx) => asked.all.filter((claim) => !moveOf(tx, claim.volume, nodeId)));
      const donors = store
        .view((tx) => donorsOn(tx, nodeId))
        .map(({ id, serviceId, serviceAnnotations, slot }) => ({
          task: id,
          serviceId,
          serviceName: serviceAnnotations?.name ?? '',
          slot: String(slot),
        }));
      const paths = store.view((tx) => pathsFor(tx, nodeId));
      const inventory = await this.#nodes.list(nodeId, withTimeout(this.#stop.signal, patienceMs), [], {
        donors,
        paths,
      });
      this.#stop.signal.throwIfAborted();
      const isCurrent = basis === this.#basis(nodeId);
      // A claim may depend on any other, so the answer corrects none if one has changed meanwhile.
      const before = new Set(store.view(claimsIn) === asked ? open : []);
      const marks = store.update((tx) => correctClaims(tx, nodeId, inventory, before));
      if (isCurrent) basis = this.#basis(nodeId);
      this.#seen.add(nodeId);
      if (marks.length > 0) await this.#mark(nodeId, marks);
      void this.#discard(nodeId, inventory.arrivals);
      answer = { inventory };
    } catch (error) {
      answer = { error: errorText(error) };
    }
    if (this.#stop.signal.aborted) return;
    this.#answers.set(nodeId, { answer, askedAt, answeredAt: clock.elapsed(), basis });
    for (const id of this.#answers.keys())
      if (!store.view((tx) => tx.get('node', id))) for (const known of [this.#answers, this.#seen]) known.delete(id);
  }

  /** The next answer shows the result. After a failure, the claims stay unsettled, and the recorder asks again. */
  async #mark(nodeId: string, marks: readonly Mark[]): Promise<void> {
    await this.#context.store.settled();
    let hasFailed = false;
    for (const mark of marks)
      await this.#nodes.order(nodeId, mark, withTimeout(this.#stop.signal, listTimeoutMs)).catch((error: unknown) => {
        this.#stop.signal.throwIfAborted();
        hasFailed = true;
        const fields = { node: nodeId, volume: mark.volume, error: errorText(error) };
        this.#repeats.warn(`${nodeId} ${mark.volume}`, fields, 'cannot store the identity of a volume');
      });
    if (!hasFailed) this.refresh(nodeId);
  }

  /** Removes the files of moves that have ended. */
  async #discard(nodeId: string, arrivals: readonly string[]): Promise<void> {
    const { store } = this.#context;
    try {
      const wanted = store.view(movesIn).filter(isUnderWay);
      for (const move of arrivals.filter((each) => !wanted.some(({ id }) => id === each))) {
        await store.settled();
        await this.#nodes.order(nodeId, { op: 'discard', move }, this.#stop.signal);
      }
    } catch (error) {
      if (this.#stop.signal.aborted) return;
      this.#repeats.warn(nodeId, { node: nodeId, error: errorText(error) }, 'cannot remove the files of an ended move');
    }
  }
}

/** @returns the paths of the tasks that wait for a node, and those that slots use on this one. */
function pathsFor(tx: ReadTransaction, nodeId: string): string[] {
  const waiting = tx.unassignedTasks().flatMap((task) => slotSpecOf(tx, task) ?? []);
  const claimed = claimsIn(tx)
    .ofNode(nodeId)
    .map(({ volume }) => volume);
  return [...waiting.flatMap((slot) => volumesOf(tx, slot)), ...claimed].filter(isPath);
}
