/**
 * api: serves the Docker Engine API over HTTP. It owns the socket and Docker's messages, and its JSON has the types of
 * `base/engine-api`. It reads and changes objects through the contracts of `runtime/`, `net/` and `swarm/`.
 *
 * A request passes server.ts (sockets, errors), router.ts (version, path), answer.ts (roles, other nodes), routes/ (one file per group of endpoints),
 * then convert/ (Docker's JSON ↔ swarmkit's messages) or views/ (answers that combine several components).
 */
export { startEngine } from './server.ts';
export { claimSocket, shareSocket } from './socket.ts';
export type {
  Diagnosis,
  EngineOptions,
  EngineSettings,
  HostFacts,
  LabControls,
  TcpListener,
} from './types.ts';
export { predefinedId } from './views/network.ts';
