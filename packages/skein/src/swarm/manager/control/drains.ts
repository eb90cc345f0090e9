/** Users' requests about drains. The leader's `Drainer` carries them out. */
import type { NodeDrain } from '../../../base/engine-api/index.ts';
import { SkeinError } from '../../../base/index.ts';
import { NotLeader } from '../../store/index.ts';
import { beginDrain, DrainPhase, giveUpDrain, lastDrain, runningDrain } from '../goals/drain/index.ts';
import { find } from './lookup.ts';
import type { ControlOptions } from './options.ts';
import type { DrainRequests, VolumeRequests } from './types.ts';

const phaseNames: Readonly<Record<DrainPhase, NodeDrain['Phase']>> = {
  [DrainPhase.MOVE]: 'moving',
  [DrainPhase.HAND_OVER]: 'handing over',
  [DrainPhase.DONE]: 'done',
  [DrainPhase.FAILED]: 'failed',
};

export function drainControl(
  { store, copied, now = Date.now }: ControlOptions,
  volumes: Pick<VolumeRequests, 'planDrain'>,
): DrainRequests {
  /** Another manager could still have the end of an earlier drain. */
  const idOf = (reference: string) => {
    if (!copied) throw new NotLeader();
    return store.view((tx) => find(tx, 'node', reference).id);
  };
  const running = (reference: string) => store.view((tx) => runningDrain(tx, idOf(reference)));
  return {
    async start(reference, leaveBehind, signal) {
      if (running(reference)) return;
      const { Obstacles } = await volumes.planDrain(reference, signal, leaveBehind);
      if (Obstacles.length > 0)
        throw new SkeinError('Conflict', [`cannot drain ${reference}:`, ...Obstacles].join('\n'));
      if (!running(reference)) store.update((tx) => beginDrain(tx, idOf(reference), leaveBehind, now()));
    },
    inspect(reference) {
      const drain = store.view((tx) => lastDrain(tx, idOf(reference)));
      if (!drain) throw new SkeinError('NotFound', `node ${reference} has not been drained with "skein node drain"`);
      return { Phase: phaseNames[drain.phase], Message: drain.message, Moves: drain.moves };
    },
    cancel(reference) {
      const drain = running(reference);
      if (!drain)
        throw new SkeinError(
          'Conflict',
          `no drain of ${reference} is under way: to use a drained node again, run "skein node update --availability active ${reference}"`,
        );
      store.update((tx) => giveUpDrain(tx, drain, 'it was cancelled'));
    },
  };
}
