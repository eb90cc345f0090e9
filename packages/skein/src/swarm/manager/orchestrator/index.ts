/**
 * orchestrator: keeps as many tasks of each service as its spec asks for. It decides which tasks exist and their
 * desired state, but not where they run. Each service is reconciled in one transaction: stop tasks that cannot go on,
 * scale, continue an update, and release tasks that were held back.
 */

export { displaceTasks, isBehind, isUpdating, pausesService } from './displace.ts';
export { Orchestrator } from './orchestrator.ts';
export { OrphanKeeper, orphanTasks } from './orphans.ts';
export { TaskReaper } from './reaper.ts';
export { ReplacementLog } from './replacement-log.ts';
export { mayRestart, stopTimeoutMs } from './restart.ts';
export { isPresent, slotKey, slotsOf } from './slots.ts';
export { setUpdateStatus } from './update-status.ts';
