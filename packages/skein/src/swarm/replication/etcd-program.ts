/** The etcd that is installed on this host. */
import { spawnSync } from 'node:child_process';
import { statSync } from 'node:fs';
import { findProgram } from '../../base/host/find-program.ts';
import { isDiskFull } from '../../base/index.ts';

const versionTimeoutMs = 5_000;

/**
 * Nothing else: with a proxy in the environment, the members never find each other. An idle Go program costs less with a single
 * processor. etcd 3.4 starts on other processors than x64 only if it is told so.
 */
export const environment = {
  GOMAXPROCS: '1',
  ...(process.arch === 'x64' ? {} : { ETCD_UNSUPPORTED_ARCH: process.arch }),
};

/** @returns the path of etcd, or undefined if it is not installed. */
export const findEtcd = (): string | undefined => findProgram('etcd');

let known: { readonly file: string; readonly version: string } | undefined;

/** @returns major and minor version, such as `3.4`. */
export const etcdVersion = (): string | undefined => etcdRelease()?.replace(/\.\d+$/, '');

/** @returns the whole version, such as `3.4.23`; undefined if etcd is not installed or does not tell it. */
export function etcdRelease(): string | undefined {
  const path = findEtcd();
  const stats = path && statSync(path, { throwIfNoEntry: false });
  if (!stats) return undefined;
  // The package may be upgraded while the daemon runs.
  const file = `${path} ${stats.ino} ${stats.mtimeMs}`;
  if (known?.file !== file) {
    const { stdout } = spawnSync(path, ['--version'], {
      env: environment,
      encoding: 'utf8',
      timeout: versionTimeoutMs,
    });
    const version = /^etcd Version: (\d+\.\d+\.\d+)/m.exec(stdout ?? '')?.[1];
    known = version === undefined ? undefined : { file, version };
  }
  return known?.version;
}

/** @returns whether etcd ended because the other members are newer. @param reason from its log. */
export const isTooOld = (reason: string): boolean =>
  /incompatible with current running cluster|invalid downgrade|cannot be downgraded/.test(reason);

/**
 * Earlier releases of 3.5 store promoted members as learners, and keep removed ones. Only 3.6 reads those records, and then
 * fails. These releases correct them (etcd's guide to the upgrade from 3.5 to 3.6).
 */
export const releaseBefore36 = '3.5.26';

/** @returns whether etcd 3.6 ended because of these records. @param reason from its log. */
export const hasWrongMembers = (reason: string): boolean => /too many learner member/.test(reason);

/** The errors of a host that lacks something. */
const hostError =
  /read-only file system|quota exceeded|too many open files|(?:out of|allocate) memory|temporarily unavailable|new OS thread/i;

/** @returns whether etcd's data can be why it ended: the program works, has ended by itself, and does not blame the host. */
export const mayBeDamaged = (reason: string): boolean =>
  reason.startsWith('exit code') && !isDiskFull(reason) && !hostError.test(reason) && etcdVersion() !== undefined;
