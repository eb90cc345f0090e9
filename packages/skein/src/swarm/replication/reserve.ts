/**
 * Disk space that only a manager's databases can use. It is allocated beyond the ends of their files, so a writer that takes
 * whatever gets free cannot have it. Copies of the files do not contain it, and it ends with them.
 */
import { closeSync, fstatSync, mkdirSync, openSync, rmSync, statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { getSystemErrorName } from 'node:util';
import koffi from 'koffi';
import { lackOf, spaceOf } from '../../base/host/disk-space.ts';
import { errorText, everyTick, type Logger, RepeatedMessages } from '../../base/index.ts';
import { namesIn } from '../../base/state/index.ts';

const fallocate = koffi.load(null).func('int fallocate(int descriptor, int mode, int64_t offset, int64_t length)');
/** linux/falloc.h: FALLOC_FL_KEEP_SIZE. */
const keepSize = 1;
/** How far each file can grow. The store's largest transaction has 7 MiB. Small disks give less. */
const room = { bytes: 16 * 1024 ** 2, shareOfDisk: 0.01 } as const;
/** Spare files, each with half of that room. On a full disk, they supply a file that has used its room, or is new after a restart. */
const spares = 4;
/** The unit of `blocks` in stat(2). */
const blockBytes = 512;
const refillMs = 60_000;

export interface ReservedFiles {
  /** SQLite gives up its room with each checkpoint. If it cannot grow, its log takes the changes, so it alone gets no spare. */
  readonly store: string;
  readonly log: string;
  readonly etcd: () => readonly string[];
}

export class Reserve implements Disposable {
  readonly #directory: string;
  readonly #files: ReservedFiles;
  readonly #repeats: RepeatedMessages;
  readonly #timer = everyTick(refillMs, () => this.refill());
  /** They stay open, because closing any descriptor of a file ends SQLite's lock on it. BOUNDED by the files. */
  readonly #descriptors = new Map<string, number>();
  #isClosed = false;

  /** @param directory for the spare files. @param files may not exist yet. Dispose of this after closing them. */
  constructor(directory: string, files: ReservedFiles, logger: Logger) {
    this.#directory = directory;
    this.#files = files;
    this.#repeats = new RepeatedMessages(logger);
  }

  /** Call it when a file has been created or replaced. A manager also works without a reserve, so this only logs errors. */
  refill(): void {
    if (this.#isClosed) return;
    try {
      const space = spaceOf(statfsSync(join(this.#directory, '..')));
      const bytes = Math.floor(Math.min(room.bytes, space.size * room.shareOfDisk || room.bytes));
      // The space of a deleted file is not free while it is open.
      for (const path of [...this.#descriptors.keys()]) this.#open(path);
      const store = this.#open(this.#files.store);
      for (const file of [this.#files.log, ...this.#files.etcd()].flatMap((path) => this.#open(path) ?? [])) {
        if (extend(file, bytes) || extend(file, bytes / 8)) continue;
        // Nothing runs between these steps, so another writer has little time to take the space.
        const freed = this.#giveUpSpare();
        extend(file, freed * 0.75);
        if (store !== undefined) extend(store, freed * 0.2);
      }
      if (store !== undefined) extend(store, bytes);
      if (lackOf(space, 'full') === undefined) this.#keepSpares(bytes / 2);
    } catch (error) {
      this.#repeats.warn(errorText(error), { error: errorText(error) }, 'this manager cannot reserve disk space');
    }
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.#timer[Symbol.dispose]();
    for (const descriptor of this.#descriptors.values()) closeSync(descriptor);
    this.#descriptors.clear();
  }

  #open(path: string): number | undefined {
    const inode = statSync(path, { throwIfNoEntry: false })?.ino;
    const known = this.#descriptors.get(path);
    if (known !== undefined && fstatSync(known).ino === inode) return known;
    this.#descriptors.delete(path);
    if (known !== undefined) closeSync(known);
    if (inode !== undefined) this.#descriptors.set(path, openSync(path, 'r+'));
    return this.#descriptors.get(path);
  }

  /** @returns the bytes that have become free. */
  #giveUpSpare(): number {
    const [name] = namesIn(this.#directory);
    if (name === undefined) return 0;
    const path = join(this.#directory, name);
    const { blocks } = statSync(path);
    rmSync(path);
    return blocks * blockBytes;
  }

  #keepSpares(bytes: number): void {
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    for (let number = 0; number < spares; number++) {
      using file = new DisposableStack();
      extend(file.adopt(openSync(join(this.#directory, String(number)), 'a', 0o600), closeSync), bytes);
    }
  }
}

/** Allocates a file's holes, and `bytes` beyond its end. @returns false if the disk lacks the space. */
function extend(descriptor: number, bytes: number): boolean {
  const { size, blocks } = fstatSync(descriptor);
  const length = size + Math.floor(bytes);
  if (blocks * blockBytes >= length || fallocate(descriptor, keepSize, 0, length) === 0) return true;
  const code = getSystemErrorName(-koffi.errno());
  if (code === 'ENOSPC' || code === 'EDQUOT') return false;
  // Some file systems cannot allocate in advance.
  if (code === 'ENOTSUP' || code === 'EOPNOTSUPP') return true;
  throw new Error(`fallocate: ${code}`);
}
