/**
 * from-docker: `skein migrate` replaces this host's dockerd with Skein, and gives the host back. It checks, keeps a journal, and
 * starts and stops both daemons. `swarm/` converts the node's membership, and `objects/` moves everything else.
 */
export { runMigrate } from './command.ts';
