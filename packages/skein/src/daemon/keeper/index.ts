/**
 * keeper: one process per host that keeps the containers working while the daemon is away (docs/adr/0020-keeper.md).
 *
 * It holds the API's socket, so that the socket keeps its identity. While the daemon runs, it is only a shell that waits for
 * the daemon's end. Then it becomes `skein keeper` (run.ts), and logs the containers' output. Its
 * child (gossip.ts) follows the other hosts' containers. Each daemon replaces the keeper that it finds.
 * If the daemon falls silent, the shell starts watch.ts, which ends a daemon that hangs.
 * A daemon whose swarm node does not run takes the child's job over (stand-in.ts).
 * The keeper owns `<exec-root>/keeper`.
 */
export { keeperFiles, readRecord as readKeeperRecord } from './files.ts';
export { readHang } from './hang.ts';
export { Keeper } from './keeper.ts';
export { renewSocketMounts } from './mounts.ts';
export { placeStore } from './place.ts';
export { GossipStandIn } from './stand-in.ts';
