/**
 * control: checks users' requests and writes them to the store (swarmkit's Control service). Errors read as dockerd
 * prints them: with `rpc error:` if they come from swarmkit's manager, without if they come from the daemon.
 */
export { createControl } from './control.ts';
export type { ControlOptions } from './options.ts';
