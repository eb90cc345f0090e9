/** On a busy host, the daemon and its etcd come first: if they are late, the other nodes replace this host's tasks or leader. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { getPriority, setPriority } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { errorText, type Logger } from '../base/index.ts';
import { defaultCgroupParent } from '../runtime/container/index.ts';

/** About nine times the share of an ordinary process in the same cgroup. */
const niceness = -10;
/** The file with a cgroup's share in each version, and its default (kernel Documentation/admin-guide/cgroup-v2.rst). */
const weights = {
  legacy: { file: 'cpu.shares', initial: 1024 },
  unified: { file: 'cpu.weight', initial: 100 },
} as const;

/**
 * Gives the daemon a larger CPU share than containers and other processes. A failure is logged.
 * @param cgroupParent from the configuration. Such a cgroup belongs to the administrator, and keeps its share.
 */
export async function preferDaemon(cgroupParent: string | undefined, logger: Logger): Promise<void> {
  const warn = (error: unknown) =>
    logger.warn({ error: errorText(error) }, 'could not give the daemon a larger CPU share');
  await raisePriority().catch(warn);
  if (cgroupParent === undefined) await halveShare(defaultCgroupParent).catch(warn);
}

/** Raises the priority of the main thread, unless the administrator has chosen one. Containers must not inherit it. */
export async function raisePriority(): Promise<void> {
  if (getPriority() !== 0) return;
  await promisify(execFile)('chrt', ['--reset-on-fork', '--other', '--pid', '0', String(process.pid)]);
  setPriority(niceness);
}

/**
 * Gives a cgroup below the root half the share of its siblings, one of which contains the daemon. This works under any service
 * manager, because the daemon stays in its cgroup. A share that somebody has set stays.
 */
export async function halveShare(cgroup: string, root = '/sys/fs/cgroup'): Promise<void> {
  const isUnified = existsSync(join(root, 'cgroup.controllers'));
  const hierarchy = isUnified ? root : join(root, 'cpu');
  const { file, initial } = isUnified ? weights.unified : weights.legacy;
  if (isUnified) await writeFile(join(root, 'cgroup.subtree_control'), '+cpu');
  else if (!existsSync(join(hierarchy, file))) throw new Error(`${hierarchy} is not mounted`);
  await mkdir(join(hierarchy, cgroup), { recursive: true });
  const path = join(hierarchy, cgroup, file);
  if (Number(await readFile(path, 'utf8')) === initial) await writeFile(path, String(initial / 2));
}
