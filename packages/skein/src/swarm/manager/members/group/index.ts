/**
 * group: the managers among themselves. It connects them, lets them join and leave, changes the roles of nodes, and records who
 * leads and who is reachable. The replication of the store is behind `replication`.
 */
export { requestInvitation, requestRemoval } from './client.ts';
export { KeyExchange } from './key-exchange.ts';
export { LeaderWatch } from './leader-watch.ts';
export { ManagerStatuses } from './manager-statuses.ts';
export { type ManagersServiceOptions, managersService } from './managers-service.ts';
export { Peers, type PeersOptions } from './peers.ts';
export {
  isNotPromoted,
  joinMetadata,
  managerPlugins,
  notPromoted,
} from './requirements.ts';
export { RoleManager } from './role-manager.ts';
