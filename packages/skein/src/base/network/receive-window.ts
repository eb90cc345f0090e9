/**
 * Fits the windows of an HTTP/2 connection to its line. A sender stops after one window until the reader has confirmed it, so the
 * default of 64 KB moves only that much in each round trip. A fixed large window would let heartbeats wait behind megabytes on a
 * slow line. So a window is what the reader has lately taken in one to two seconds.
 *
 * Not part of index.ts: the command line does not need it.
 */
import type { Http2Session, Http2Stream } from 'node:http2';

/** HTTP/2's default. */
export const narrowestWindow = 65_535;
/** Enough for 100 Mbit/s with a round trip of 100 ms. A daemon decodes no more than that. */
export const widestWindow = 2 * 1024 * 1024;
const periodMs = 500;
const periodsPerWindow = 4;

/** @param bytes read in one period. Powers of two make changes rare. */
function windowFor(bytes: number): number {
  const size = 2 ** Math.floor(Math.log2(bytes * periodsPerWindow));
  return size <= narrowestWindow + 1 ? narrowestWindow : Math.min(size, widestWindow);
}

const windows = new WeakMap<Http2Session, ReceiveWindow>();

/** Tells the window of a stream's connection, if it has one, that the reader has taken these bytes. */
export function noteRead({ session, id = 0 }: Http2Stream, bytes: number): void {
  if (session) windows.get(session)?.note(id, bytes);
}

export interface WindowOptions {
  /** Is asked before each change to a wide window. */
  readonly mayWiden?: () => boolean;
  readonly now?: () => number;
}

export class ReceiveWindow {
  readonly #session: Http2Session;
  readonly #options: Required<WindowOptions>;
  /** This period's bytes by stream ID. BOUNDED by the calls of one period. */
  readonly #read = new Map<number, number>();
  #total = 0;
  #since: number;
  /** The windows of all streams have one size, which a SETTINGS frame changes. */
  #wanted = narrowestWindow;
  #announced = narrowestWindow;
  #ofConnection = narrowestWindow;

  /** From now on, `noteRead` counts for this session. */
  static attach(session: Http2Session, options: WindowOptions = {}): ReceiveWindow {
    const window = new ReceiveWindow(session, options);
    windows.set(session, window);
    session.on('localSettings', () => window.#announce());
    return window;
  }

  private constructor(session: Http2Session, { mayWiden = () => true, now = () => performance.now() }: WindowOptions) {
    this.#session = session;
    this.#options = { mayWiden, now };
    this.#since = now();
  }

  /** Whether the peer may still use more than the narrowest window. */
  get isWide(): boolean {
    return this.#announced > narrowestWindow || this.#session.pendingSettingsAck;
  }

  note(streamId: number, bytes: number): void {
    const now = this.#options.now();
    if (now - this.#since > periodMs) this.#endPeriod(now);
    const ofStream = (this.#read.get(streamId) ?? 0) + bytes;
    this.#read.set(streamId, ofStream);
    this.#total += bytes;
    if (windowFor(ofStream) > this.#wanted && this.#options.mayWiden()) this.#wanted = windowFor(ofStream);
    this.#widenConnection(windowFor(this.#total));
    this.#announce();
  }

  narrow(): void {
    this.#wanted = narrowestWindow;
    this.#announce();
  }

  #endPeriod(now: number): void {
    const busiest = this.#read.values().reduce((most, bytes) => Math.max(most, bytes), 0);
    this.#wanted = Math.min(this.#wanted, windowFor((busiest * periodMs) / (now - this.#since)));
    this.#read.clear();
    this.#total = 0;
    this.#since = now;
  }

  /** Node confirms this window as data arrives, so it limits no memory, and need not shrink. */
  #widenConnection(size: number): void {
    if (size <= this.#ofConnection || this.#session.destroyed) return;
    this.#ofConnection = size;
    if (size > (this.#session.state.effectiveLocalWindowSize ?? 0)) this.#session.setLocalWindowSize(size);
  }

  /** One change at a time: Node ends a session with many unconfirmed ones. */
  #announce(): void {
    const session = this.#session;
    if (this.#wanted === this.#announced || session.destroyed || session.closed || session.pendingSettingsAck) return;
    this.#announced = this.#wanted;
    session.settings({ initialWindowSize: this.#wanted });
  }
}
