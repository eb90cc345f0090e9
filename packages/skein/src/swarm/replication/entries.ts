/** How the store's content is written in etcd: `o/<table>/<id>` is an object, `n/<key>` a note, `head` describes the whole. */
import { createHash } from 'node:crypto';
import * as z from 'zod';
import type { Sealer } from '../keys/index.ts';
import { type Commit, isSwarmkitTable, type Note, type NoteChange, type StoredChange } from '../store/index.ts';

export const headKey = 'head';
const objectPrefix = 'o/';
const notePrefix = 'n/';
/** Limits of a part of many entries. A single entry may be larger. */
const partEntries = 500;
const partBytes = 2 * 1024 * 1024;

/** Written with every change. A leader may only write if `head` is still its own. */
export interface Head {
  /** A manager that does not know the format must not join. See `formatAfter`. */
  readonly format: 1 | 2;
  /** Grows with each leader. */
  readonly epoch: number;
  /** The leader's node ID. */
  readonly leader: string;
  /** The store's version, in decimal. */
  readonly version: string;
  readonly digest: string;
  /** Grows with each write, so that a leader recognizes its own. */
  readonly serial: number;
  /** The node IDs of all managers, also of one that is joining. */
  readonly managers: readonly string[];
}

const anyHeadShape = z.looseObject({ format: z.unknown() });
const headShape: z.ZodType<Head> = z.looseObject({
  format: z.literal([1, 2]),
  epoch: z.number(),
  leader: z.string(),
  version: z.string(),
  digest: z.string(),
  serial: z.number(),
  managers: z.array(z.string()),
});

/** Objects and notes that changed together. */
export interface Changes {
  readonly changes: readonly StoredChange[];
  readonly notes: readonly Note[];
}

export interface KeyChange {
  readonly key: string;
  /** undefined: the key is deleted. */
  readonly value: Uint8Array | undefined;
}

/** Format 2 begins with the first table that 0.5.0 does not know. That release stops following then, and cannot lead. */
export const formatAfter = (format: Head['format'], { changes }: Changes): Head['format'] =>
  changes.every(({ table }) => isSwarmkitTable(table)) ? format : 2;

export const encodeHead = (head: Head): KeyChange => ({ key: headKey, value: Buffer.from(JSON.stringify(head)) });

/** @throws Error if this version of Skein does not know the format. */
export function decodeHead(value: Uint8Array): Head {
  const head = anyHeadShape.parse(JSON.parse(Buffer.from(value).toString()));
  if (head.format !== 1 && head.format !== 2)
    throw new Error(`the managers' common store has format ${head.format}, but this program supports formats up to 2`);
  return headShape.parse(head);
}

export function encodeChanges({ changes, notes }: Changes, sealer: Sealer): KeyChange[] {
  return [
    ...changes.map(({ table, id, body }) => ({
      key: `${objectPrefix}${table}/${id}`,
      value: body && sealer.seal(body, `${table}/${id}`),
    })),
    ...notes.map(({ key, value }) => ({
      key: notePrefix + key,
      value: value === undefined ? undefined : Buffer.from(value),
    })),
  ];
}

/** @returns the changes, and `head` if it is among them. @throws Error for an unknown key or a damaged value. */
export function decodeChanges(entries: Iterable<KeyChange>, sealer: Sealer): Changes & { head: Head | undefined } {
  const changes: StoredChange[] = [];
  const notes: Note[] = [];
  let head: Head | undefined;
  for (const { key, value } of entries) {
    if (key === headKey && value) head = decodeHead(value);
    else if (key.startsWith(notePrefix))
      notes.push({ key: key.slice(notePrefix.length), value: value && Buffer.from(value).toString() });
    else if (key.startsWith(objectPrefix)) {
      const name = key.slice(objectPrefix.length);
      const slash = name.indexOf('/');
      const [table, id] = [name.slice(0, slash), name.slice(slash + 1)];
      changes.push({ table, id, body: value && sealer.open(value, name) });
    } else throw new Error(`the managers' common store contains an unknown key, ${key}`);
  }
  return { changes, notes, head };
}

/** @returns the net changes of consecutive commits: etcd accepts each key once in a transaction. */
export function mergeCommits(commits: readonly Commit[]): Changes {
  const changes = new Map<string, { change: StoredChange; existed: boolean }>();
  const notes = new Map<string, NoteChange>();
  for (const commit of commits) {
    commit.changes.forEach((change, index) => {
      const key = `${change.table}/${change.id}`;
      // Commits without events only encrypt existing objects again.
      const event = commit.events[index];
      const existed = changes.get(key)?.existed ?? (event === undefined || event.previous !== undefined);
      changes.set(key, { change, existed });
    });
    for (const note of commit.notes)
      notes.set(note.key, { ...note, previous: notes.has(note.key) ? notes.get(note.key)?.previous : note.previous });
  }
  return {
    changes: [...changes.values()].filter(({ change, existed }) => change.body || existed).map(({ change }) => change),
    notes: [...notes.values()].filter(({ value, previous }) => value !== undefined || previous !== undefined),
  };
}

/** Divides many entries into parts that fit into a transaction. */
export function* inParts<T>(entries: readonly T[], bytesOf: (entry: T) => number): Iterable<T[]> {
  let part: T[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (part.length === partEntries || (part.length > 0 && bytes + bytesOf(entry) > partBytes)) {
      yield part;
      [part, bytes] = [[], 0];
    }
    part.push(entry);
    bytes += bytesOf(entry);
  }
  if (part.length > 0) yield part;
}

/**
 * A fingerprint of the whole content. Managers with the same digest have the same objects and notes. BOUNDED by these: it
 * remembers eight bytes for each.
 */
export class ContentDigest {
  readonly #hashes = new Map<string, bigint>();
  #total = 0n;

  /** @returns the digest after `changes`, and a function that makes them. */
  after(changes: Changes): { digest: string; keep: () => void } {
    const hashes = hashesOf(changes);
    let total = this.#total;
    for (const [key, hash] of hashes) total ^= (this.#hashes.get(key) ?? 0n) ^ (hash ?? 0n);
    const keep = () => {
      for (const [key, hash] of hashes) {
        if (hash === undefined) this.#hashes.delete(key);
        else this.#hashes.set(key, hash);
      }
      this.#total = total;
    };
    return { digest: total.toString(16), keep };
  }

  /** @returns those changes that really change something. */
  effective({ changes, notes }: Changes): Changes {
    const hashes = hashesOf({ changes, notes });
    const differs = (key: string) => this.#hashes.get(key) !== hashes.get(key);
    return {
      changes: changes.filter(({ table, id }) => differs(objectKey(table, id))),
      notes: notes.filter(({ key }) => differs(notePrefix + key)),
    };
  }

  /** @returns what turns the present content into `content`, a complete one: what differs, and what is missing there. */
  difference(content: Changes): Changes {
    const missing = new Set(this.#hashes.keys());
    for (const key of hashesOf(content).keys()) missing.delete(key);
    const { changes, notes } = this.effective(content);
    const gone = decodeChanges(
      [...missing].map((key) => ({ key, value: undefined })),
      noSealer,
    );
    return { changes: [...gone.changes, ...changes], notes: [...gone.notes, ...notes] };
  }
}

const objectKey = (table: string, id: string): string => `${objectPrefix}${table}/${id}`;

const noSealer: Sealer = { seal: (plain) => plain, open: (sealed) => sealed };

/** @returns a number for each changed key; undefined for a deleted one. */
function hashesOf({ changes, notes }: Changes): Map<string, bigint | undefined> {
  const hashes = new Map<string, bigint | undefined>();
  for (const { table, id, body } of changes) hashes.set(objectKey(table, id), body && hash(objectKey(table, id), body));
  for (const { key, value } of notes)
    hashes.set(notePrefix + key, value === undefined ? undefined : hash(notePrefix + key, Buffer.from(value)));
  return hashes;
}

function hash(key: string, value: Uint8Array): bigint {
  return createHash('sha256').update(`${key}\0`).update(value).digest().readBigUInt64BE();
}
