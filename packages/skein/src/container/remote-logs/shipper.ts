/**
 * Sends a container's log to a server. It reads the log on the local disk, so that `docker logs` works, containers never
 * wait for the server, and a server that was away gets everything that the disk still has.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, type RepeatedMessages } from '../../common/index.ts';
import { writeCache } from '../../state/index.ts';
import { nowNanoseconds, parseTime } from '../time.ts';
import type { LogEntry, LogOptions as ReadOptions } from '../types.ts';
import { type LogTarget, type OpenDatagrams, openTarget } from './target.ts';
import type { LogDriver, LogMessage, LogOptions, LogOrigin } from './types.ts';

/** Pause after a failed attempt. It doubles up to the maximum. In milliseconds. */
const retryMs = { first: 500, longest: 30_000 } as const;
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
}

export class LogShipper {
  readonly #options: ShipperOptions;
  readonly #position: Position;
  #target: LogTarget | undefined;
  #storedMs = 0;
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
        const message = messageOf(entry);
        if (message.time === time && known > 0) {
          known -= 1;
          continue;
        }
        // Rotation has deleted the last line that was sent.
        if (known > 0) lost();
        known = 0;
        await this.#send(message);
        this.#sent(message.time);
      }
    } finally {
      this.#store();
      this.#target?.[Symbol.dispose]();
      this.#target = undefined;
    }
  }

  async #send(message: LogMessage): Promise<void> {
    const { driver, options, origin, openDatagrams, signal } = this.#options;
    for (let pauseMs: number = retryMs.first; ; pauseMs = Math.min(pauseMs * 2, retryMs.longest)) {
      try {
        this.#target ??= await openTarget(driver.address(options), openDatagrams);
        for (const piece of driver.encode(message, origin, options)) await this.#target.send(piece);
        return;
      } catch (error) {
        if (tooLongCodes.includes((error as NodeJS.ErrnoException).code))
          return this.#report(error, 'dropped a line of a container: it is too long for the log server');
        this.#target?.[Symbol.dispose]();
        this.#target = undefined;
        this.#report(error, 'cannot send the log of a container; trying again');
        await sleep(pauseMs, undefined, { signal, ref: false });
      }
    }
  }

  #sent(time: bigint): void {
    this.#position.count = time === this.#position.time ? this.#position.count + 1 : 1;
    this.#position.time = time;
    if (Date.now() - this.#storedMs >= storeIntervalMs) this.#store();
  }

  #store(): void {
    this.#storedMs = Date.now();
    const { positionFile } = this.#options;
    try {
      writeCache(positionFile, `${this.#position.time} ${this.#position.count}\n`);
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

function messageOf({ line, stream, timestamp, attributes = {} }: LogEntry): LogMessage {
  const text = Buffer.from(line).toString('utf8');
  const isPartial = !text.endsWith('\n');
  return { line: isPartial ? text : text.slice(0, -1), isPartial, stream, time: parseTime(timestamp), attributes };
}

function readPosition(path: string): Position {
  try {
    const [time = '0', count = '0'] = readFileSync(path, 'utf8').trim().split(' ');
    return { time: BigInt(time), count: Number(count) };
  } catch {
    return { time: 0n, count: 0 };
  }
}
