/** BPF maps: tables shared between programs in the kernel and processes. Keys and values have fixed sizes. */
import { closeSync } from 'node:fs';
import { hasCode, ignoring } from '../errors.ts';
import { closeOnError } from '../kernel/libc.ts';
import { attempt, call, commands, decodeName, encodeName, mapInfo } from './bpf.ts';

/**
 * enum bpf_map_type, linux/bpf.h: the supported types. Per-CPU maps are not among them: they have one value per CPU.
 */
export const mapTypes = { hash: 1, array: 2, 'lru-hash': 9 } as const;
export type BpfMapType = keyof typeof mapTypes;

/** BPF_F_NO_PREALLOC: allocate memory when entries are added. */
export const BPF_F_NO_PREALLOC = 1;
/** Entries that one call of a dump requests. */
const DUMP_BATCH = 256;
/** The position in a dump: a u32 for a hash, a key for an array. */
const CURSOR_SIZE = 8;

export interface BpfMapSpec {
  readonly name: string;
  readonly type: BpfMapType;
  readonly keySize: number;
  readonly valueSize: number;
  readonly maximumEntries: number;
  /** BPF_F_* */
  readonly flags?: number;
}

export type BpfEntry = readonly [key: Uint8Array, value: Uint8Array];

export class BpfMap implements Disposable {
  readonly spec: BpfMapSpec;
  readonly fd: number;
  #open = true;

  private constructor(spec: BpfMapSpec, fd: number) {
    this.spec = spec;
    this.fd = fd;
  }

  /** Creates a map. It exists until this object and all programs that use it are gone. @throws SystemError */
  static create(spec: BpfMapSpec): BpfMap {
    return new BpfMap(spec, createMapDescriptor(mapTypes[spec.type], spec));
  }

  /** Opens a map by its ID. Returns undefined if it is gone, or its type is not supported. */
  static byId(id: number): BpfMap | undefined {
    const fd = ignoring(['ENOENT'], () => call(commands.mapById, { id }, String(id)).result);
    if (fd === undefined) return undefined;
    const spec = closeOnError(fd, () => specOf(fd));
    if (spec !== undefined) return new BpfMap(spec, fd);
    closeSync(fd);
    return undefined;
  }

  /** Returns the value, or undefined if there is no such key. Equivalent to `bpftool map lookup`. */
  get(key: Uint8Array): Uint8Array | undefined {
    const value = new Uint8Array(new ArrayBuffer(this.spec.valueSize));
    const stableKey = this.#key(key);
    return ignoring(['ENOENT'], () => {
      call(commands.mapLookup, { mapFd: this.fd, key: stableKey, value: value }, this.spec.name);
      return value;
    });
  }

  /** Adds or replaces an entry. Equivalent to `bpftool map update`. @throws SystemError E2BIG if the map is full. */
  set(key: Uint8Array, value: Uint8Array): void {
    const stableKey = this.#key(key);
    const stableValue = this.#value(value);
    const { fd: mapFd, spec } = this;
    call(commands.mapUpdate, { mapFd, key: stableKey, value: stableValue }, spec.name);
  }

  /** Writes several entries in one call. If one fails, those before it are written. @throws SystemError */
  setAll(entries: readonly BpfEntry[]): void {
    if (entries.length === 0) return;
    const keys = concatenate(entries.map(([key]) => this.#sized('key', key)));
    const values = concatenate(entries.map(([, value]) => this.#sized('value', value)));
    const { fd: mapFd, spec } = this;
    const count = entries.length;
    call(commands.mapUpdateBatch, { mapFd, count, keys: keys, values: values }, spec.name);
  }

  /** Deletes an entry and returns whether it existed. Equivalent to `bpftool map delete`. */
  delete(key: Uint8Array): boolean {
    const stableKey = this.#key(key);
    try {
      call(commands.mapDelete, { mapFd: this.fd, key: stableKey }, this.spec.name);
      return true;
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return false;
      throw error;
    }
  }

  /**
   * Lists all entries. Those that change in the meantime may be missing or appear twice. Equivalent to `bpftool map
   * dump`.
   */
  entries(): BpfEntry[] {
    const { keySize, valueSize, name } = this.spec;
    const found: BpfEntry[] = [];
    const cursor = new Uint8Array(new ArrayBuffer(Math.max(CURSOR_SIZE, keySize)));
    let inBatch: Uint8Array | undefined;
    let size = DUMP_BATCH;
    for (;;) {
      const keys = new Uint8Array(new ArrayBuffer(size * keySize));
      const values = new Uint8Array(new ArrayBuffer(size * valueSize));
      const { error, answer } = attempt(
        commands.mapLookupBatch,
        {
          mapFd: this.fd,
          ...(inBatch && { inBatch }),
          outBatch: cursor,
          keys: keys,
          values: values,
          count: size,
        },
        name,
      );
      // ENOSPC: one bucket of the hash has more entries than were requested.
      if (hasCode(error, 'ENOSPC')) {
        size *= 2;
        continue;
      }
      const isLast = hasCode(error, 'ENOENT');
      if (error !== undefined && !isLast) throw error;
      for (let entry = 0; entry < answer.count; entry++) {
        const key = keys.slice(entry * keySize, (entry + 1) * keySize);
        found.push([key, values.slice(entry * valueSize, (entry + 1) * valueSize)]);
      }
      if (isLast) return found;
      inBatch = cursor;
    }
  }

  /** Closes the descriptor. Programs that use the map keep it. Safe to call again. */
  [Symbol.dispose](): void {
    if (!this.#open) return;
    this.#open = false;
    closeSync(this.fd);
  }

  #key(key: Uint8Array): Uint8Array {
    return stable(this.#sized('key', key));
  }

  #value(value: Uint8Array): Uint8Array {
    return stable(this.#sized('value', value));
  }

  #sized(what: 'key' | 'value', bytes: Uint8Array): Uint8Array {
    const size = what === 'key' ? this.spec.keySize : this.spec.valueSize;
    if (bytes.length !== size)
      throw new RangeError(`map ${this.spec.name}: a ${what} has ${size} bytes, not ${bytes.length}`);
    return bytes;
  }
}

export type MapShape = Omit<BpfMapSpec, 'type'>;

/** Creates a map of any type. The caller closes the descriptor. @throws SystemError */
export function createMapDescriptor(type: number, shape: MapShape): number {
  const { name, keySize, valueSize, maximumEntries, flags = 0 } = shape;
  const { nameLow, nameHigh } = encodeName(name);
  const [name0 = 0, name1 = 0, name2 = 0, name3 = 0] = new Uint32Array(new BigUint64Array([nameLow, nameHigh]).buffer);
  const { result } = call(
    commands.mapCreate,
    { type, keySize, valueSize, maximumEntries, flags, name0, name1, name2, name3 },
    name,
  );
  return result;
}

function specOf(fd: number): BpfMapSpec | undefined {
  const info = new Uint8Array(new ArrayBuffer(mapInfo.size));
  call(commands.objectInfo, { fd, infoSize: info.length, info });
  const known = mapInfo.decode(info);
  const { keySize, valueSize, maximumEntries, flags } = known;
  const type = Object.entries(mapTypes).find(([, number]) => number === known.type)?.[0] as BpfMapType | undefined;
  return type && { name: decodeName(known), type, keySize, valueSize, maximumEntries, flags };
}

/** Copies the bytes to a buffer of their own, whose address does not change. */
function stable(bytes: Uint8Array): Uint8Array {
  const copy = new Uint8Array(new ArrayBuffer(bytes.length));
  copy.set(bytes);
  return copy;
}

function concatenate(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(new ArrayBuffer(parts.reduce((sum, part) => sum + part.length, 0)));
  let offset = 0;
  for (const part of parts) {
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
}
