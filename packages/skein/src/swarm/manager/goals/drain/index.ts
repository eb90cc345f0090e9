/** drain: empties a node for `skein node drain`, whether or not that command still runs. */

export { Drainer } from './drainer.ts';
export { followShutdown } from './shutdown.ts';
export { beginDrain, giveUpDrain, lastDrain, Phase as DrainPhase, runningDrain, storeDrain } from './state.ts';
export { callOffVacating, planVacating, vacate } from './vacate.ts';
