/** Compares the confinement of a running container, as the kernel shows it, with what its next start would give it. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { maskedPaths as defaultMasks, protectedPaths } from '../oci/protected-paths.ts';
import { appArmorProfileOf, seccompProfileOf } from '../oci/security.ts';
import type { HostConfig } from '../types.ts';
import { hostAppArmor, unconfined } from './apparmor.ts';

export type Protection = 'masked paths' | 'read-only paths' | 'seccomp' | 'newer masks' | 'AppArmor';

/** @param pid of the container's first process. @returns nothing if the process has ended. */
export async function missingProtections(host: HostConfig, pid: number): Promise<Protection[]> {
  const read = (file: string): Promise<string> => readFile(`/proc/${pid}/${file}`, 'utf8');
  try {
    const missing = missingPaths(host, await read('mounts'));
    if (seccompProfileOf(host) !== 'unconfined' && /^Seccomp:\s0$/m.test(await read('status'))) missing.push('seccomp');
    const needsProfile = appArmorProfileOf(host) !== unconfined && (await hostAppArmor.support()) === 'usable';
    // A process that has lost its profile, or never had one, shows no mode.
    if (needsProfile && !/ \((?!unconfined)\w+\)$/m.test(await read('attr/current'))) missing.push('AppArmor');
    return missing;
  } catch (error) {
    // The mounts of a zombie give EINVAL.
    if (['ENOENT', 'ESRCH', 'EINVAL'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}

function missingPaths(host: HostConfig, mounts: string): Protection[] {
  // A process that has changed its root does not show the container's mounts.
  if (!mounts.includes(' /proc proc rw')) return [];
  const { maskedPaths, readonlyPaths } = protectedPaths(host);
  const isOpen = (path: string): boolean => !mounts.includes(` ${path} `);
  // runc skips paths that this kernel does not have.
  const masks = defaultMasks.filter(
    (path) => maskedPaths.includes(path) && path.startsWith('/proc/') && existsSync(path),
  );
  const missing: Protection[] = [];
  if (masks.some(isOpen)) missing.push(masks.every(isOpen) ? 'masked paths' : 'newer masks');
  if (readonlyPaths.includes('/proc/sys') && isOpen('/proc/sys')) missing.push('read-only paths');
  return missing;
}
