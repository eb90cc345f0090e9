/** The files of etcd's write-ahead log: records in frames, with a running checksum. */
import { closeSync, openSync, readSync } from 'node:fs';
import { crc32c } from 'node:zlib';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { BinaryReader } from '@bufbuild/protobuf/wire';
import { type LogRecord, LogRecord_Type, LogRecordSchema } from './gen/raft_pb.js';

/** A frame begins with the record's length in seven bytes, and one byte for its padding. It ends at a multiple of eight. */
const headerBytes = 8;
const isPadded = 0x80;
/** swarmkit's transactions have at most 1.5 MB. */
const maxRecordBytes = 32 * 1024 * 1024;
const sectorBytes = 512;
const dataField = 3;
const zeros = Buffer.alloc(1024 * 1024);

const paddingOf = (length: number): number => -length & 7;
const isZero = (bytes: Buffer): boolean => bytes.equals(zeros.subarray(0, bytes.length));

/** @param crc the checksum that the previous file ended with. */
export function encodeLogFile(records: readonly Pick<LogRecord, 'type' | 'data'>[], crc = 0): Buffer {
  const frames = [{ type: LogRecord_Type.CRC, data: new Uint8Array() }, ...records].flatMap(({ type, data }) => {
    crc = crc32c(data, crc);
    const record = toBinary(LogRecordSchema, create(LogRecordSchema, { type, crc, data }));
    return [headerOf(record.length), record, Buffer.alloc(paddingOf(record.length))];
  });
  return Buffer.concat(frames);
}

function headerOf(length: number): Buffer {
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32LE(length);
  if (paddingOf(length) > 0) header[headerBytes - 1] = isPadded | paddingOf(length);
  return header;
}

/** One file of a log, read a record at a time. dockerd may append to it meanwhile. */
export class LogFile implements Disposable {
  readonly #descriptor: number;
  /** Undefined before the first record of the first file, whose predecessors may be deleted. */
  crc: number | undefined;

  constructor(path: string, crc: number | undefined) {
    this.#descriptor = openSync(path, 'r');
    this.crc = crc;
  }

  /**
   * @param isLast allows a last record that a crash has torn. dockerd never confirmed that change.
   * @throws Error for any other damage.
   */
  *records(isLast: boolean): Generator<LogRecord> {
    for (let offset = 0; ;) {
      let frame = this.#frame(offset);
      if (!frame.record) {
        const mayEnd = offset > 0 && (frame.problem === 'end' || (frame.problem === 'torn' && isLast));
        if (mayEnd && this.#isZeroFrom(frame.end)) return;
        // dockerd may have completed the record since it was read.
        frame = this.#frame(offset);
        if (!frame.record) throw new Error(`the record at byte ${offset} cannot be read`);
      }
      this.crc = frame.record.crc;
      yield frame.record;
      offset = frame.end;
    }
  }

  [Symbol.dispose](): void {
    closeSync(this.#descriptor);
  }

  #frame(offset: number): { end: number; record?: LogRecord; problem?: 'end' | 'torn' | 'damaged' } {
    const header = this.#read(offset, headerBytes);
    const start = offset + headerBytes;
    if (isZero(header)) return { end: start, problem: 'end' };
    if (header.length < headerBytes) return { end: start, problem: 'torn' };
    const length = header.readUInt32LE();
    if (length > maxRecordBytes || !header.equals(headerOf(length))) return { end: start, problem: 'damaged' };
    const end = start + length + paddingOf(length);
    const body = this.#read(start, length);
    const record = body.length === length ? this.#decode(body) : undefined;
    if (record) return { end, record };
    // A wrong length could hide all later records in one that looks torn.
    const isTorn = (ownLength(body) ?? length) === length && (body.length < length || hasZeroSector(body, start));
    return { end, problem: isTorn ? 'torn' : 'damaged' };
  }

  /** @returns undefined if the record is not intact. */
  #decode(body: Buffer): LogRecord | undefined {
    let record: LogRecord;
    try {
      record = fromBinary(LogRecordSchema, body);
    } catch {
      return undefined;
    }
    const isFirst = this.crc === undefined && record.type === LogRecord_Type.CRC;
    return isFirst || record.crc === crc32c(record.data, this.crc) ? record : undefined;
  }

  #isZeroFrom(offset: number): boolean {
    for (let at = offset; ; at += zeros.length) {
      const bytes = this.#read(at, zeros.length);
      if (bytes.length === 0) return true;
      if (!isZero(bytes)) return false;
    }
  }

  #read(offset: number, length: number): Buffer {
    const buffer = Buffer.allocUnsafe(length);
    return buffer.subarray(0, readSync(this.#descriptor, buffer, 0, length, offset));
  }
}

/** @returns a record's length as its own first fields give it; undefined if these are missing. */
function ownLength(body: Buffer): number | undefined {
  const reader = new BinaryReader(body);
  try {
    for (let [field, type] = reader.tag(); field !== dataField; [field, type] = reader.tag()) reader.skip(type);
    const length = reader.uint32();
    return body[reader.pos - 1] === 0 ? undefined : reader.pos + length;
  } catch {
    return undefined;
  }
}

/** The file is filled with zeros in advance, and a disk writes whole sectors. */
function hasZeroSector(body: Buffer, offset: number): boolean {
  for (let at = -(offset % sectorBytes); at < body.length; at += sectorBytes)
    if (isZero(body.subarray(Math.max(at, 0), at + sectorBytes))) return true;
  return false;
}
