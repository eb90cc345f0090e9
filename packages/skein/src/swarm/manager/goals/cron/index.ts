/**
 * schedule: decides when a job runs. A run is one iteration of the job, and the orchestrator creates its tasks. The due
 * time is stored in the transaction that begins the run, so no later leader serves it again.
 */
export { JobClock } from './job-clock.ts';
export { dropOutdatedTasks, mayCreateTasks, mayRetry, recordRun } from './run.ts';
export { planJob } from './status.ts';
