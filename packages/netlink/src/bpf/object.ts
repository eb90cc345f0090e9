/**
 * Loads the object files of `clang -target bpf -c`: ELF files with one program in each executable section, and maps
 * like
 *
 *     struct { __u32 type, key_size, value_size, max_entries, map_flags; } peers __attribute__((section("maps")));
 *
 * A per-CPU array is a program's own memory: each loaded program gets a new one, which no process can read.
 * Nothing else is supported: no own functions that are not inlined, no global variables.
 */
import { closeSync } from 'node:fs';
import type { KernelFunctions } from './kernel-functions.ts';
import { BpfMap, type BpfMapType, createMapDescriptor, type MapShape, mapTypes } from './map.ts';
import { BpfProgram, type BpfProgramKind, INSTRUCTION_SIZE } from './program.ts';
import type { BpfRingBuffer } from './ring-buffer.ts';

/** The file is not a BPF object, or uses an unsupported feature. */
export class BpfObjectError extends Error {
  override readonly name = 'BpfObjectError';
}

// elf.h, 64 bit, little-endian
const MAGIC = 0x464c457f;
/** EI_CLASS and EI_DATA as one number: ELFCLASS64, ELFDATA2LSB */
const CLASS_64_LITTLE_ENDIAN = 0x0201;
const EM_BPF = 247;
const SHT_PROGBITS = 1;
const SHT_SYMTAB = 2;
const SHT_REL = 9;
const SHF_EXECINSTR = 4n;
const SHT_NOBITS = 8;
const FILE_HEADER_SIZE = 64;
const SECTION_HEADER_SIZE = 64;
const SYMBOL_SIZE = 24;
const RELOCATION_SIZE = 16;
const STT_FUNC = 2;
/** R_BPF_64_64: the relocation of a 64-bit load */
const R_BPF_64_64 = 1n;
/** R_BPF_64_32: that of a call */
const R_BPF_64_32 = 10n;
const SHN_UNDEF = 0;
// linux/bpf.h
const BPF_PSEUDO_KFUNC_CALL = 2;
const BPF_LD_IMM64 = 0x18;
const BPF_PSEUDO_MAP_FD = 1;
const BPF_MAP_TYPE_PERCPU_ARRAY = 6;
/** The fields of the map struct above. */
const MAP_DEFINITION_SIZE = 20;

interface Section {
  readonly name: string;
  readonly type: number;
  readonly flags: bigint;
  readonly info: number;
  readonly link: number;
  readonly bytes: Buffer;
}

interface Symbol64 {
  readonly name: string;
  readonly type: number;
  readonly section: number;
  readonly value: number;
}

/** A map or program in the file. */
interface Definition {
  readonly name: string;
  readonly bytes: Buffer;
}

interface ProgramDefinition extends Definition {
  /** Instructions that use a map, by their offset in `bytes`. */
  readonly references: readonly { readonly offset: number; readonly map: string }[];
  /** The same for calls of the kernel's functions. */
  readonly calls: readonly { readonly offset: number; readonly name: string }[];
}

/** A parsed object file. Nothing is loaded into the kernel until a map or program is requested. */
export class BpfObject {
  readonly #maps: ReadonlyMap<string, Definition>;
  readonly #programs: ReadonlyMap<string, ProgramDefinition>;
  readonly #license: string;

  /** @throws BpfObjectError */
  constructor(file: Uint8Array) {
    const sections = readSections(Buffer.from(file));
    const symbols = readSymbols(sections);
    const mapSection = sections.findIndex(({ name }) => name === 'maps');
    const inMaps = symbols.filter(({ section, name }) => section === mapSection && name !== '');
    this.#maps = new Map(inMaps.map((symbol) => [symbol.name, mapDefinition(sections[mapSection], symbol)]));
    this.#programs = new Map(
      sections.flatMap((section, index) =>
        isProgram(section) ? [programDefinition(sections, symbols, index, this.#maps)] : [],
      ),
    );
    const license = sections.find(({ name }) => name === 'license')?.bytes.toString('latin1') ?? '';
    this.#license = license.replace(/\0.*$/s, '');
  }

  /** Names of the maps in the file, except per-CPU arrays. */
  get mapNames(): string[] {
    return [...this.#maps.values()].filter((map) => !isPerCpu(map)).map(({ name }) => name);
  }

  /** Names of the programs (C functions) in the file. */
  get programNames(): string[] {
    return [...this.#programs.keys()];
  }

  /** Creates one of the file's maps, by default with the size in the file. @throws BpfObjectError, SystemError */
  createMap(name: string, maximumEntries?: number): BpfMap {
    const definition = this.#maps.get(name);
    if (definition === undefined) throw new BpfObjectError(`no map ${name} in the object`);
    const number = definition.bytes.readUInt32LE(0);
    const type = Object.entries(mapTypes).find(([, value]) => value === number)?.[0] as BpfMapType | undefined;
    if (type === undefined) throw new BpfObjectError(`map ${name}: type ${number} is not supported`);
    return BpfMap.create({ ...shapeOf(definition), type, ...(maximumEntries !== undefined && { maximumEntries }) });
  }

  /**
   * Loads one of the file's programs. Equivalent to `bpftool prog load`.
   * @param maps by name; all that the program uses, except per-CPU arrays.
   * @param functions needed if the program calls functions of the kernel by name.
   * @throws BpfObjectError if a map is missing; BpfVerifierError if the kernel refuses the program.
   */
  loadProgram(
    name: string,
    maps: ReadonlyMap<string, BpfMap | BpfRingBuffer>,
    kind: BpfProgramKind = 'traffic-control',
    functions?: KernelFunctions,
  ): BpfProgram {
    const definition = this.#programs.get(name);
    if (definition === undefined) throw new BpfObjectError(`no program ${name} in the object`);
    const instructions = Buffer.from(definition.bytes);
    using opened = new DisposableStack();
    const own = new Map(
      [...this.#maps.values()]
        .filter((map) => isPerCpu(map) && definition.references.some((reference) => reference.map === map.name))
        .map((map) => [
          map.name,
          opened.adopt(createMapDescriptor(BPF_MAP_TYPE_PERCPU_ARRAY, shapeOf(map)), closeSync),
        ]),
    );
    for (const { offset, map: mapName } of definition.references) {
      const fd = own.get(mapName) ?? maps.get(mapName)?.fd;
      if (fd === undefined) throw new BpfObjectError(`program ${name} needs map ${mapName}`);
      const registers = instructions.readUInt8(offset + 1) & 0x0f;
      instructions.writeUInt8(registers | (BPF_PSEUDO_MAP_FD << 4), offset + 1);
      instructions.writeInt32LE(fd, offset + 4);
    }
    const moduleFd = functions?.moduleFd;
    for (const { offset, name: called } of definition.calls) {
      if (functions === undefined) throw new BpfObjectError(`program ${name} needs the kernel's function ${called}`);
      instructions.writeUInt8(BPF_PSEUDO_KFUNC_CALL << 4, offset + 1);
      instructions.writeInt16LE(moduleFd === undefined ? 0 : 1, offset + 2);
      instructions.writeInt32LE(functions.id(called), offset + 4);
    }
    return BpfProgram.load({ name, instructions, license: this.#license, kind, moduleFd });
  }
}

const isPerCpu = ({ bytes }: Definition): boolean => bytes.readUInt32LE(0) === BPF_MAP_TYPE_PERCPU_ARRAY;

const shapeOf = ({ name, bytes }: Definition): MapShape => ({
  name,
  keySize: bytes.readUInt32LE(4),
  valueSize: bytes.readUInt32LE(8),
  maximumEntries: bytes.readUInt32LE(12),
  flags: bytes.readUInt32LE(16),
});

function readSections(file: Buffer): Section[] {
  // Elf64_Ehdr: e_ident, e_machine at 18, e_shoff at 40, e_shentsize at 58, e_shnum, e_shstrndx.
  if (
    file.length < FILE_HEADER_SIZE ||
    file.readUInt32LE(0) !== MAGIC ||
    file.readUInt16BE(4) !== CLASS_64_LITTLE_ENDIAN
  ) {
    throw new BpfObjectError('not a 64-bit little-endian ELF file');
  }
  if (file.readUInt16LE(18) !== EM_BPF) throw new BpfObjectError('an ELF file, but not for BPF');
  const start = Number(file.readBigUInt64LE(40));
  const size = file.readUInt16LE(58);
  const headers = Array.from({ length: file.readUInt16LE(60) }, (_, index) => {
    const header = slice(file, start + index * size, SECTION_HEADER_SIZE);
    const type = header.readUInt32LE(4);
    const offset = Number(header.readBigUInt64LE(24));
    const length = type === SHT_NOBITS ? 0 : Number(header.readBigUInt64LE(32));
    return {
      nameOffset: header.readUInt32LE(0),
      type,
      flags: header.readBigUInt64LE(8),
      link: header.readUInt32LE(40),
      info: header.readUInt32LE(44),
      bytes: slice(file, offset, length),
    };
  });
  const names = headers[file.readUInt16LE(62)]?.bytes ?? Buffer.alloc(0);
  return headers.map(({ nameOffset, ...section }) => ({ ...section, name: textAt(names, nameOffset) }));
}

function readSymbols(sections: readonly Section[]): Symbol64[] {
  const table = sections.find(({ type }) => type === SHT_SYMTAB);
  if (table === undefined) throw new BpfObjectError('no symbols in the object');
  const names = sections[table.link]?.bytes ?? Buffer.alloc(0);
  return Array.from({ length: Math.floor(table.bytes.length / SYMBOL_SIZE) }, (_, index) => {
    const symbol = slice(table.bytes, index * SYMBOL_SIZE, SYMBOL_SIZE);
    return {
      name: textAt(names, symbol.readUInt32LE(0)),
      type: symbol.readUInt8(4) & 0x0f,
      section: symbol.readUInt16LE(6),
      value: Number(symbol.readBigUInt64LE(8)),
    };
  });
}

const isProgram = ({ type, flags, bytes }: Section): boolean =>
  type === SHT_PROGBITS && (flags & SHF_EXECINSTR) !== 0n && bytes.length > 0;

function mapDefinition(section: Section | undefined, { name, value }: Symbol64): Definition {
  return { name, bytes: slice(section?.bytes ?? Buffer.alloc(0), value, MAP_DEFINITION_SIZE) };
}

function programDefinition(
  sections: readonly Section[],
  symbols: readonly Symbol64[],
  index: number,
  maps: ReadonlyMap<string, Definition>,
): [string, ProgramDefinition] {
  const section = sections[index];
  const functions = symbols.filter((symbol) => symbol.section === index && symbol.type === STT_FUNC);
  const [first, second] = functions;
  if (section === undefined || first === undefined || second !== undefined) {
    throw new BpfObjectError(`section ${section?.name} has ${functions.length} functions instead of one`);
  }
  const relocations = sections.filter(({ type, info }) => type === SHT_REL && info === index);
  const uses = relocations.flatMap(({ bytes }) =>
    Array.from({ length: Math.floor(bytes.length / RELOCATION_SIZE) }, (_, entry) => {
      const offset = Number(bytes.readBigUInt64LE(entry * RELOCATION_SIZE));
      const information = bytes.readBigUInt64LE(entry * RELOCATION_SIZE + 8);
      const symbol = symbols[Number(information >> 32n)];
      const map = symbol?.name ?? '';
      if ((information & 0xffffffffn) === R_BPF_64_32 && symbol?.section === SHN_UNDEF) return { offset, name: map };
      const isWideLoad =
        section.bytes.length >= offset + 2 * INSTRUCTION_SIZE && section.bytes[offset] === BPF_LD_IMM64;
      if ((information & 0xffffffffn) !== R_BPF_64_64 || !isWideLoad || !maps.has(map)) {
        throw new BpfObjectError(`${first.name} refers to ${map || 'an unnamed symbol'}, which is not a map`);
      }
      return { offset, map };
    }),
  );
  const references = uses.flatMap(({ offset, map }) => (map === undefined ? [] : { offset, map }));
  const calls = uses.flatMap(({ offset, name }) => (name === undefined ? [] : { offset, name }));
  return [first.name, { name: first.name, bytes: section.bytes, references, calls }];
}

function slice(bytes: Buffer, offset: number, length: number): Buffer {
  if (offset + length > bytes.length) throw new BpfObjectError('the object file is truncated');
  return bytes.subarray(offset, offset + length);
}

function textAt(bytes: Buffer, offset: number): string {
  const end = bytes.indexOf(0, offset);
  return bytes.toString('latin1', offset, end < 0 ? bytes.length : end);
}
