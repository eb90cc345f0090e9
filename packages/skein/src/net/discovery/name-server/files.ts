/**
 * The directory of one build's name server. Other builds rely on two things, which must not change: `pid` has its process ID, and
 * it ends when the directory is removed.
 */
import { join } from 'node:path';

export const serverFiles = (directory: string) => ({
  /** Has a flock while the name server or its supervisor runs. */
  lock: join(directory, 'lock'),
  pid: join(directory, 'pid'),
  control: join(directory, 'control'),
  snapshot: join(directory, 'snapshot'),
});

/** The name server inherits `lock` as this descriptor. */
export const lockDescriptor = 3;
