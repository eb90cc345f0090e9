/** Asks the nodes which volumes they have, and corrects the claims with their answers. */
import { errorText, hasFeature, RepeatedMessages, withTimeout } from '../../../base/index.ts';
import type { Node, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory, NodeVolumes } from '../../rpc/index.ts';
import type { WriteTransaction } from '../../store/index.ts';
import type { LoopContext } from '../loop.ts';
import { isOnNode, isWanted } from '../tasks.ts';
import { donorsOn } from './adoption.ts';
import { claimsIn, isCurrent, isPath, isUnderWay, kinds, moveOf, movesIn, newClaim, writeClaims } from './claims.ts';
import { policyOf, serviceName } from './data.ts';

export const listTimeoutMs = 5_000;
/** Each question costs a TLS handshake. */
export const questionsAtOnce = 16;
const retryMs = 1_000;

export type Answer = { readonly inventory: Inventory } | { readonly error: string };

/** dockerd and earlier releases do not tell. */
export const canBeAsked = (node: Node): boolean =>
  hasFeature(node, 'volumes') && node.status?.state !== NodeStatus_State.DOWN;

export class Survey implements Disposable {
  readonly #context: LoopContext;
  readonly #nodes: Pick<NodeVolumes, 'list' | 'order'>;
  readonly #repeats: RepeatedMessages;
  /** The last answer of each node, with times of `clock.elapsed`. BOUNDED by the nodes. */
  readonly #answers = new Map<string, { answer: Answer; askedAt: number; answeredAt: number }>();
  readonly #queued = new Set<string>();
  readonly #asking = new Set<string>();
  readonly #stop = new AbortController();

  constructor(context: LoopContext, nodes: Pick<NodeVolumes, 'list' | 'order'>) {
    this.#context = context;
    this.#nodes = nodes;
    this.#repeats = new RepeatedMessages(context.logger);
  }

  /** @param since of `clock.elapsed`. @returns undefined until the node has answered a question that was asked after that. */
  read(nodeId: string, since: number): Answer | undefined {
    const last = this.#answers.get(nodeId);
    const isFresh = last !== undefined && last.askedAt >= since;
    const mayRetry = isFresh && 'error' in last.answer && this.#context.clock.elapsed() - last.answeredAt >= retryMs;
    if ((!isFresh || mayRetry) && !this.#asking.has(nodeId)) this.refresh(nodeId);
    return isFresh ? last.answer : undefined;
  }

  refresh(nodeId: string): void {
    this.#queued.add(nodeId);
    // Not in the caller's transaction.
    queueMicrotask(() => this.#askQueued());
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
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

  async #ask(nodeId: string): Promise<void> {
    const { store, clock } = this.#context;
    const askedAt = clock.elapsed();
    let answer: Answer;
    try {
      // A volume that appears meanwhile is not in the answer.
      const before = store.view((tx) => new Set(claimsIn(tx).all.filter((claim) => !moveOf(tx, claim.volume, nodeId))));
      const donors = store
        .view((tx) => donorsOn(tx, nodeId))
        .map(({ id, serviceId, serviceAnnotations, slot }) => ({
          task: id,
          serviceId,
          serviceName: serviceAnnotations?.name ?? '',
          slot: String(slot),
        }));
      const inventory = await this.#nodes.list(nodeId, withTimeout(this.#stop.signal, listTimeoutMs), [], donors);
      this.#stop.signal.throwIfAborted();
      store.update((tx) => correctClaims(tx, nodeId, inventory, before));
      void this.#discard(nodeId, inventory.arrivals);
      answer = { inventory };
    } catch (error) {
      answer = { error: errorText(error) };
    }
    if (this.#stop.signal.aborted) return;
    this.#answers.set(nodeId, { answer, askedAt, answeredAt: clock.elapsed() });
    for (const id of this.#answers.keys()) if (!store.view((tx) => tx.get('node', id))) this.#answers.delete(id);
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

function correctClaims(
  tx: WriteTransaction,
  nodeId: string,
  { volumes }: Inventory,
  before: ReadonlySet<VolumeClaim>,
): void {
  const claims = claimsIn(tx);
  const byName = new Map(volumes.map((volume) => [volume.name, volume]));
  const tasks = tx.tasksByNode(nodeId);
  const isInUse = ({ service, slot }: VolumeClaim): boolean =>
    tasks.some((task) => isOnNode(task) && task.slot === slot && task.serviceAnnotations?.name === service);
  const kept = claims.all.flatMap((claim) => {
    if (claim.nodeId !== nodeId || isPath(claim.volume)) return claim;
    const found = byName.get(claim.volume);
    if (found) return kinds[found.kind] === claim.kind ? claim : { ...claim, kind: kinds[found.kind] };
    const isGone = before.has(claim) && !moveOf(tx, claim.volume, nodeId) && !(isCurrent(claim) && isInUse(claim));
    return isGone ? [] : claim;
  });
  // Only the node knows the volumes of an image.
  const owners = [...tasks.filter(isWanted), ...donorsOn(tx, nodeId)];
  const anonymous = volumes.flatMap(({ name: volume, slot: label }) => {
    const task = label && owners.find((each) => `${each.serviceId}.${each.slot}` === label);
    const service = task && tx.get('service', task.serviceId);
    if (!task || !service || policyOf(service) !== 'share' || claims.ofVolume(volume).some(isCurrent)) return [];
    return newClaim(tx, { volume, nodeId, service: serviceName(service), slot: task.slot, serviceId: service.id });
  });
  writeClaims(tx, [...kept, ...anonymous]);
}
