/**
 * replication: keeps the stores of several managers equal, with an etcd on each of them. It decides who leads and who is a
 * member. It knows neither the managers' addresses nor what the objects mean.
 */

export { auditReplication } from './audit.ts';
export { noLeader, tooOldToManage } from './errors.ts';
export { etcdRelease, findEtcd, releaseBefore36 } from './etcd-program.ts';
export { killStrayEtcd, openReplication, storePath } from './replication.ts';
export { acceptMove, digestOfLatest, noticeRestore } from './restored.ts';
export { hasVote, readSavedState } from './saved-state.ts';
export { leaderTimeoutMs } from './timing.ts';
export type {
  CurrentOptions,
  EtcdCondition,
  Invitation,
  PeerNetwork,
  Replication,
  ReplicationMember,
  ReplicationOptions,
} from './types.ts';
