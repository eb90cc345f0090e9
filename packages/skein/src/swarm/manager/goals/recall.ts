import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import {
  changeClaims,
  claimsIn,
  movesIn,
  newerThan,
  Phase,
  State,
  unknownUser,
  unseenUser,
  writeMove,
} from '../data/claims.ts';
import { hasData } from '../data/data.ts';
import { awaitsForgottenNodes, beginRollCall, endWaitForForgottenNodes } from '../data/roll-call.ts';
import type { LoopTask } from '../model/loop.ts';
import { isOnNode, stateOf } from '../model/tasks.ts';
import { replaceTasks } from './moves/stop.ts';

/** A node without a manager calls again after eight seconds at most. */
const forgottenNodesMs = 12_000;

const startingTasks = (tx: ReadTransaction): Task[] =>
  tx.list('task').filter((task) => isOnNode(task) && stateOf(task) < TaskState.RUNNING);

/** Takes back the starts and the moves that a backup had begun, and begins the roll call. Call it before the leader starts. */
export function recallAfterRestore(tx: WriteTransaction, now: number): void {
  beginRollCall(tx);
  // The user may have created a removed service again since the backup, so no prune may take its volumes.
  changeClaims(tx, (claim) =>
    claim.userId === unseenUser || tx.findByName('service', claim.service) ? claim : { ...claim, userId: unknownUser },
  );
  const withData = startingTasks(tx).filter((task) => hasData(tx, task));
  replaceTasks(tx, withData, now);
  for (const move of movesIn(tx).filter(({ phase }) => phase < Phase.INSTALL))
    writeMove(tx, { ...move, phase: Phase.FAILED, error: 'the swarm was restored: start the move again' });
}

/** The loop that ends the wait for the calls of forgotten nodes. Each leader waits anew. */
export const forgottenNodesWait = (begunAt: number): LoopTask => ({
  name: 'wait for forgotten nodes',
  notice: () => false,
  run({ store, clock }) {
    if (!store.view(awaitsForgottenNodes)) return undefined;
    const leftMs = begunAt + forgottenNodesMs - clock.elapsed();
    if (leftMs > 0) return clock.date() + leftMs;
    store.update(endWaitForForgottenNodes);
    return undefined;
  },
});

/**
 * The loop that takes back a task that has a node but does not run yet, when a newer copy of its data turns up. The node
 * may not know of that copy. The scheduler lets the new task wait for the user's choice.
 */
export const taskRecall: LoopTask = {
  name: 'task recall',
  notice: (events) => events.some(({ table }) => table === 'claim'),
  run({ store, clock }): undefined {
    const claims = store.view(claimsIn);
    if (!claims.all.some(({ state }) => state === State.NEWER)) return;
    const isOutdated = (task: Task): boolean => task.expectedVolumes.some((expected) => newerThan(claims, expected));
    store.update((tx) => replaceTasks(tx, startingTasks(tx).filter(isOutdated), clock.date()));
  },
};
