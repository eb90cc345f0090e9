/**
 * goals: says which tasks should run. Each service is reconciled in one transaction: restart, scale, and continue an update.
 * Drains, moves and rebalancings only choose tasks, and leave the rest to `replacement`.
 */

export { Orchestrator } from './orchestrator.ts';
export { OrphanKeeper, orphanTasks } from './orphans.ts';
export { TaskReaper } from './reaper.ts';
export { replacementLog } from './replacement-log.ts';
export { mayRestart } from './restart.ts';
