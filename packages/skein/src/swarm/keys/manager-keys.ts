import { randomBytes } from 'node:crypto';
import { dirname, join } from 'node:path';
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import {
  json,
  makeDirectoryDurably,
  readStored,
  removeDurably,
  upgradeBackupFile,
  writeDurablySync,
} from '../../base/state/index.ts';
import { DataKeys, dataKeyId, keyBytes, MissingKey, type Sealer } from './data-keys.ts';

const fileName = 'keys.json';
const encoding = 'base64';
const sealedContext = 'data keys';

/** The file contains either the data keys, or the same list sealed with the unlock key. */
const fileSchema = z.union([z.object({ keys: z.array(z.string()).min(1) }), z.object({ locked: z.string() })]);

export const keysPath = (directory: string): string => join(directory, fileName);

/** @returns whether the keys in this directory need an unlock key. @throws SkeinError for a damaged file. */
export function isLocked(directory: string): boolean {
  return 'locked' in (readKeyFile(keysPath(directory)) ?? {});
}

/** Deletes the keys of a node that is no longer a manager, and the backup that has a copy of them. */
export function removeKeys(directory: string): void {
  removeDurably(join(directory, upgradeBackupFile));
  removeDurably(keysPath(directory));
}

/**
 * A manager's data keys with their file, `keys.json`. The file is replaced atomically, and what it contained before stays
 * valid until then. So a crash at any moment leaves a file that opens everything that was sealed.
 */
export class ManagerKeys implements Sealer {
  readonly #path: string;
  #keys: DataKeys;
  #unlockKey: Uint8Array | undefined;
  readonly #listeners = new Set<() => void>();

  private constructor(path: string, keys: DataKeys, unlockKey: Uint8Array | undefined) {
    this.#path = path;
    this.#keys = keys;
    this.#unlockKey = unlockKey;
  }

  /**
   * Opens the keys of a manager, or creates the first one.
   * @throws SkeinError Unauthenticated, with Docker's message, if the file is locked with another key.
   */
  static open(directory: string, unlockKey?: Uint8Array): ManagerKeys {
    const path = keysPath(directory);
    const stored = readKeyFile(path);
    if (!stored) return ManagerKeys.create(directory, [randomBytes(keyBytes)]);
    if ('keys' in stored) return new ManagerKeys(path, decode(stored.keys), undefined);
    if (!unlockKey) throw wrongUnlockKey();
    return new ManagerKeys(path, unlock(stored.locked, unlockKey), unlockKey);
  }

  /** Stores the data keys of a cluster, which a new manager got from another one. */
  static create(directory: string, keys: readonly Uint8Array[], unlockKey?: Uint8Array): ManagerKeys {
    makeDirectoryDurably(directory);
    const created = new ManagerKeys(keysPath(directory), new DataKeys(keys), undefined);
    created.adopt(keys, unlockKey);
    return created;
  }

  /** All data keys, the current one first. Other managers may get them, over mutual TLS only. */
  get dataKeys(): readonly Uint8Array[] {
    return this.#keys.keys;
  }

  /** The key that locks the file. Only other managers may get it. */
  get unlockKey(): Uint8Array | undefined {
    return this.#unlockKey;
  }

  seal(plain: Uint8Array, context: string): Uint8Array {
    return this.#keys.seal(plain, context);
  }

  open(sealed: Uint8Array, context: string): Uint8Array {
    try {
      return this.#keys.open(sealed, context);
    } catch (error) {
      if (error instanceof MissingKey) for (const listener of this.#listeners) listener();
      throw error;
    }
  }

  /** @returns whether the file is locked with exactly this key; undefined asks whether it is not locked. */
  isLockedWith(unlockKey: Uint8Array | undefined): boolean {
    if (!unlockKey || !this.#unlockKey) return unlockKey === this.#unlockKey;
    return Buffer.from(this.#unlockKey).equals(unlockKey);
  }

  /** Locks the file with this key, or stores the data keys unencrypted. */
  lock(unlockKey: Uint8Array | undefined): void {
    this.#replace(this.#keys, unlockKey);
  }

  /** The names of the data keys. */
  get ids(): readonly string[] {
    return this.#keys.keys.map(dataKeyId);
  }

  has(id: string): boolean {
    return this.ids.includes(id);
  }

  /** Creates a key that does not seal yet. @returns its ID. */
  prepare(): string {
    const key = randomBytes(keyBytes);
    this.adopt([...this.#keys.keys, key]);
    return dataKeyId(key);
  }

  /**
   * Adds keys of another manager, which do not seal yet. If that one is locked, they were never on a disk without protection, so
   * its unlock key locks this file as well.
   */
  add(keys: readonly Uint8Array[], unlockKey: Uint8Array | undefined): void {
    const unknown = keys.filter((key) => !this.has(dataKeyId(key)));
    if (unknown.length === 0) return;
    this.adopt([...this.#keys.keys, ...unknown], this.#unlockKey ?? unlockKey);
  }

  /** Seals with this key from now on. The others still open what they sealed. */
  use(id: string): void {
    const [current] = this.#keys.keys;
    if (current && dataKeyId(current) === id) return;
    const isWanted = (key: Uint8Array) => dataKeyId(key) === id;
    const next = this.#keys.keys.find(isWanted);
    if (!next) throw new SkeinError('Internal', `this manager does not have the data key ${id}`);
    this.adopt([next, ...this.#keys.keys.filter((key) => !isWanted(key))]);
  }

  /** Forgets all keys but the current one. Call it when nothing is left that another one has sealed. */
  retire(): void {
    if (this.#keys.keys.length > 1) this.adopt(this.#keys.keys.slice(0, 1));
  }

  /** Replaces the list of data keys. */
  adopt(keys: readonly Uint8Array[], unlockKey = this.#unlockKey): void {
    this.#replace(new DataKeys(keys), unlockKey);
  }

  /** Calls `listener` whenever a value cannot be opened because its key is missing. @returns a function that removes it. */
  onMissing(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The file comes first: if it cannot be written, the former keys stay in use, and the caller can try again. */
  #replace(keys: DataKeys, unlockKey: Uint8Array | undefined): void {
    const list = keys.keys.map((key) => Buffer.from(key).toString(encoding));
    const content = unlockKey
      ? { locked: Buffer.from(sealWith(unlockKey, JSON.stringify(list))).toString(encoding) }
      : { keys: list };
    // The backup's keys would open without the new unlock key.
    if (unlockKey && !this.isLockedWith(unlockKey)) removeDurably(join(dirname(this.#path), upgradeBackupFile));
    writeDurablySync(this.#path, JSON.stringify(content));
    this.#keys = keys;
    this.#unlockKey = unlockKey;
  }
}

const readKeyFile = (path: string) => readStored(path, json(fileSchema), 'leave the swarm with --force');

const sealWith = (unlockKey: Uint8Array, text: string): Uint8Array =>
  new DataKeys([unlockKey]).seal(Buffer.from(text), sealedContext);

function unlock(locked: string, unlockKey: Uint8Array): DataKeys {
  let text: string;
  try {
    text = Buffer.from(new DataKeys([unlockKey]).open(Buffer.from(locked, encoding), sealedContext)).toString();
  } catch (error) {
    throw wrongUnlockKey(error);
  }
  return decode(z.array(z.string()).parse(JSON.parse(text)));
}

const decode = (keys: readonly string[]): DataKeys => new DataKeys(keys.map((key) => Buffer.from(key, encoding)));

/** Docker's message for a wrong key (moby daemon/cluster/errors.go: invalidUnlockKey). */
function wrongUnlockKey(cause?: unknown): SkeinError {
  return new SkeinError('Unauthenticated', 'swarm could not be unlocked: invalid key provided', { cause });
}
