/**
 * A machine's disk is a real directory with real SQLite files. The model counts each change, so that a process can die at any of
 * them. It also knows which changes are not synced yet, and whether the disk is full.
 */
import fs from 'node:fs';
import promises from 'node:fs/promises';
import { join } from 'node:path';
import type { DatabaseSyncOptions, StatementSync } from 'node:sqlite';
import type { Machine } from './machine.ts';
import { as, type Process, running, systemError } from './process.ts';
import { replace } from './replace.ts';
import type { Scheduler } from './scheduler.ts';

/** Linux writes its cache back after this time. */
const writeBackMs = 30_000;

/** The commits of a database that are only in the cache. */
interface UnsyncedLog {
  /** A checkpoint changes the main file, and syncs the log before that. */
  readonly checkpoint: bigint;
  readonly sizes: { readonly bytes: number; readonly at: number }[];
}

const disks = new WeakMap<Machine, Disk>();

export class Disk {
  /** Each process gets a copy in a new directory, because the code of a killed one still runs to its next wait. */
  directory: string;
  isFull = false;
  /** Called before each change. */
  beforeChange: (() => void) | undefined;
  /** By path within the directory: when the file was written. */
  readonly #unsyncedFiles = new Map<string, number>();
  readonly #unsyncedLogs = new Map<string, UnsyncedLog>();
  readonly #root: string;
  readonly #scheduler: Scheduler;
  #copies = 0;

  constructor(root: string, machine: Machine) {
    disks.set(machine, this);
    this.#root = root;
    this.#scheduler = machine.scheduler;
    this.directory = join(root, '0');
    as(undefined, () => fs.mkdirSync(this.directory, { recursive: true }));
  }

  /** Keeps the files as they are now. Call it when their process ends. */
  freeze(): void {
    const former = this.directory;
    this.directory = join(this.#root, String(++this.#copies));
    as(undefined, () => {
      fs.cpSync(former, this.directory, { recursive: true, preserveTimestamps: true });
      // A manager takes a directory whose time is before its birth for a restored backup.
      for (const entry of fs.readdirSync(this.directory, { recursive: true, withFileTypes: true })) {
        if (!entry.isDirectory()) continue;
        const path = join(entry.parentPath, entry.name);
        const seconds = (fs.statSync(path).ctimeMs + 1) / 1_000;
        fs.utimesSync(path, seconds, seconds);
      }
    });
    this.#scheduler.after(0, () => fs.rmSync(former, { recursive: true }));
  }

  /** Empties some files that were not synced, and drops some of the last commits of such databases. */
  losePower(): void {
    const { dice, now } = this.#scheduler;
    const shorten = (name: string, bytes: number): void => {
      const path = join(this.directory, name);
      if ((fs.statSync(path, { throwIfNoEntry: false })?.size ?? 0) > bytes) fs.truncateSync(path, bytes);
    };
    as(undefined, () => {
      for (const [name, at] of this.#unsyncedFiles) if (now - at < writeBackMs && dice.chance(0.5)) shorten(name, 0);
      for (const [name, { sizes }] of this.#unsyncedLogs) {
        const kept = dice.pick(sizes.filter(({ at }) => now - at < writeBackMs));
        if (kept) shorten(`${name}-wal`, kept.bytes);
      }
    });
    this.#unsyncedFiles.clear();
    this.#unsyncedLogs.clear();
  }

  written(path: string, isSynced: boolean): void {
    // The collector of coverage writes elsewhere.
    if (!path.startsWith(`${this.directory}/`)) return;
    if (isSynced) this.#unsyncedFiles.delete(this.#nameOf(path));
    else this.#unsyncedFiles.set(this.#nameOf(path), this.#scheduler.now);
  }

  renamed(from: string, to: string): void {
    this.written(to, !this.#unsyncedFiles.delete(this.#nameOf(from)));
  }

  /** Call it before a commit, and after the last one with `isSynced`. */
  committing(path: string, isSynced: boolean): void {
    const name = this.#nameOf(path);
    if (isSynced) return void this.#unsyncedLogs.delete(name);
    const checkpoint = fs.statSync(path, { bigint: true }).mtimeNs;
    const known = this.#unsyncedLogs.get(name);
    const sizes = known?.checkpoint === checkpoint ? known.sizes : [];
    const bytes = fs.statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0;
    // After a checkpoint, SQLite overwrites its log from the start, so the size says nothing.
    if (bytes !== sizes.at(-1)?.bytes) sizes.push({ bytes, at: this.#scheduler.now });
    this.#unsyncedLogs.set(name, { checkpoint, sizes });
  }

  #nameOf(path: string): string {
    return path.slice(this.directory.length);
  }
}

/** Call it before a change. @returns undefined if the change has no effect, because the process is dead. */
function changing(process: Process, { needsSpace = false } = {}): Disk | undefined {
  const disk = disks.get(process.machine);
  if (!process.isDead) disk?.beforeChange?.();
  if (process.isDead) return undefined;
  if (needsSpace && disk?.isFull) throw systemError('ENOSPC', 'no space left on device, write');
  return disk;
}

function installFiles(): void {
  const opened = new Map<number, { path: string; close: () => void }>();
  const pathOf = (file: number | string): string => (typeof file === 'string' ? file : (opened.get(file)?.path ?? ''));
  replace(fs, 'openSync', ({ process, real }, path: string, ...rest: unknown[]) => {
    const descriptor = real(path, ...rest) as number;
    const close = (): void => {
      process.resources.delete(closeSoon);
      if (opened.get(descriptor)?.close !== close) return;
      opened.delete(descriptor);
      as(undefined, () => fs.closeSync(descriptor));
    };
    // The code of a killed process may still use the descriptor.
    const closeSoon = (): void => void process.scheduler.after(0, close);
    opened.set(descriptor, { path, close });
    if (process.isDead) closeSoon();
    else process.resources.add(closeSoon);
    return descriptor;
  });
  replace(fs, 'closeSync', (_, descriptor: number) => opened.get(descriptor)?.close());
  replace(fs, 'writeFileSync', ({ process, real }, file: number | string, ...rest: unknown[]) => {
    changing(process, { needsSpace: true })?.written(pathOf(file), false);
    return as(undefined, () => real(file, ...rest));
  });
  replace(fs, 'fsyncSync', ({ process }, descriptor: number) => changing(process)?.written(pathOf(descriptor), true));
  replace(fs, 'fsync', ({ process }, descriptor: number, done: (error: null) => void) => {
    process.after(process.scheduler.dice.span(1, 30), () => {
      fs.fsyncSync(descriptor);
      done(null);
    });
  });
  replace(fs, 'renameSync', ({ process, real }, from: string, to: string) => {
    changing(process)?.renamed(from, to);
    return real(from, to);
  });
  for (const name of ['rmSync', 'mkdirSync'] as const)
    replace(fs, name, ({ process, real }, path: string, ...rest: unknown[]) => {
      changing(process, { needsSpace: name === 'mkdirSync' && !fs.existsSync(path) });
      return real(path, ...rest);
    });
  // A small disk, because managers reserve a share of it.
  replace(fs, 'statfsSync', ({ process }) => {
    return { bsize: 4096, blocks: 1000, bavail: disks.get(process.machine)?.isFull ? 0 : 900, files: 0, ffree: 0 };
  });

  for (const name of Object.keys(promises) as (keyof typeof promises)[]) {
    const synchronous: unknown = Reflect.get(fs, `${name}Sync`);
    if (typeof synchronous !== 'function') continue;
    replace(promises, name, ({ process }, ...given: unknown[]) =>
      process.later(process.scheduler.dice.between(0, 2), () => synchronous(...given)),
    );
  }
}

function installDatabases(): void {
  // An import would fix the module's exports before the model is there: `syncBuiltinESMExports` leaves this module out.
  const sqlite = process.getBuiltinModule('node:sqlite');
  class Database extends sqlite.DatabaseSync {
    readonly #path: string;
    #syncs = true;

    constructor(path: string, options: DatabaseSyncOptions = {}) {
      super(path, options);
      this.#path = path;
      const { process } = running;
      process?.resources.add(() => process.scheduler.after(0, () => this.isOpen && this.close()));
    }

    override exec(sql: string): void {
      if (sql.includes('synchronous =')) this.#syncs = sql.includes('synchronous = FULL');
      if (sql.includes('COMMIT')) this.#committing();
      super.exec(sql);
    }

    override prepare(sql: string): StatementSync {
      const statement = super.prepare(sql);
      replace(statement, 'run', ({ real }, ...given: unknown[]) => {
        if (!this.isTransaction) this.#committing();
        return real(...given);
      });
      return statement;
    }

    override close(): void {
      if (running.process && !running.process.isDead) disks.get(running.process.machine)?.committing(this.#path, true);
      super.close();
    }

    /** A manager's store has reserved its space. */
    #committing(): void {
      const disk = running.process && changing(running.process);
      if (disk?.isFull && !this.#path.endsWith('store.db')) throw new Error('database or disk is full');
      disk?.committing(this.#path, this.#syncs);
    }
  }
  Object.assign(sqlite, { DatabaseSync: Database });
}

export function installDisks(): void {
  installFiles();
  installDatabases();
}
