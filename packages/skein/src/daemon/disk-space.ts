import { type DiskSpace, diskSpace } from '../base/host/disk-space.ts';
import { ifCode } from '../base/index.ts';
import type { DaemonProcess } from './process.ts';

/** @returns the room on the file system that holds the build cache, or the images. */
export const spaceOf = async ({ layout, paths }: DaemonProcess, what: 'build' | 'containerd'): Promise<DiskSpace> =>
  (await diskSpace(layout[what]).catch(ifCode('ENOENT'))) ?? diskSpace(paths.dataRoot);
