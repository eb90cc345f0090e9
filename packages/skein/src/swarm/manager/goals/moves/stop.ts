import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { WriteTransaction } from '../../../store/index.ts';
import { defineCause, Order } from '../../model/replacement.ts';
import { replaceNow } from '../../replacement/begin.ts';

/** The task's data changes its node, or another copy becomes the valid one. */
const move = defineCause({ name: 'move', rank: 60, leaves: true, order: Order.BY_DATA });

export const replaceTasks = (tx: WriteTransaction, tasks: readonly Task[], now: number): void =>
  replaceNow(tx, tasks, move, now);
