/** A BPF ring buffer: records that programs send to this process (Documentation/bpf/ringbuf.rst). */
import { closeSync } from 'node:fs';
import { hasCode } from '../errors.ts';
import { duplicate, mapMemory, pageSize } from '../kernel/libc.ts';
import { DatagramReader } from '../readable.ts';
import { createMapDescriptor } from './map.ts';

const BPF_MAP_TYPE_RINGBUF = 27;
/** A record starts with its length and two flags, and is padded to the size of this header. */
const HEADER_SIZE = 8;
const BUSY = 0x8000_0000;
const DISCARDED = 0x4000_0000;

export interface RingHandlers {
  /** It must not throw. */
  record(bytes: Uint8Array): void;
  failed(error: Error): void;
}

/** It does not keep the process alive. While it is full, programs cannot add records. */
export class BpfRingBuffer implements Disposable {
  readonly fd: number;
  readonly #opened: DisposableStack;
  readonly #read: BigUint64Array;
  readonly #written: BigUint64Array;
  /** The kernel maps the data twice in a row, so that no record wraps around. */
  readonly #data: Buffer;

  /** @throws SystemError */
  constructor(name: string, handlers: RingHandlers) {
    using opened = new DisposableStack();
    const page = pageSize();
    const shape = { name, keySize: 0, valueSize: 0, maximumEntries: page };
    this.fd = opened.adopt(createMapDescriptor(BPF_MAP_TYPE_RINGBUF, shape), closeSync);
    this.#read = new BigUint64Array(opened.use(mapMemory(this.fd, 0, page, 'write')).bytes, 0, 1);
    const { bytes } = opened.use(mapMemory(this.fd, page, 3 * page, 'read'));
    this.#written = new BigUint64Array(bytes, 0, 1);
    this.#data = Buffer.from(bytes, page);
    // The event loop tries to receive from the descriptor whenever the buffer has records.
    const reader = DatagramReader.open(duplicate(this.fd), {
      message: () => {},
      overrun: () => {},
      failed: (error) => (hasCode(error, 'ENOTSOCK') ? this.#drain(handlers) : handlers.failed(error)),
    });
    reader.unref();
    opened.defer(() => reader.close());
    this.#opened = opened.move();
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }

  /** Takes only the records that are there now, so that busy programs cannot block the event loop. */
  #drain(handlers: RingHandlers): void {
    if (this.#opened.disposed) return;
    const size = BigInt(this.#data.length / 2);
    const end = Atomics.load(this.#written, 0);
    const records: Uint8Array[] = [];
    for (let position = Atomics.load(this.#read, 0); position < end;) {
      const start = Number(position % size);
      const header = Atomics.load(new Uint32Array(this.#data.buffer, this.#data.byteOffset + start, 1), 0);
      if (header & BUSY) break;
      const length = header & ~DISCARDED;
      const data = start + HEADER_SIZE;
      if (!(header & DISCARDED)) records.push(new Uint8Array(this.#data.subarray(data, data + length)));
      position += BigInt(HEADER_SIZE + Math.ceil(length / HEADER_SIZE) * HEADER_SIZE);
      Atomics.store(this.#read, 0, position);
    }
    for (const record of records) handlers.record(record);
  }
}
