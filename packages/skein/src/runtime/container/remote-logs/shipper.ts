/**
 * Sends a container's log to a server. It reads the log on the local disk, so that `docker logs` works, containers never
 * wait for the server, and a server that was away gets everything that the disk still has.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Backoff, errorText, paces, type RepeatedMessages, retryMs } from '../../../base/index.ts';
import { writeCache } from '../../../base/state/index.ts';
import { nowNanoseconds, parseTime } from '../../../base/time/timestamps.ts';
import { maximumLineBytes } from '../../logs/json-log.ts';
import type { LogEntry, LogOptions as ReadOptions } from '../types.ts';
import { type LogTarget, type OpenDatagrams, openTarget } from './target.ts';
import type { LogDriver, LogMessage, LogOptions, LogOrigin } from './types.ts';

/** How often the position is stored, in milliseconds. A killed daemon sends the lines since then again. */
const storeIntervalMs = 1_000;
/** Codes of errors for a message that no attempt could send. */
const tooLongCodes: readonly unknown[] = ['EMSGSIZE', 'ResourceExhausted'];

export interface ShipperOptions {
  readonly driver: LogDriver;
  readonly options: LogOptions;
  readonly origin: LogOrigin;
  /** @param lost is called if lines were rotated away before they were read. */
  readonly read: (options: ReadOptions, lost: () => void) => AsyncIterable<LogEntry>;
  /** File with the position of the last line that was sent. */
  readonly positionFile: string;
  readonly openDatagrams: OpenDatagrams;
  readonly problems: RepeatedMessages;
  readonly signal: AbortSignal;
}

/** Time of the last line that was sent, and the number of sent lines with that time. */
interface Position {
  time: bigint;
  count: number;
  /** By stream: the long line whose end is yet to be sent. */
  readonly open: Map<string, { readonly time: bigint; readonly pieces: number }>;
}

export class LogShipper {
  readonly #options: ShipperOptions;
  readonly #position: Position;
  #target: LogTarget | undefined;
  #openedMs = 0;
  #storedMs = Number.NEGATIVE_INFINITY;
  /** Number of the latest run. */
  #run = 0;
  #work: Promise<void> = Promise.resolve();

  constructor(options: ShipperOptions) {
    this.#options = options;
    this.#position = readPosition(options.positionFile);
  }

  /** Sends the output of a run until it ends, after what is left of earlier ones. */
  ship(): void {
    const [run, now] = [++this.#run, nowNanoseconds()];
    this.#work = this.#work
      .then(() => this.#ship(run, now))
      .catch((error: unknown) => {
        if (!this.#options.signal.aborted) this.#report(error, 'stopped sending the log of a container');
      });
  }

  /** Resolves when everything was sent, or the signal has aborted. */
  settled(): Promise<void> {
    return this.#work;
  }

  /** @param started nanoseconds since the epoch, before the run has printed anything. */
  async #ship(run: number, started: bigint): Promise<void> {
    const { read, signal } = this.#options;
    // If the clock was set back, some lines are sent twice instead of never.
    const { time, count } = this.#position.time > started ? { time: started, count: 0 } : this.#position;
    let known = count;
    try {
      const lost = (): void =>
        this.#report('the log was rotated', 'lost lines of a container: its log server was away or too slow');
      for await (const entry of read({ stdout: true, stderr: true, follow: true, since: time, signal }, lost)) {
        // The next run has begun, and sends the rest. Otherwise, its own lines would be sent twice.
        if (run !== this.#run) return;
        const written = parseTime(entry.timestamp);
        if (written === time && known > 0) {
          known -= 1;
          continue;
        }
        // Rotation has deleted the last line that was sent.
        if (known > 0) lost();
        known = 0;
        const message = this.#messageOf(entry, written);
        await this.#send(message);
        this.#sent(entry, written, message);
      }
    } finally {
      this.#store();
      this.#disconnect();
    }
  }

  #disconnect(): void {
    this.#target?.[Symbol.dispose]();
    this.#target = undefined;
  }

  async #send(message: LogMessage): Promise<void> {
    const { driver, options, origin, openDatagrams, signal } = this.#options;
    const delivery = driver.delivery?.(options) ?? {};
    const { retryMs: firstMs = retryMs.prompt, reconnectMs = Number.POSITIVE_INFINITY } = delivery;
    if (performance.now() - this.#openedMs > reconnectMs) this.#disconnect();
    const backoff = new Backoff({ firstMs, longestMs: Math.max(firstMs, paces.persistent.longestMs) });
    for (;;) {
      try {
        if (this.#target === undefined) this.#openedMs = performance.now();
        this.#target ??= await openTarget(driver.address(options), openDatagrams, delivery);
        for (const piece of driver.encode(message, origin, options)) await this.#target.send(piece);
        return;
      } catch (error) {
        if (tooLongCodes.includes((error as NodeJS.ErrnoException).code))
          return this.#report(error, 'dropped a line of a container: it is too long for the log server');
        this.#disconnect();
        this.#report(error, 'cannot send the log of a container; trying again');
        await sleep(backoff.next(), undefined, { signal, ref: false });
      }
    }
  }

  /** As in dockerd, the pieces of a long line share an ID and the time of the first one. */
  #messageOf({ line: bytes, stream, attributes: stored = {} }: LogEntry, written: bigint): LogMessage {
    const { options, origin } = this.#options;
    const text = Buffer.from(bytes).toString('utf8');
    const isLast = text.endsWith('\n');
    // The log keeps the tag among the attributes, for `docker logs --details`. Drivers have their own place for it.
    const { tag: _, ...others } = stored;
    const whole = { line: isLast ? text.slice(0, -1) : text, stream, attributes: options.tag ? others : stored };
    const { time, pieces } = this.#position.open.get(stream) ?? { time: written, pieces: 0 };
    if (isLast && pieces === 0) return { ...whole, time };
    const id = createHash('sha256').update(`${origin.containerId} ${stream} ${time}`).digest('hex');
    return { ...whole, time, partial: { id, ordinal: pieces + 1, isLast } };
  }

  #sent({ stream, line }: LogEntry, time: bigint, { partial, time: begun }: LogMessage): void {
    // A shorter piece without a line end is the last output of a run.
    const continues = partial?.isLast === false && line.length >= maximumLineBytes;
    if (continues) this.#position.open.set(stream, { time: begun, pieces: partial.ordinal });
    else this.#position.open.delete(stream);
    this.#position.count = time === this.#position.time ? this.#position.count + 1 : 1;
    this.#position.time = time;
    if (performance.now() - this.#storedMs >= storeIntervalMs) this.#store();
  }

  #store(): void {
    this.#storedMs = performance.now();
    const { positionFile } = this.#options;
    try {
      const { time, count, open } = this.#position;
      const lines = [...open].map(([stream, line]) => ` ${stream}:${line.time}:${line.pieces}`);
      writeCache(positionFile, `${time} ${count}${lines.join('')}\n`);
    } catch (error) {
      // The container was removed.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') this.#report(error, 'cannot store the position of a log');
    }
  }

  #report(error: unknown, message: string): void {
    const { problems, origin } = this.#options;
    const reason = errorText(error);
    problems.warn(`${origin.containerName} ${reason}`, { container: origin.containerName, reason }, message);
  }
}

function readPosition(path: string): Position {
  try {
    const [time = '0', count = '0', ...lines] = readFileSync(path, 'utf8').trim().split(' ');
    const open = lines.map((line) => {
      const [stream = '', begun = '', pieces = ''] = line.split(':');
      return [stream, { time: BigInt(begun), pieces: Number(pieces) }] as const;
    });
    return { time: BigInt(time), count: Number(count), open: new Map(open) };
  } catch {
    return { time: 0n, count: 0, open: new Map() };
  }
}
