/** Finds mounts of containers that are full, have become read-only, or do not answer. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { type DiskSpace, lackOf } from '../../base/host/disk-space.ts';
import { processFile } from '../../base/host/processes.ts';
import { brokenMount, type ContainerInspect, parseMountTable } from '../../runtime/container/index.ts';
import type { MountFacts, MountFault } from '../model/task-facts.ts';

/** These answer from the kernel's memory. Any other file system may have a server that hangs. */
const localTypes = /^(tmpfs|ramfs|devtmpfs|ext[234]|xfs|btrfs|zfs|f2fs|vfat|overlay|proc|sysfs|cgroup2?)$/;
const local = 'local';
const mostPerContainer = 32;
/** How long a look waits, when a server counts as hanging, and when the question is given up. */
const waits = { lookMs: 2_000, hangsMs: 10_000, longestMs: 600_000 } as const;

export interface Mount {
  readonly target: string;
  /** `major:minor`. */
  readonly number: string;
  readonly device: string;
  readonly type: string;
  /** The file system is, although the mount is not. */
  readonly isReadOnly: boolean;
}

/** @returns the writable mounts that a user has asked for, and /dev/shm (proc_pid_mountinfo(5)). */
export function writableMounts(mountinfo: string, targets: readonly string[]): Mount[] {
  const all = parseMountTable(mountinfo).map(
    ({ id, parentId, device, point, options, type, source, fileSystemOptions }) => {
      const isReadOnly = /(^|,)(emergency_)?ro(,|$)/.test(fileSystemOptions);
      return { id, parent: parentId, number: device, target: point, options, type, device: source, isReadOnly };
    },
  );
  const visible = new Map(all.map((mount) => [mount.target, mount]));
  // The host's own checks cover the disk of the data root, which has this file.
  const dataRoot = visible.get('/etc/hostname')?.number;
  const root = visible.get('/')?.id;
  return (
    [...visible.values()]
      .filter(({ options, number }) => options.startsWith('rw') && number !== dataRoot)
      // A target may lead through a symbolic link.
      .filter(
        ({ target, parent }) => targets.includes(target) || (parent === root && !/^\/(proc|sys|dev)$/.test(target)),
      )
      .slice(0, mostPerContainer)
  );
}

interface Answer {
  /** By path. */
  readonly spaces: ReadonlyMap<string, DiskSpace>;
  readonly errors: string;
}

/** Asks through `stat`, because a call that hangs would take one of the daemon's few threads for good. */
export class MountProbe implements Disposable {
  /** BOUNDED: one for all local file systems, and one for each other. */
  readonly #pending = new Map<string, { readonly since: number; readonly answer: Promise<Answer | undefined> }>();
  readonly #closing = new AbortController();

  /** @returns the faults of each container. */
  async faultsOf(containers: readonly ContainerInspect[]): Promise<MountFacts[][]> {
    const mounts = containers.map(({ State: { Pid }, Mounts }) =>
      writableMounts(processFile(Pid, 'mountinfo'), ['/dev/shm', ...Mounts.map((each) => each.Destination)]).map(
        (mount) => ({
          ...mount,
          // Many images link /var/run to /run.
          given: Mounts.find(({ Destination }) => [mount.target, `/var${mount.target}`].includes(Destination)),
          path: `/proc/${Pid}/root${mount.target}`,
          group: localTypes.test(mount.type) ? local : mount.number,
        }),
      ),
    );
    const answers = new Map<string, Answer | 'hangs' | undefined>();
    await Promise.all(
      [...Map.groupBy(mounts.flat(), ({ group }) => group)].map(async ([group, all]) => {
        const paths = all.map(({ path }) => path);
        answers.set(group, await this.#ask(group, paths));
      }),
    );
    return mounts.map((own) =>
      own.flatMap(({ given, path, group, ...mount }) => {
        const fault = faultOf(mount, path, answers.get(group), group !== local);
        const plugin = given?.Driver && given.Driver !== 'local' && { plugin: given.Driver };
        return fault ? [{ target: mount.target, source: given?.Source ?? '', ...plugin, fault }] : [];
      }),
    );
  }

  [Symbol.dispose](): void {
    this.#closing.abort();
  }

  async #ask(group: string, paths: readonly string[]): Promise<Answer | 'hangs' | undefined> {
    const pending = this.#pending.get(group) ?? {
      since: performance.now(),
      answer: spacesOf(paths, this.#closing.signal).finally(() => this.#pending.delete(group)),
    };
    this.#pending.set(group, pending);
    if (performance.now() - pending.since > waits.hangsMs) return 'hangs';
    return await Promise.race([pending.answer, sleep(waits.lookMs, undefined, { ref: false })]);
  }
}

/** @param isAlone whether the answer is about this file system only. */
function faultOf(
  { device, type, isReadOnly }: Mount,
  path: string,
  answer: Answer | 'hangs' | undefined,
  isAlone: boolean,
): MountFault | undefined {
  if (isReadOnly) return { kind: 'read-only', device };
  if (answer === 'hangs' && isAlone)
    return { kind: 'broken', device, reason: `it has not answered for ${waits.hangsMs / 1000} s` };
  if (answer === 'hangs' || answer === undefined) return { kind: 'unknown' };
  const space = answer.spaces.get(path);
  // Programs such as rclone invent the numbers of inodes.
  const lacks = space && lackOf(type.startsWith('fuse.') ? { ...space, inodes: 0 } : space, 'full');
  if (lacks) return { kind: 'full', lacks, space, isTmpfs: type === 'tmpfs' };
  const [reason] = (isAlone && brokenMount.exec(answer.errors)) || [];
  return reason === undefined ? undefined : { kind: 'broken', device, reason };
}

/** @returns undefined if `stat` did not run to its end. It fails for the paths of containers that have just ended. */
function spacesOf(paths: readonly string[], signal: AbortSignal): Promise<Answer | undefined> {
  const env = { ...process.env, LC_ALL: 'C' };
  const options = { env, signal, timeout: waits.longestMs, killSignal: 'SIGKILL' } as const;
  return new Promise((resolve) => {
    execFile('stat', ['-f', '-c', '%S %b %a %c %d %n', ...paths], options, (error, output, errors) => {
      if (error && typeof error.code !== 'number') return resolve(undefined);
      const spaces = new Map<string, DiskSpace>();
      for (const [, numbers = '', path = ''] of output.matchAll(/^((?:\d+ ){5})(.*)$/gm)) {
        const [block = 0, size = 0, free = 0, inodes = 0, freeInodes = 0] = numbers.split(' ').map(Number);
        spaces.set(path, { size: size * block, free: free * block, inodes, freeInodes });
      }
      resolve({ spaces, errors });
    });
  });
}
