/** The row that says what the swarm has yet to learn after a restore. */
import { create } from '@bufbuild/protobuf';
import { type Restore, RestoreSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';

const none = create(RestoreSchema);

export const restoreIn = (tx: ReadTransaction): Restore => tx.rows('restore')[0] ?? none;

export const changeRestore = (tx: WriteTransaction, change: Partial<Restore>): void =>
  tx.setRows('restore', [{ ...restoreIn(tx), ...change }]);
