import { RpcError } from '../../base/index.ts';
import { leaderTimeoutMs } from './timing.ts';

/** Docker's message (swarmkit raft.go: lostQuorumMessage). */
export const noLeader = (): RpcError =>
  new RpcError(
    'Unknown',
    "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.",
  );

/** The first words are Docker's. */
export const slowLeader = (): RpcError =>
  new RpcError(
    'DeadlineExceeded',
    `context deadline exceeded: the managers did not answer within ${leaderTimeoutMs / 1000} s; check the load of their hosts and disks`,
  );

export const quotaReached = (): RpcError =>
  new RpcError(
    'ResourceExhausted',
    'etcd has reached its quota, and refuses changes: "skein doctor" shows how to raise it',
  );

/** @param who is about to become a manager. */
export const tooOldToManage = (who: string): RpcError =>
  new RpcError(
    'FailedPrecondition',
    `${who} runs Skein 0.5.0, which cannot open this swarm's store: install the current Skein there, or keep it a worker`,
  );
