/** Cleans up the target of an ended move, and releases the source of a failed one. */
import { delay, errorText, withTimeout } from '../../../../base/index.ts';
import type { VolumeMove } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory, NodeVolumes } from '../../../rpc/index.ts';
import { withoutSeal } from '../../../spec/index.ts';
import { copiedBy, Phase } from '../../data/claims.ts';
import { copyIn } from '../../data/copies.ts';
import { canBeAsked, listTimeoutMs, type Survey } from '../../data/survey.ts';
import type { LoopContext } from '../../model/loop.ts';

const pauses = { firstMs: 50, longestMs: 3_000 } as const;

export interface Tidying extends LoopContext {
  readonly nodes: Pick<NodeVolumes, 'order'>;
  readonly survey: Pick<Survey, 'read'>;
  /** Aborts when the leader ends. */
  readonly signal: AbortSignal;
}

/** Asks the target until it answers. The survey then removes what is left of the copy. Never rejects. */
export async function tidyUp(tidying: Tidying, move: VolumeMove): Promise<void> {
  const { store, clock, logger, survey, signal } = tidying;
  const since = clock.elapsed();
  const answerOf = (nodeId: string): Inventory | 'removed' | undefined => {
    const node = store.view((tx) => tx.get('node', nodeId));
    if (!node) return 'removed';
    const answer = canBeAsked(node) ? survey.read(nodeId, since) : undefined;
    return answer && 'inventory' in answer ? answer.inventory : undefined;
  };
  for (let pauseMs: number = pauses.firstMs; !signal.aborted; pauseMs = Math.min(2 * pauseMs, pauses.longestMs)) {
    const target = answerOf(move.to);
    if (target === 'removed' || (target && move.phase === Phase.DONE)) return;
    const source = target && answerOf(move.from);
    if (source === 'removed') return;
    try {
      if (source && target) return await unseal(tidying, move, source, target);
    } catch (error) {
      if (!signal.aborted)
        logger.warn({ move: move.id, error: errorText(error) }, 'cannot release the source of a failed move');
    }
    await delay(clock, pauseMs, signal).catch(() => undefined);
  }
}

/** A restored store may give up a move that had succeeded. So the target has to show that it never got the volume. */
async function unseal(
  { store, nodes, signal }: Tidying,
  move: VolumeMove,
  source: Inventory,
  target: Inventory,
): Promise<void> {
  await store.settled();
  for (const volume of copiedBy(move)) {
    const before = copyIn(source, volume)?.identity;
    const after = withoutSeal(before, move.id);
    const seen = [copyIn(target, volume)?.identity, ...(target.removals ?? [])];
    const hasArrived = seen.some(
      (each) => each !== undefined && each.data === before?.data && each.generation >= move.generation,
    );
    if (after && after !== before && !hasArrived)
      await nodes.order(move.from, { op: 'mark', volume, before, after }, withTimeout(signal, listTimeoutMs));
  }
}
