import type { MoveRound } from '../../../base/engine-api/index.ts';
import type { Logger } from '../../../base/index.ts';
import type { VolumeMove } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReplicationMember } from '../../replication/index.ts';
import type { NodeVolumes } from '../../rpc/index.ts';
import type { Store } from '../../store/index.ts';
import type { LocalRoute, Quarantine } from '../addresses/index.ts';
import type { DataPathChanger } from '../members/data-path/index.ts';
import type { ImageOrders } from '../replacement/image-orders.ts';
import type { Recorder } from '../timeline/index.ts';

/** Everything that the control needs from the manager. */
export interface ControlOptions {
  readonly store: Pick<Store, 'view' | 'watch' | 'watchSettled' | 'update'>;
  readonly logger: Logger;
  /** Recently allocated and freed values, shared with the allocator. */
  readonly quarantine?: Quarantine | undefined;
  /** Routes of the manager's host. Networks must not overlap them. */
  readonly localRoutes?: (() => readonly LocalRoute[]) | undefined;
  /** All managers. Without it, the only one cannot be demoted. */
  readonly members?: (() => readonly ReplicationMember[]) | undefined;
  readonly nodeVolumes?: NodeVolumes | undefined;
  /** Only on the leader. @returns the bytes that a move of volumes has copied. */
  readonly copied?: ((move: string) => number) | undefined;
  /** Only on the leader. @returns the round of a move that runs now. */
  readonly round?: ((move: VolumeMove) => MoveRound | undefined) | undefined;
  /** Only on the leader. */
  readonly dataPath?: Pick<DataPathChanger, 'awaited'> | undefined;
  /** Only on the leader. */
  readonly orders?: Pick<ImageOrders, 'of'> | undefined;
  /** Only on the leader. */
  readonly recorder?: Recorder | undefined;
  /** Milliseconds since the epoch. */
  readonly now?: () => number;
}
