/**
 * Types of the running kernel (BTF, Documentation/bpf/btf.rst): offsets of struct members, and names of enum values. They
 * differ between kernels, so BPF programs that read the kernel's structs need them.
 */
import { readFileSync } from 'node:fs';

const DIRECTORY = '/sys/kernel/btf';
const MAGIC = 0xeb9f;
const HEADER_SIZE = 24;
/** struct btf_type: name, information, size or type */
const TYPE_SIZE = 12;
const BITS_PER_BYTE = 8;

/** BTF_KIND_* that this file uses. */
const [STRUCT, UNION, ENUM, FUNC] = [4, 5, 6, 12];
/** Bytes after the type: a constant, and some for each of its `vlen` elements. */
const extraBytes: Readonly<Record<number, readonly [constant: number, each: number]>> = {
  1: [4, 0], // INT
  3: [12, 0], // ARRAY
  4: [0, 12], // STRUCT
  5: [0, 12], // UNION
  6: [0, 8], // ENUM
  13: [0, 8], // FUNC_PROTO
  14: [4, 0], // VAR
  15: [0, 12], // DATASEC
  17: [4, 0], // DECL_TAG
  19: [0, 12], // ENUM64
};

/** The kernel has no BTF (CONFIG_DEBUG_INFO_BTF), or not the type. */
export class BtfError extends Error {
  override readonly name = 'BtfError';
}

interface Type {
  readonly name: number;
  readonly kind: number;
  readonly count: number;
  /** Offset of the elements. */
  readonly elements: number;
}

export class Btf {
  readonly #bytes: Buffer;
  readonly #strings: number;
  /** By type ID, which starts at 1. */
  readonly #types: Type[];
  /** The kernel's, if these are a module's. Its IDs and strings continue those of the kernel. */
  readonly #base: Btf | undefined;

  private constructor(bytes: Buffer, base: Btf | undefined) {
    this.#bytes = bytes;
    this.#base = base;
    if (bytes.length < HEADER_SIZE || bytes.readUInt16LE(0) !== MAGIC) throw new BtfError('not a BTF file');
    const [headerSize, typeOffset, typeLength, stringOffset] = [4, 8, 12, 16].map((at) => bytes.readUInt32LE(at));
    this.#strings = (headerSize ?? 0) + (stringOffset ?? 0);
    const start = (headerSize ?? 0) + (typeOffset ?? 0);
    this.#types = [...typesOf(bytes, start, start + (typeLength ?? 0))];
  }

  /**
   * Reads the running kernel's types. That takes about 70 ms, so keep the result, or what you need of it.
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
    const base = this.#base;
    // The header has the size of the strings at byte 20.
    const shared = base === undefined ? 0 : base.#bytes.readUInt32LE(20);
    const nameAt = (at: number): string =>
      base !== undefined && at < shared ? base.#text(at) : this.#text(at - shared);
    const index = this.#types.findIndex((type) => type.kind === FUNC && nameAt(type.name) === name);
    return index < 0 ? undefined : (base === undefined ? 0 : base.#types.length) + index + 1;
  }

  /** Returns the offset of a member in bytes, also within anonymous structs. @throws BtfError if there is none. */
  offset(struct: string, member: string): number {
    const type = this.#find([STRUCT, UNION], struct);
    const bits = type && this.#memberBits(type, member);
    if (bits === undefined) throw new BtfError(`this kernel has no member ${member} in struct ${struct}`);
    return bits / BITS_PER_BYTE;
  }

  /** Returns the names of an enum by value, or an empty map if the kernel has no such enum. */
  enumNames(name: string): Map<number, string> {
    const names = new Map<number, string>();
    const type = this.#find([ENUM], name);
    for (let index = 0; index < (type?.count ?? 0); index++) {
      const at = (type?.elements ?? 0) + index * 8;
      names.set(this.#bytes.readInt32LE(at + 4), this.#text(this.#bytes.readUInt32LE(at)));
    }
    return names;
  }

  #find(kinds: readonly number[], name: string): Type | undefined {
    const wanted = Buffer.from(`${name}\0`);
    const isNamed = (at: number): boolean =>
      this.#bytes.compare(wanted, 0, wanted.length, this.#strings + at, this.#strings + at + wanted.length) === 0;
    return this.#types.find((type) => kinds.includes(type.kind) && type.count > 0 && isNamed(type.name));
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
      const anonymous = this.#types[(id ?? 0) - 1];
      const inside = anonymous && [STRUCT, UNION].includes(anonymous.kind) && this.#memberBits(anonymous, member);
      if (typeof inside === 'number') return bits + inside;
    }
    return undefined;
  }

  #text(offset: number): string {
    const start = this.#strings + offset;
    return this.#bytes.toString('latin1', start, this.#bytes.indexOf(0, start));
  }
}

function readTypes(name: string): Buffer {
  try {
    return readFileSync(`${DIRECTORY}/${name}`);
  } catch (cause) {
    throw new BtfError(`cannot read the kernel's types from ${DIRECTORY}/${name}`, { cause });
  }
}

function* typesOf(bytes: Buffer, start: number, end: number): Generator<Type> {
  for (let at = start; at < end; ) {
    const information = bytes.readUInt32LE(at + 4);
    const [kind, count] = [(information >>> 24) & 0x1f, information & 0xffff];
    const elements = at + TYPE_SIZE;
    yield { name: bytes.readUInt32LE(at), kind, count, elements };
    const [constant, each] = extraBytes[kind] ?? [0, 0];
    at = elements + constant + each * count;
  }
}
