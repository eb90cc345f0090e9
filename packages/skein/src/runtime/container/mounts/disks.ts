/**
 * Notes on which mount the files of a volume or of a bind mount are, so that no task gets the bare mount point instead.
 * The notes are outside of the volumes' directory, which may be such a mount itself.
 */
import { createHash } from 'node:crypto';
import { realpath, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';
import { hasCode, ifCode } from '../../../base/index.ts';
import {
  DamagedState,
  json,
  makeDirectoryDurably,
  namesIn,
  readStored,
  removeDurably,
  writeDurablySync,
} from '../../../base/state/index.ts';
import type { Disks } from '../types.ts';
import { userFiles } from '../user-paths/index.ts';
import { isWithin, type MountEntry, mountContaining, readMountTable } from './table.ts';

/** A path outlives its services, so the oldest notes make room. */
const maximumNotes = 5_000;
/** How long a mount may be silent, in milliseconds. */
const patienceMs = 2_000;

/** It has no device number, because those change at a boot. */
const noteShape = z.object({
  name: z.string(),
  point: z.string(),
  /** Only for messages. */
  source: z.string(),
  /** False for a bind mount or a subvolume of the root file system. */
  isSeparate: z.boolean(),
});
type Note = z.infer<typeof noteShape>;

export class DiskNotes implements Disks {
  readonly #directory: string;
  readonly #pathOfVolume: (name: string) => Promise<string | undefined>;

  /** @param pathOfVolume returns undefined if the volume has no directory of this host that has to last. */
  constructor(directory: string, pathOfVolume: (name: string) => Promise<string | undefined>) {
    this.#directory = directory;
    this.#pathOfVolume = pathOfVolume;
  }

  has(name: string): boolean {
    return read(this.#fileOf(name)) !== undefined;
  }

  async note(name: string): Promise<void> {
    const path = await this.#pathOf(name);
    const real = path && (await userFiles.resolve(path, patienceMs));
    if (!real || (await this.missing(name))) return;
    const table = await readMountTable();
    const mount = mountContaining(table, real);
    // The notes come and go with the data root's mount.
    const own = mountContaining(table, await realpath(dirname(this.#directory)));
    if (!mount || mount === own || mount.point === '/') return this.forget(name);
    const note = { name, point: mount.point, source: mount.source, isSeparate: isSeparate(table, mount) };
    if (isDeepStrictEqual(note, read(this.#fileOf(name)))) return;
    makeDirectoryDurably(this.#directory);
    writeDurablySync(this.#fileOf(name), JSON.stringify(note));
    await this.#makeRoom();
  }

  forget(name: string): void {
    removeDurably(this.#fileOf(name));
  }

  async missing(name: string): Promise<string | undefined> {
    const file = this.#fileOf(name);
    const note = read(file);
    if (note instanceof DamagedState)
      return `The note of its disk is damaged. If the disk is mounted, run "rm ${file}" on the node`;
    return note && (await this.#absence(note, await readMountTable()));
  }

  async allMissing(): Promise<Record<string, string>> {
    const notes = this.#files().flatMap((file) => read(file) ?? []);
    const table = notes.length === 0 ? [] : await readMountTable();
    const found = await Promise.all(
      notes.map(async (note) => {
        // A damaged note does not tell its volume. It stops the start all the same.
        if (note instanceof DamagedState) return [];
        const absence = await this.#absence(note, table);
        return absence ? [[note.name, absence] as const] : [];
      }),
    );
    return Object.fromEntries(found.flat());
  }

  async #absence(note: Note, table: readonly MountEntry[]): Promise<string | undefined> {
    if (table.some((mount) => mount.point === note.point && canHold(table, mount, note))) return undefined;
    const path = await this.#pathOf(note.name);
    if (path === undefined || (await hasOtherPlace(path, note))) return undefined;
    return `Its files were on ${note.source}, which is no longer mounted at ${note.point}. To use what ${path} has now, run "rm ${this.#fileOf(note.name)}" on the node`;
  }

  async #makeRoom(): Promise<void> {
    const files = this.#files();
    if (files.length <= maximumNotes) return;
    const ageOf = async (file: string) => ({ file, time: (await stat(file).catch(ifCode('ENOENT')))?.mtimeMs ?? 0 });
    const newestFirst = (await Promise.all(files.map(ageOf))).sort((a, b) => b.time - a.time);
    for (const { file } of newestFirst.slice(maximumNotes)) removeDurably(file);
  }

  async #pathOf(name: string): Promise<string | undefined> {
    return name.startsWith('/') ? name : await this.#pathOfVolume(name);
  }

  #files(): string[] {
    return namesIn(this.#directory).flatMap((name) => (name.endsWith('.json') ? join(this.#directory, name) : []));
  }

  #fileOf(name: string): string {
    return join(this.#directory, `${createHash('sha256').update(name).digest('hex').slice(0, 16)}.json`);
  }
}

function read(file: string): Note | DamagedState | undefined {
  try {
    return readStored(file, json(noteShape), 'remove it');
  } catch (error) {
    if (error instanceof DamagedState) return error;
    throw error;
  }
}

const isSeparate = (table: readonly MountEntry[], { device }: MountEntry): boolean =>
  device !== mountContaining(table, '/')?.device;

/** An automount only waits for the disk. A bind mount of the disk's bare mount point is on the root file system. */
const canHold = (table: readonly MountEntry[], mount: MountEntry, note: Note): boolean =>
  mount.type !== 'autofs' && (isSeparate(table, mount) || !note.isSeparate);

/**
 * Files in the bare mount point do not count: they may be those that the user has once copied to the disk.
 * @returns whether the path leads to a disk inside of the former mount point, or to files outside of it.
 */
async function hasOtherPlace(path: string, note: Note): Promise<boolean> {
  // An automount fails in several ways without its disk. None of them shows any files.
  const real = await userFiles.resolve(path, patienceMs).catch(() => undefined);
  if (real === undefined) return false;
  if (!isWithin(real, note.point)) return !(await userFiles.isEmpty(real, patienceMs).catch(isEmptyAfter));
  // The look at the path may have started an automount.
  const table = await readMountTable();
  const mount = mountContaining(table, real);
  return mount !== undefined && isWithin(mount.point, note.point) && canHold(table, mount, note);
}

/** A bind mount may be of a single file. */
const isEmptyAfter = (error: unknown): boolean => !hasCode(error, 'ENOTDIR');
