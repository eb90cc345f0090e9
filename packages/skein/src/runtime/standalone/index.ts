/**
 * standalone: the containers of `docker run`, which belong to no task of the swarm.
 *
 * Each one consists of a container (`container/`) and a network (`net/sandbox/`). This folder requests places on the swarm's
 * attachable networks from a manager, and restarts containers according to their restart policies. It records every
 * change on disk first, so that a killed daemon leaves nothing unknown.
 */
export { openStandalone } from './containers.ts';
export { standaloneRecords } from './register.ts';
export type * from './types.ts';
