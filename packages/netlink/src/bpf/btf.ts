/**
 * Types of the running kernel (BTF, Documentation/bpf/btf.rst): offsets of struct members, and names of enum values. They
 * differ between kernels, so BPF programs that read the kernel's structs need them.
 */
import { readFileSync } from 'node:fs';

const DIRECTORY = '/sys/kernel/btf';
const MAGIC = 0xeb9f;
const HEADER_SIZE = 24;
/** struct btf_type: name, information, size or type */
const TYPE_WORDS = 3;
const WORD_SIZE = 4;
const BITS_PER_BYTE = 8;

/** BTF_KIND_* that this file uses. */
const [STRUCT, UNION, ENUM, FUNC] = [4, 5, 6, 12];
/** Words after a type, by its kind: INT, ARRAY, VAR, DECL_TAG. */
const extraWords: Readonly<Record<number, number>> = { 1: 1, 3: 3, 14: 1, 17: 1 };
/** The same for each of its `vlen` elements: STRUCT, UNION, ENUM, FUNC_PROTO, DATASEC, ENUM64. */
const elementWords: Readonly<Record<number, number>> = { 4: 3, 5: 3, 6: 2, 13: 2, 15: 3, 19: 3 };

/** The kernel has no BTF (CONFIG_DEBUG_INFO_BTF), or not the type. */
export class BtfError extends Error {
  override readonly name = 'BtfError';
}

interface Type {
  /** Its ID, less one and less those of the base. */
  readonly index: number;
  readonly kind: number;
  readonly count: number;
  /** Offset of the elements. */
  readonly elements: number;
}

/** A kernel has over 100,000 types, so the searches are left to `indexOf`. */
export class Btf {
  readonly #bytes: Buffer;
  readonly #strings: Buffer;
  /** By a type's index: the offset of its name in the strings, and its own offset in the file. */
  readonly #types: { readonly names: Uint32Array; readonly starts: Uint32Array };
  /** The kernel's, if these are a module's. Its IDs and strings continue those of the kernel. */
  readonly #base: Btf | undefined;

  private constructor(bytes: Buffer, base: Btf | undefined) {
    this.#bytes = bytes;
    this.#base = base;
    if (bytes.length < HEADER_SIZE || bytes.readUInt16LE(0) !== MAGIC) throw new BtfError('not a BTF file');
    const headerSize = bytes.readUInt32LE(4);
    const section = (at: number): [start: number, end: number] => {
      const start = headerSize + bytes.readUInt32LE(at);
      return [start, start + bytes.readUInt32LE(at + WORD_SIZE)];
    };
    this.#types = indexTypes(bytes, ...section(8));
    this.#strings = bytes.subarray(...section(16));
  }

  /**
   * Reads the running kernel's types. They are megabytes, so keep only what you need of them.
   * @throws BtfError if the kernel has none.
   */
  static ofKernel(): Btf {
    return new Btf(readTypes('vmlinux'), undefined);
  }

  /** Reads the types of a loaded module. The result only knows `functionId`. @throws BtfError if it has none. */
  withModule(name: string): Pick<Btf, 'functionId'> {
    return new Btf(readTypes(name), this);
  }

  /** Returns the type ID of a function, or undefined if there is none of this name. */
  functionId(name: string): number | undefined {
    const type = this.#find(name, ({ kind }) => kind === FUNC);
    const base = this.#base;
    return type && (base === undefined ? 0 : base.#types.names.length) + type.index + 1;
  }

  /** Returns the offset of a member in bytes, also within anonymous structs. @throws BtfError if there is none. */
  offset(struct: string, member: string): number {
    const type = this.#find(struct, hasMembers);
    const bits = type && this.#memberBits(type, member);
    if (bits === undefined) throw new BtfError(`this kernel has no member ${member} in struct ${struct}`);
    return bits / BITS_PER_BYTE;
  }

  /** Returns the names of an enum by value, or an empty map if the kernel has no such enum. */
  enumNames(name: string): Map<number, string> {
    const names = new Map<number, string>();
    const type = this.#find(name, ({ kind, count }) => kind === ENUM && count > 0);
    for (let index = 0; index < (type?.count ?? 0); index++) {
      const at = (type?.elements ?? 0) + index * 8;
      names.set(this.#bytes.readInt32LE(at + 4), this.#text(this.#bytes.readUInt32LE(at)));
    }
    return names;
  }

  /** @returns the first type of this name that matches. */
  #find(name: string, matches: (type: Type) => boolean): Type | undefined {
    const indexes = this.#nameOffsets(name).flatMap((offset) =>
      allIndexes((from) => this.#types.names.indexOf(offset, from)),
    );
    return indexes
      .sort((a, b) => a - b)
      .flatMap((index) => this.#type(index) ?? [])
      .find(matches);
  }

  /** A name may be the end of a longer one. */
  #nameOffsets(name: string): number[] {
    const own = allIndexes((from) => this.#strings.indexOf(`${name}\0`, from, 'latin1'));
    const base = this.#base;
    return base === undefined ? own : [...base.#nameOffsets(name), ...own.map((at) => base.#strings.length + at)];
  }

  #type(index: number): Type | undefined {
    const start = this.#types.starts[index];
    if (start === undefined) return undefined;
    const information = this.#bytes.readUInt32LE(start + WORD_SIZE);
    return {
      index,
      kind: (information >>> 24) & 0x1f,
      count: information & 0xffff,
      elements: start + TYPE_WORDS * WORD_SIZE,
    };
  }

  #memberBits({ elements, count }: Type, member: string): number | undefined {
    for (let index = 0; index < count; index++) {
      const at = elements + index * 12;
      const [name, id, offset] = [0, 4, 8].map((field) => this.#bytes.readUInt32LE(at + field));
      // The upper byte is the size of a bit field, or 0.
      const bits = (offset ?? 0) & 0xffffff;
      if (name !== 0) {
        if (this.#text(name ?? 0) === member) return bits;
        continue;
      }
      const anonymous = this.#type((id ?? 0) - 1);
      const inside = anonymous && hasMembers(anonymous) && this.#memberBits(anonymous, member);
      if (typeof inside === 'number') return bits + inside;
    }
    return undefined;
  }

  #text(offset: number): string {
    return this.#strings.toString('latin1', offset, this.#strings.indexOf(0, offset));
  }
}

function readTypes(name: string): Buffer {
  try {
    return readFileSync(`${DIRECTORY}/${name}`);
  } catch (cause) {
    throw new BtfError(`cannot read the kernel's types from ${DIRECTORY}/${name}`, { cause });
  }
}

const hasMembers = ({ kind, count }: Type): boolean => (kind === STRUCT || kind === UNION) && count > 0;

function allIndexes(indexFrom: (from: number) => number): number[] {
  const indexes: number[] = [];
  for (let at = indexFrom(0); at >= 0; at = indexFrom(at + 1)) indexes.push(at);
  return indexes;
}

function indexTypes(bytes: Buffer, start: number, end: number): { names: Uint32Array; starts: Uint32Array } {
  const words = new Uint32Array(bytes.buffer, bytes.byteOffset + start, (end - start) / WORD_SIZE);
  const [names, starts] = [new Uint32Array(words.length / TYPE_WORDS), new Uint32Array(words.length / TYPE_WORDS)];
  let count = 0;
  for (let at = 0; at < words.length; count++) {
    names[count] = words[at] ?? 0;
    starts[count] = start + at * WORD_SIZE;
    const information = words[at + 1] ?? 0;
    const kind = (information >>> 24) & 0x1f;
    at += TYPE_WORDS + (extraWords[kind] ?? 0) + (elementWords[kind] ?? 0) * (information & 0xffff);
  }
  return { names: names.subarray(0, count), starts: starts.subarray(0, count) };
}
