/**
 * Moves bytes between connections in reused buffers. With a new buffer for each read, as `pipe` has it, the daemon spends more
 * time on garbage than on the bytes.
 */
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { notePassed } from '../../base/host/garbage.ts';

const slabBytes = 128 * 1024;
/** An outlet pauses its source while it holds this many slabs. */
const heldSlabs = 3;
const maximumSpares = 16;
/** A framed slab begins with the number of its other bytes. */
export const headerBytes = 4;

/** All sockets read into this one, and their bytes are copied before the next read. */
let inbox: Buffer | undefined;
const spares: Buffer[] = [];

/** Passes all input of `source` to `take`, which must not keep the buffer or write to a connection. */
export function readAll(source: Duplex, take: (bytes: Buffer) => void): void {
  for (let early = source.read(); early !== null; early = source.read()) take(early);
  if (!(source instanceof Socket && reuseBuffer(source, take))) source.on('data', notePassed).on('data', take);
  source.resume();
}

/**
 * Sets Node's option `onread` afterwards, since servers do not offer it.
 * @returns false if this version of Node has other internals. A test notices that.
 */
function reuseBuffer(socket: Socket, take: (bytes: Buffer) => void): boolean {
  const [buffer, callback] = ['kBuffer', 'kBufferCb'].map((name) =>
    Object.getOwnPropertySymbols(socket).find(({ description }) => description === name),
  );
  const handle: { useUserBuffer?(buffer: Buffer): void } | null = Reflect.get(socket, '_handle');
  if (!buffer || !callback || !handle?.useUserBuffer) return false;
  inbox ??= Buffer.allocUnsafeSlow(slabBytes - headerBytes);
  const onread = (length: number, bytes: Buffer): void => take(bytes.subarray(0, length));
  Object.assign(socket, { [buffer]: inbox, [callback]: onread });
  handle.useUserBuffer(inbox);
  return true;
}

/** Collects what `source` has read in one turn of the event loop, and writes it to `target` at once. */
export class Outlet {
  readonly #source: Duplex;
  readonly #target: Duplex;
  readonly #headerBytes: number;
  #filled: { slab: Buffer; length: number }[] = [];
  /** BOUNDED by `heldSlabs`, and by what TLS has read before the pause. */
  #held = 0;

  constructor(source: Duplex, target: Duplex, { isFramed = false } = {}) {
    this.#source = source;
    this.#target = target;
    this.#headerBytes = isFramed ? headerBytes : 0;
  }

  add(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; ) {
      let last = this.#filled.at(-1);
      if (last === undefined) setImmediate(() => this.flush());
      if (last === undefined || last.length === slabBytes) {
        last = { slab: spares.pop() ?? Buffer.allocUnsafeSlow(slabBytes), length: this.#headerBytes };
        this.#filled.push(last);
        this.#held += 1;
      }
      const copied = bytes.copy(last.slab, last.length, at);
      last.length += copied;
      at += copied;
    }
    if (this.#held >= heldSlabs) this.#source.pause();
  }

  flush(): void {
    for (const { slab, length } of this.#filled.splice(0)) {
      if (this.#headerBytes > 0) slab.writeUInt32BE(length - headerBytes);
      this.#target.write(slab.subarray(0, length), (error) => {
        // After a failure, the connection may still refer to the slab. Its owner sees the error.
        if (error || this.#target.destroyed) return;
        if (spares.length < maximumSpares) spares.push(slab);
        this.#held -= 1;
        if (this.#held < heldSlabs && this.#source.isPaused()) this.#source.resume();
      });
    }
  }
}
