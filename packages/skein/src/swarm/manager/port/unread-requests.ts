import type { Http2Session, Http2Stream } from 'node:http2';
import { narrowestWindow, ReceiveWindow } from '../../../base/network/receive-window.ts';
import type { UnreadLimits } from './limits.ts';

/** Node has no event for data that nobody reads. */
const checkMs = 100;

interface Connection {
  readonly window: ReceiveWindow;
  /** BOUNDED by the call limits. */
  readonly streams: Set<Http2Stream>;
  readonly drop: () => void;
}

/** Gives the connections of nodes wide windows, and limits what all of them keep in memory for readers that have stalled. */
export class UnreadRequests {
  readonly #limits: UnreadLimits;
  /** Those that have a wide window, or still hold data from one. BOUNDED by the connections. */
  readonly #watched = new Set<Connection>();
  #timer: NodeJS.Timeout | undefined;
  #isFull = false;

  constructor(limits: UnreadLimits) {
    this.#limits = limits;
  }

  /** @param drop closes the connection at once. */
  add(session: Http2Session, drop: () => void): void {
    const window = ReceiveWindow.attach(session, { mayWiden: () => this.#admit(connection) });
    const connection: Connection = { window, streams: new Set(), drop };
    session.on('stream', (stream: Http2Stream) => {
      connection.streams.add(stream);
      stream.once('close', () => connection.streams.delete(stream));
    });
    session.once('close', () => this.#watched.delete(connection));
  }

  #admit(connection: Connection): boolean {
    if (this.#isFull) return false;
    this.#watched.add(connection);
    this.#timer ??= setInterval(() => this.#check(), checkMs).unref();
    return true;
  }

  #check(): void {
    const held = [...this.#watched].map((connection) => ({ connection, bytes: unreadBy(connection) }));
    let total = held.reduce((sum, { bytes }) => sum + bytes, 0);
    this.#isFull = total > this.#limits.narrowBytes;
    for (const { connection, bytes } of held.sort((a, b) => b.bytes - a.bytes)) {
      if (total > this.#limits.closeBytes) {
        // Only a peer that ignores the narrow window gets this far.
        connection.drop();
        total -= bytes;
      } else if (this.#isFull) connection.window.narrow();
      else if (bytes === 0 && !connection.window.isWide) this.#watched.delete(connection);
    }
    if (this.#watched.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

/** With the narrowest window, a stream holds that window and as much in its own buffer. The limit of calls covers this part. */
const unreadBy = ({ streams }: Connection): number =>
  streams.values().reduce((sum, { readableLength }) => sum + Math.max(0, readableLength - 2 * narrowestWindow), 0);
