/**
 * agent: the worker's side of the swarm. It owns the session with a manager, the state machines of the assigned tasks,
 * and the record of both on disk. The executor behind `types.ts` owns containers and networks.
 */
export { Agent } from './agent.ts';
export { removeHandover, writeHandover } from './handover.ts';
export { KnownManagers, knownManagersPath } from './managers.ts';
export * from './types.ts';
export { VxlanMark } from './vxlan-mark.ts';
