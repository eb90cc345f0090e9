/** Whether the daemon can write to one of its directories. */
import { constants } from 'node:fs';
import { access, open, stat } from 'node:fs/promises';
import { diskSpace, lackOf } from '../../base/host/disk-space.ts';
import { type Clock, errorText } from '../../base/index.ts';
import { humanSize } from '../../base/text/size.ts';
import type { DiskUsage, HostProblem } from '../model/host.ts';
import { Probe } from './probe.ts';

/** O_TMPFILE (open(2)): a file without a name, so that a crash leaves nothing behind. */
const nameless = 0o20000000 | constants.O_DIRECTORY | constants.O_WRONLY;
/** A disk is slow if so many writes in a row took so long, and much longer than the steps that do not touch it. */
const slow = { writes: 3, milliseconds: 1_000, factor: 5 } as const;

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException | undefined)?.code ?? '';

interface Reading {
  readonly device: number;
  readonly usage: DiskUsage;
  /** Why the write has failed. */
  readonly refusal?: unknown;
  /** The time of the write, if the disk has held it up, and not a busy daemon. */
  readonly slowMs?: number;
}

async function read(path: string): Promise<Reading> {
  const begin = performance.now();
  const [{ dev }, space] = await Promise.all([stat(path), diskSpace(path)]);
  const reading = { device: dev, usage: { path, ...space } };
  try {
    const syncMs = await write(path);
    const isSlow = syncMs > Math.max(slow.milliseconds, slow.factor * (performance.now() - begin - syncMs));
    return isSlow ? { ...reading, slowMs: syncMs } : reading;
  } catch (refusal) {
    return { ...reading, refusal };
  }
}

/** @returns the milliseconds until the disk had the data. */
async function write(directory: string): Promise<number> {
  try {
    await using file = await open(directory, nameless, 0o600);
    await file.write('probe');
    const begin = performance.now();
    await file.datasync();
    return performance.now() - begin;
  } catch (error) {
    if (codeOf(error) !== 'ENOTSUP') throw error;
    await access(directory, constants.W_OK);
    return 0;
  }
}

export interface DiskState {
  /** Undefined while it does not answer. */
  readonly reading: Pick<Reading, 'device' | 'usage'> | undefined;
  readonly problems: readonly HostProblem[];
  readonly isPending: boolean;
}

export class Disk {
  readonly path: string;
  readonly #isDataRoot: boolean;
  readonly #probe: Probe<Reading>;
  #slowWrites = 0;

  constructor(path: string, isDataRoot: boolean, clock: Clock) {
    this.path = path;
    this.#isDataRoot = isDataRoot;
    this.#probe = new Probe(() => read(path), clock);
  }

  async look(): Promise<DiskState> {
    const { outcome, isPending } = await this.#probe.look();
    if (outcome?.state !== 'done') {
      const problems = outcome
        ? [outcome.state === 'hangs' ? this.#hanging(outcome.seconds) : this.#broken(outcome.error)]
        : [];
      return { reading: undefined, problems, isPending };
    }
    const reading = outcome.value;
    if (!isPending) this.#slowWrites = reading.slowMs ? this.#slowWrites + 1 : 0;
    const problem =
      this.#problemOf(reading) ?? (this.#slowWrites >= slow.writes ? this.#slow(reading.slowMs ?? 0) : undefined);
    return { reading, problems: problem ? [problem] : [], isPending };
  }

  #problemOf({ usage, refusal }: Reading): HostProblem | undefined {
    const isFull = codeOf(refusal) === 'ENOSPC' || lackOf(usage, 'full') !== undefined;
    if (refusal !== undefined && codeOf(refusal) !== 'ENOSPC') return this.#broken(refusal);
    const lack = lackOf(usage, 'full') ?? lackOf(usage, 'low');
    if (!isFull && lack === undefined) return undefined;
    const [disk, level] = [`the disk of ${this.path}`, isFull ? 'unfit' : 'risk'] as const;
    const mountPoint = `$(findmnt -no TARGET -T ${this.path})`;
    if (lack === 'inodes')
      return {
        level,
        subject: `${disk} has ${isFull ? 'no' : 'few'} inodes left`,
        cause: `${usage.freeInodes} of ${usage.inodes} inodes are free, and each file needs one`,
        remedy: `remove the files that nobody needs. This lists the directories with most: du -xS --inodes ${mountPoint} | sort -n | tail`,
      };
    return {
      level,
      subject: `${disk} is ${isFull ? 'full' : 'almost full'}`,
      cause: `${humanSize(usage.free, 3)} of ${humanSize(usage.size, 3)} are free`,
      remedy: `remove the files that nobody needs. This lists the largest directories: du -xSh ${mountPoint} | sort -h | tail`,
      ...(this.#isDataRoot && { resource: 'data root' }),
    };
  }

  #broken(error: unknown): HostProblem {
    const repair = 'read the errors in dmesg, repair the disk, and reboot, which checks the file system';
    const known: Readonly<Record<string, readonly [string, string]>> = {
      EROFS: ['is read-only', `if it was not mounted read-only on purpose, ${repair}`],
      EIO: ['fails', repair],
      EUCLEAN: ['fails', repair],
      EDQUOT: ['has reached a quota', 'raise the quota, or remove files that nobody needs'],
    };
    const [state, remedy] = known[codeOf(error)] ?? [
      'cannot be written',
      `check that it exists and accepts files: ls -ld ${this.path}`,
    ];
    return { level: 'unfit', subject: `the disk of ${this.path} ${state}`, cause: errorText(error), remedy };
  }

  #hanging(seconds: number): HostProblem {
    return {
      level: 'unfit',
      subject: `the disk of ${this.path} hangs`,
      cause: `a write has not ended in ${seconds} s`,
      remedy: `read the errors in dmesg. If a backup has frozen it: fsfreeze --unfreeze $(findmnt -no TARGET -T ${this.path})`,
    };
  }

  #slow(tookMs: number): HostProblem {
    return {
      level: 'risk',
      subject: `the disk of ${this.path} is slow`,
      affects: 'databases on it, and managers, which may miss their heartbeats',
      cause: `${this.#slowWrites} small writes in a row took over a second, the last one ${(tookMs / 1000).toFixed(1)} s`,
      remedy: 'look for a container that writes much (docker stats --no-stream), and for errors in dmesg',
    };
  }
}
