/**
 * A lasting conversation between two nodes, for more data than an answer holds. Each frame has a kind (one byte), a
 * length (four bytes, big endian) and a payload. Nothing is queued: a sender waits until its peer reads.
 */
import type { Duplex } from 'node:stream';
import type { ZodType } from 'zod';
import { notePassed } from '../../base/host/garbage.ts';
import { errorText, invalid, SkeinError } from '../../base/index.ts';
import { failureLine, parseAnswer } from './messages.ts';

const headerBytes = 5;
export const maximumFrameBytes = 1024 * 1024;
/** The channel's own kinds. Conversations use the numbers between them. */
const ping = 0;
const lastFrame = 254;
const failure = 255;
/** A peer sends this many pings within the time for which it may be silent. */
const pingsPerSilence = 6;
const noBytes = new Uint8Array();

export interface Frame {
  readonly kind: number;
  readonly payload: Buffer;
}

export class Channel implements Disposable {
  readonly #socket: Duplex;
  readonly #silenceMs: number;
  readonly #closed = new AbortController();
  readonly #pings: NodeJS.Timeout;
  #isRaw = false;

  /** @param silenceMs after this time without a frame, a reader considers its peer dead. */
  constructor(socket: Duplex, silenceMs = 30_000) {
    this.#socket = socket;
    this.#silenceMs = silenceMs;
    this.#pings = setInterval(() => {
      if (socket.writable && !socket.writableNeedDrain) this.#write(ping, noBytes);
    }, silenceMs / pingsPerSilence).unref();
    socket.on('error', (error) => this.close(new SkeinError('Unavailable', `connection lost: ${errorText(error)}`)));
    socket.once('close', () => this.close(new SkeinError('Unavailable', 'the connection was closed')));
    if (socket.destroyed) this.close(new SkeinError('Unavailable', 'the connection was closed'));
  }

  /** Aborts with the reason when the connection has ended. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** Resolves when there is room for more. A long payload arrives as several frames. @throws the reason of the close. */
  async send(kind: number, payload: Uint8Array = noBytes): Promise<void> {
    let start = 0;
    do {
      this.closed.throwIfAborted();
      this.#write(kind, payload.subarray(start, start + maximumFrameBytes));
      if (this.#socket.writableNeedDrain) await this.#until('drain');
      start += maximumFrameBytes;
    } while (start < payload.length);
  }

  sendJson(kind: number, value: unknown): Promise<void> {
    return this.send(kind, Buffer.from(JSON.stringify(value)));
  }

  /** Only one caller may wait at a time. @throws SkeinError that the peer reported, or the reason of the close. */
  async receive(): Promise<Frame> {
    for (;;) {
      const header = await this.#read(headerBytes);
      const [kind, length] = [header.readUInt8(0), header.readUInt32BE(1)];
      if (length > maximumFrameBytes)
        this.close(new SkeinError('ResourceExhausted', `a frame of more than ${maximumFrameBytes} bytes`));
      const payload = length === 0 ? Buffer.alloc(0) : await this.#read(length);
      notePassed(payload);
      if (kind === failure) parseAnswer(payload.toString());
      if (kind !== ping) return { kind, payload };
    }
  }

  /** @returns the payload of the next frame. @throws SkeinError if it is of another kind. */
  async expect(kind: number): Promise<Buffer> {
    const frame = await this.receive();
    if (frame.kind === kind) return frame.payload;
    throw invalid(`expected a frame of kind ${kind}, but got ${frame.kind}`);
  }

  /** @throws Error if the next frame is of another kind or shape. */
  async expectJson<T>(kind: number, shape: ZodType<T>): Promise<T> {
    return shape.parse(JSON.parse((await this.expect(kind)).toString()));
  }

  /**
   * Ends the frames, which cost a copy of each byte. Both sides have to call it. After that, they have to notice silence themselves.
   * @returns the connection. The channel still owns it.
   */
  async raw(): Promise<Duplex> {
    clearInterval(this.#pings);
    await this.send(lastFrame);
    this.#isRaw = true;
    await this.expect(lastFrame);
    return this.#socket;
  }

  /** Serves this end with `work`, whose error goes to the peer. */
  async serve(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (this.#socket.writable && !this.#isRaw)
        this.#write(failure, Buffer.from(failureLine(error)).subarray(0, maximumFrameBytes));
    }
    // The peer may not have read everything, and closing with unread input would reset the connection.
    this.#socket.end().resume();
    if (this.closed.aborted) return;
    const timer = setTimeout(() => this[Symbol.dispose](), this.#silenceMs).unref();
    this.closed.addEventListener('abort', () => clearTimeout(timer));
  }

  /** Ends the connection at once. Waiting calls throw `reason`. */
  close(reason: unknown): void {
    clearInterval(this.#pings);
    this.#closed.abort(reason);
    this.#socket.destroy();
  }

  /** Closes the channel when `signal` aborts. */
  closeOn(signal: AbortSignal): this {
    if (signal.aborted) this.close(signal.reason);
    else signal.addEventListener('abort', () => this.close(signal.reason), { signal: this.closed });
    return this;
  }

  [Symbol.dispose](): void {
    this.close(new SkeinError('Canceled', 'the conversation is over'));
  }

  #write(kind: number, payload: Uint8Array): void {
    const header = Buffer.alloc(headerBytes, kind);
    header.writeUInt32BE(payload.length, 1);
    this.#socket.write(Buffer.concat([header, payload]));
    notePassed(payload);
  }

  async #read(length: number): Promise<Buffer> {
    const chunks: Buffer[] = [];
    for (let missing = length; missing > 0;) {
      this.closed.throwIfAborted();
      const chunk = this.#socket.read(Math.min(missing, this.#socket.readableLength) || undefined) as Buffer | null;
      if (chunk === null) await this.#untilReadable();
      else chunks.push(chunk);
      missing -= chunk?.length ?? 0;
    }
    return Buffer.concat(chunks, length);
  }

  async #untilReadable(): Promise<void> {
    const giveUp = () => this.close(new SkeinError('Unavailable', `no sign of life for ${this.#silenceMs / 1000} s`));
    const timer = setTimeout(giveUp, this.#silenceMs);
    try {
      await this.#until('readable');
    } finally {
      clearTimeout(timer);
    }
  }

  #until(event: 'drain' | 'readable'): Promise<void> {
    return new Promise((resolve, reject) => {
      const done = (): void => {
        this.#socket.off(event, done);
        this.closed.removeEventListener('abort', done);
        if (this.closed.aborted) reject(this.closed.reason);
        else resolve();
      };
      this.#socket.on(event, done);
      this.closed.addEventListener('abort', done);
      if (this.closed.aborted) done();
    });
  }
}
