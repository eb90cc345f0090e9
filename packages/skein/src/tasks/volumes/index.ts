/** volumes: a node's side of listing, moving, exporting and importing volumes. rsync, tar and `patch/` do the copying. */
export { VolumeNeeds } from './needs.ts';
export { Rescues } from './rescues.ts';
export { serveVolumes } from './server.ts';
export { StandIns } from './stand-ins.ts';
