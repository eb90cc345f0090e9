/** The log of one container, with rotation, tail, since, until and follow. */
import { EventEmitter, once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { type FileHandle, open, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ifCode, SerialQueue } from '../../base/index.ts';
import { countLineEnds, encodeEntry } from './json-log.ts';
import { archiveSuffix, compressFile, unpackFile } from './log-archive.ts';
import { LogGaps } from './log-gaps.ts';
import { readBlocks, selectEntries, startOfLastLines } from './log-reader.ts';
import { LogRoom } from './log-room.ts';
import { firstTime, isBefore, type Part, partsSince } from './log-seek.ts';
import { Turns, type Worker } from './turns.ts';
import type { LogEntry, LogOptions, LogSettings } from './types.ts';

/**
 * Larger writes come from a container that prints faster than its log is written, in bytes. They run outside the event loop:
 * if the disk is slow, the kernel pauses a writer for up to 200 ms (mm/page-writeback.c: MAX_PAUSE).
 */
const bulkBytes = 16 * 1024;
const newline = 0x0a;

/** Shared by all logs of a daemon. */
export class LogResources {
  readonly turns = new Turns();
  /** Allows one bulk write at a time, so that other file operations find free threads. */
  readonly bulkWrites = new SerialQueue("containers' logs");
}

/** An open file of the log. The generation counts rotations, so that a reader can find the next file. */
interface OpenFile {
  file: FileHandle;
  readonly generation: number;
  size: number;
  isCompressed: boolean;
}

/** The current file, and the rotated ones `.1`, `.2`, …. */
export class LogFile implements AsyncDisposable {
  readonly #path: string;
  readonly #settings: LogSettings;
  readonly #resources: LogResources;
  readonly #gaps: LogGaps;
  readonly #room: LogRoom;
  /** Emitted after each append, and when the process has exited. */
  readonly #changes = new EventEmitter<{ changed: [] }>().setMaxListeners(0);
  /** Serialises writing, rotating and opening. */
  readonly #lock = new SerialQueue("this container's log");
  #file: FileHandle | undefined;
  #size = 0;
  #generation = 0;
  #writes = 0;
  #running = false;

  constructor(path: string, settings: LogSettings, resources = new LogResources(), gapsFile?: string) {
    this.#path = path;
    this.#settings = settings;
    this.#resources = resources;
    this.#gaps = new LogGaps(gapsFile);
    this.#room = new LogRoom(dirname(path));
  }

  /** Marks the start of a run. Followers wait for more output until `finish`. */
  begin(): void {
    this.#running = true;
  }

  /** Appends an entry, whose `line` may contain several lines. Resolves after the write. Lines that fail leave a mark. */
  async append(entry: LogEntry): Promise<void> {
    await this.#lock.run(async () => {
      const unwritten = { data: Buffer.from(encodeEntry(entry)) };
      try {
        this.#room.take(unwritten.data.length);
        await this.#markGaps();
        await this.#write(unwritten);
      } catch (error) {
        // `#open` completes a line that lacks only its end.
        const lines = countLineEnds(unwritten.data.subarray(1));
        this.#gaps.add(entry, lines, `the log could not be written (${codeOf(error)})`);
        throw error;
      }
    });
  }

  /** Leaves a mark for lines that were dropped before they got here. */
  async skip(place: Pick<LogEntry, 'stream' | 'timestamp'>, lines: number, reason: string): Promise<void> {
    await this.#lock.run(async () => {
      this.#gaps.add(place, lines, reason);
      await this.#tryMarks();
    });
  }

  async #markGaps(): Promise<void> {
    for (const mark of this.#gaps.marks()) {
      const unwritten = { data: Buffer.from(encodeEntry(mark)) };
      try {
        await this.#write(unwritten);
      } finally {
        if (unwritten.data.length <= 1) this.#gaps.close(mark);
      }
    }
  }

  /** If the disk still refuses the marks, they wait for the next attempt, and readers get them from memory. */
  async #tryMarks(): Promise<void> {
    await this.#markGaps().catch(() => undefined);
  }

  /** @param unwritten loses the bytes that reach the file, also if the write fails. */
  async #write(unwritten: { data: Buffer }): Promise<void> {
    while (unwritten.data.length > 0) {
      const file = await this.#open();
      const length = this.#fitting(unwritten.data);
      if (length === 0) {
        await this.#rotate();
        continue;
      }
      const before = this.#size;
      try {
        await this.#put(file, unwritten.data.subarray(0, length));
      } finally {
        unwritten.data = unwritten.data.subarray(Math.max(0, this.#size - before));
      }
    }
    this.#writes += 1;
    this.#changes.emit('changed');
  }

  /** @returns the length of the lines that fit into the file. An empty file accepts any line. */
  #fitting(data: Buffer): number {
    const room = this.#settings.maximumBytes - this.#size;
    if (data.length <= room) return data.length;
    const length = room <= 0 ? 0 : data.lastIndexOf(newline, room - 1) + 1;
    return length === 0 && this.#size === 0 ? data.indexOf(newline) + 1 : length;
  }

  async #put(file: FileHandle, data: Buffer): Promise<void> {
    try {
      // Normal output is written synchronously: if the daemon dies, output that was read but not written is lost.
      if (data.length < bulkBytes) appendFileSync(file.fd, data);
      else await this.#resources.bulkWrites.run(() => file.appendFile(data));
      this.#size += data.length;
    } catch (error) {
      // The last line may be incomplete. The next `#open` repairs that.
      this.#file = undefined;
      await using broken = file;
      this.#size = (await broken.stat()).size;
      throw error;
    }
  }

  async #open(): Promise<FileHandle> {
    if (this.#file) return this.#file;
    await using unlessRepaired = new AsyncDisposableStack();
    const file = unlessRepaired.use(await open(this.#path, 'a+', 0o640));
    this.#size = (await file.stat()).size;
    const { bytesRead, buffer } = await file.read(Buffer.alloc(1), 0, 1, Math.max(0, this.#size - 1));
    if (bytesRead === 1 && buffer[0] !== newline) {
      await file.write('\n'); // A crash or a full disk cut the last line short.
      this.#size += 1;
    }
    unlessRepaired.move();
    this.#file = file;
    return file;
  }

  async #rotate(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
    this.#size = 0;
    const oldest = this.#settings.maximumFiles - 1;
    for (let age = oldest; age >= 1; age--) {
      for (const suffix of ['', archiveSuffix]) {
        await rm(`${this.#pathOf(age)}${suffix}`, { force: true });
        if (age > 1)
          await rename(`${this.#pathOf(age - 1)}${suffix}`, `${this.#pathOf(age)}${suffix}`).catch(ifCode('ENOENT'));
      }
    }
    if (oldest >= 1) await rename(this.#path, this.#pathOf(1));
    else await rm(this.#path, { force: true });
    this.#generation += 1;
    if (oldest >= 1 && this.#settings.isCompressed) await compressFile(this.#pathOf(1));
  }

  /** Marks the end of a run. Followers get the remaining output and end. */
  async finish(): Promise<void> {
    await this.#lock.run(async () => {
      await this.#tryMarks();
      this.#running = false;
    });
    this.#changes.emit('changed');
  }

  /**
   * @param lost is called if a follower is so slow that lines are rotated away before it reads them.
   * @yields the selected entries, oldest first.
   */
  async *read(options: LogOptions, lost: () => void = () => undefined): AsyncGenerator<LogEntry> {
    const worker: Worker = { usedMs: 0 };
    const turn = (): Promise<void> => this.#resources.turns.next(worker);
    const [files, marks] = await this.#lock.run(async () => {
      await this.#tryMarks();
      return [await this.#openFiles(), this.#gaps.marks()] as const;
    });
    try {
      const starts = await startsOfTail(files, options, (file) => this.#unpack(file));
      let followed = 0;
      for (const [index, current] of [...files].entries()) {
        const start = starts[index];
        const parts = start === undefined ? [] : await this.#partsOf(current, start, files[1], options);
        const isFollowed = options.follow && files.length === 1;
        if (isFollowed) followed = parts.pop()?.start ?? 0;
        for (const part of parts)
          for await (const { lines } of readBlocks(current.file, part, turn, options.signal)) {
            const { entries, isPast } = selectEntries(lines, options);
            yield* entries;
            if (isPast) return;
          }
        if (!isFollowed) await closeFirst(files);
      }
      if (options.follow) yield* this.#follow(files, followed, turn, { ...options, lost });
      const unwritten = (options.follow ? this.#gaps.marks() : marks).map(encodeEntry);
      if (options.tail !== 0 && !options.signal?.aborted) yield* selectEntries(unwritten, options).entries;
    } finally {
      while (files.length > 0) await closeFirst(files);
    }
  }

  /** Makes the file readable if it is needed. @returns the parts from `start` on that may have selected lines. */
  async #partsOf(opened: OpenFile, start: number, later: OpenFile | undefined, options: LogOptions): Promise<Part[]> {
    const { since, signal } = options;
    const next = since === undefined ? undefined : later && (await firstTime(later));
    if (since !== undefined && opened.isCompressed && isBefore(since, await firstTime(opened), next)) return [];
    await this.#unpack(opened);
    const whole = { start, end: opened.size };
    return since === undefined ? [whole] : await partsSince(opened.file, whole, { since, next, signal });
  }

  /**
   * Reads the file to its end and waits for more. After a rotation it continues with the next file.
   * @param files owned by the caller.
   */
  async *#follow(
    files: OpenFile[],
    start: number,
    turn: () => Promise<void>,
    options: LogOptions & { readonly lost: () => void },
  ): AsyncGenerator<LogEntry> {
    const { signal, lost } = options;
    let position = start;
    while (!signal?.aborted) {
      const current = files[0];
      // Somebody may truncate the file, for example logrotate with `copytruncate`.
      if (current && (await current.file.stat()).size < position) position = 0;
      // Checked before reading, so that the next round finds whatever is written meanwhile.
      const isRunning = this.#running;
      const isComplete = current?.generation !== this.#generation;
      const written = this.#writes;
      for await (const { lines, end } of current ? readBlocks(current.file, { start: position }, turn, signal) : []) {
        const { entries, isPast } = selectEntries(lines, options);
        yield* entries;
        if (isPast) return;
        position = end;
      }
      if (isComplete) {
        const wanted = (current?.generation ?? -1) + 1;
        const next = await this.#lock.run(() => this.#openFrom(wanted));
        if (next.generation > wanted) lost();
        files.push(next);
        await this.#unpack(next);
        if (current) await closeFirst(files);
        position = 0;
      } else if (!isRunning) return;
      else if (written === this.#writes) await this.#changed(signal);
    }
  }

  async #changed(signal: AbortSignal | undefined): Promise<void> {
    if (!this.#running) return;
    await once(this.#changes, 'changed', signal ? { signal } : {}).catch((error: Error) => {
      if (error.name !== 'AbortError') throw error;
    });
  }

  /** Opens all files, oldest first. Call it under the lock, which prevents a rotation in between. */
  async #openFiles(): Promise<OpenFile[]> {
    const files: OpenFile[] = [];
    for (let age = this.#settings.maximumFiles - 1; age >= 0; age--) {
      const file = await this.#openRotated(age);
      if (file) files.push(file);
    }
    return files;
  }

  /** Opens the file of a generation, or the oldest remaining one after it. Call it under the lock. */
  async #openFrom(generation: number): Promise<OpenFile> {
    const oldest = Math.min(this.#generation - generation, this.#settings.maximumFiles - 1);
    for (let age = oldest; age > 0; age--) {
      const file = await this.#openRotated(age);
      if (file) return file;
    }
    const file = await open(this.#path, 'a+', 0o640);
    return { file, generation: this.#generation, size: 0, isCompressed: false };
  }

  async #openRotated(age: number): Promise<OpenFile | undefined> {
    const plain = await open(this.#pathOf(age), 'r').catch(ifCode('ENOENT'));
    const file = plain ?? (await open(`${this.#pathOf(age)}${archiveSuffix}`, 'r').catch(ifCode('ENOENT')));
    if (!file) return undefined;
    return { file, generation: this.#generation - age, size: (await file.stat()).size, isCompressed: !plain };
  }

  /** Makes a file readable. Done outside the lock, and only for files that are read, because it takes time. */
  async #unpack(opened: OpenFile): Promise<void> {
    if (!opened.isCompressed) return;
    opened.file = await unpackFile(opened.file, dirname(this.#path));
    opened.size = (await opened.file.stat()).size;
    opened.isCompressed = false;
  }

  /** @returns the bytes of all its files. */
  async size(): Promise<number> {
    let bytes = 0;
    for (let age = 0; age < this.#settings.maximumFiles; age++) {
      const path = this.#pathOf(age);
      const sizeAt = async (suffix: string) => (await stat(path + suffix).catch(ifCode('ENOENT')))?.size;
      const size = (await sizeAt('')) ?? (await sizeAt(archiveSuffix));
      if (size === undefined && age > 0) break;
      bytes += size ?? 0;
    }
    return bytes;
  }

  #pathOf(age: number): string {
    return age === 0 ? this.#path : `${this.#path}.${age}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.finish();
    await this.#file?.close();
    this.#file = undefined;
  }
}

/** `ENOSPC: no space left on device`, without the host's paths. */
const codeOf = (error: unknown): string => String(error instanceof Error ? error.message : error).replace(/,.*/s, '');

async function closeFirst(files: OpenFile[]): Promise<void> {
  await files.shift()?.file.close();
}

/** @returns where the last `tail` lines start in each file; undefined for a file without any of them. */
async function startsOfTail(
  files: readonly OpenFile[],
  { tail, signal }: LogOptions,
  unpack: (file: OpenFile) => Promise<void>,
): Promise<(number | undefined)[]> {
  if (tail === undefined) return files.map(() => 0);
  const starts: (number | undefined)[] = files.map(() => undefined);
  let wanted = tail;
  for (const [position, opened] of [...files.entries()].reverse()) {
    const isLast = position === files.length - 1;
    if (wanted <= 0 && !isLast) continue;
    await unpack(opened);
    const { file, size } = opened;
    const found = wanted > 0 ? await startOfLastLines(file, size, wanted, signal) : { start: size, lines: 0 };
    starts[position] = found.start;
    wanted -= found.lines;
  }
  return starts;
}
