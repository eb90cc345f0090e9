/**
 * from-docker/objects: moves what an engine has besides its swarm from dockerd to Skein, and back: images, volumes, local
 * networks and standalone containers. It starts and stops no daemon, and keeps its part of the journal in `Move.directory`.
 *
 * Each step can be repeated after a crash at any line. The way back can begin after any step, complete or not.
 *
 * | step                | dockerd                  | skeind                       |
 * |---------------------|--------------------------|------------------------------|
 * | `copyImages`        | runs                     | runs, in no swarm            |
 * | `stopContainers`    | runs                     | runs, in no swarm            |
 * | `moveVolumes`       | stopped                  | stopped, or in no swarm      |
 * | `createObjects`     | stopped                  | runs, in no swarm            |
 * | `startContainers`   | stopped                  | runs, and its node is up     |
 * | `finishObjects`     | stopped                  | any                          |
 * | the way back:       |                          |                              |
 * | `leaveSkein`        | stopped                  | runs, if `needsSkeinToLeave` |
 * | `returnVolumes`     | stopped                  | runs no container            |
 * | `restoreObjects`    | runs, best in no swarm   | stopped                      |
 * | `restoreDigests`    | stopped                  | stopped                      |
 * | `restartContainers` | runs, and its node is up | stopped                      |
 */
export { checkInventory, spaceNeeded } from './check.ts';
export { requireAcceptable } from './check-container.ts';
export { checkNames } from './check-names.ts';
export { checkReturn, type ReturnFinding } from './check-return.ts';
export { type Down, gapsInDockerd, gapsInSkein, reopenInDockerd, reopenInSkein, whyDown } from './comparison.ts';
export { findContainer } from './departure.ts';
export { restoreDigests } from './digests.ts';
export { deviceOf, existingPart } from './directories.ts';
export { Engine, idShape } from './engine.ts';
export {
  bridgeSettings,
  type Inventory,
  infoShape,
  inventoryShape,
  listContainers,
  networkShape,
  readInventory,
  taskLabel,
} from './inventory.ts';
export type { Move } from './move.ts';
export { bridgeNames } from './networks.ts';
export { pluginsIn } from './plugins.ts';
export { restartContainers } from './returning-containers.ts';
export {
  closeRecord,
  leaveSkein,
  needsSkeinToLeave,
  restoreObjects,
  returnVolumes,
} from './to-dockerd.ts';
export {
  copyImages,
  createObjects,
  finishObjects,
  moveVolumes,
  requireRecord,
  settleRecord,
  startContainers,
  stopContainers,
} from './to-skein.ts';
