/** user-paths: keeps a mount that hangs from stopping the daemon. Every file call on a path that a user chose goes through here. */
export { longQuietMs, PathCall } from './call.ts';
export { runForMount } from './children.ts';
export { userFiles } from './files.ts';
export {
  type Attempt,
  brokenMount,
  DeadMount,
  ifDeadMount,
  mountPatienceMs,
  reach,
  stopWaitingForMounts,
  within,
} from './probe.ts';
export { fileSystemOf, type Storage, storageInside, storageOf, trustFileSystemsOf } from './storage.ts';
