/**
 * port: the manager's port for nodes and other managers. It handles TLS, limits and authorization, answers gRPC calls with
 * the services that the manager gives it, and passes calls on to the leader. It makes no decisions about services or
 * tasks.
 */
export { isManager } from './authorization.ts';
export type { ManagerStreams } from './connections.ts';
export { Forwarder } from './forwarder.ts';
export { ManagerPort } from './manager-port.ts';
