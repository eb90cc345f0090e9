/**
 * reach: connections to tasks on any node (`skein service forward`), and captures of their packets (`skein capture`).
 *
 * `task-reach.ts` is the manager's side, and `server.ts` that of the task's node. Both work in the task's network namespace, so
 * its image needs no program. Everything lives as long as its client's connection, and nothing is stored.
 */
export type { CaptureOutput } from './capture.ts';
export { removeForwardSockets } from './forward-socket.ts';
export { maximumSnapshot } from './protocol.ts';
export { serveReach } from './server.ts';
export { TaskReach } from './task-reach.ts';
