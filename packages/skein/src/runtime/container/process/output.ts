/** Copies the output of a container's main process to its log and to attached clients. */
import { once } from 'node:events';
import type { PassThrough, Readable } from 'node:stream';
import type { Logger } from '../../../base/index.ts';
import { nowText } from '../../../base/time/timestamps.ts';
import { LineSplitter, maximumLineBytes } from '../../logs/json-log.ts';
import type { LogFile } from '../../logs/log-file.ts';
import type { Turns, Worker } from '../../logs/turns.ts';
import type { ProcessStreams } from '../types.ts';
import { withoutWaiting } from './output-buffer.ts';

type StreamName = 'stdout' | 'stderr';
/**
 * A client that attached to a running process and reads nothing for this long is disconnected, because the process waits for
 * it. In milliseconds.
 */
const slowReaderMs = 10_000;
/** Output that is kept for a slow client after the process has exited, in bytes. Its pipes hold less. */
const lastOutputBytes = 4 * 1024 * 1024;
/** Output that is logged in one turn on the event loop, in bytes. It takes some 2 ms if every byte is a line end. */
const sliceBytes = maximumLineBytes;

/** The streams of an attached client. The container creates them, so a client can attach before the process starts. */
export interface AttachedClient {
  readonly stdin: PassThrough | undefined;
  readonly stdout: PassThrough;
  readonly stderr: PassThrough | undefined;
  /** The process waits for this client however slowly it reads, as in `docker run … | less`. */
  readonly isOwner?: boolean;
}

interface Reading {
  /** Aborts when the client has gone. */
  readonly gone: AbortSignal;
  readonly isOwner: boolean;
}

interface OutputOptions {
  readonly logger: Logger;
  readonly turns: Turns;
  /** Logged with each line. */
  readonly attributes?: Readonly<Record<string, string>>;
  /** The process does not wait for its log: what exceeds this many bytes is dropped. */
  readonly maximumBufferBytes?: number | undefined;
  /** Called whenever output is dropped. */
  readonly dropped?: () => void;
  /** Tells the shim that the process's input has ended. */
  readonly closeInput: () => Promise<void>;
}

/**
 * The output of one run. It ends when the process has closed its pipes. Its clients are connected until `disconnect`, so that
 * they find the process's exit recorded. Output is read only as fast as it can be logged: a
 * process that prints faster has to wait, because its pipe is full, unless its log has the mode `non-blocking`.
 */
export class ProcessOutput {
  readonly #streams: ProcessStreams;
  readonly #log: LogFile | undefined;
  readonly #turns: Turns;
  readonly #attributes: Readonly<Record<string, string>>;
  /** BOUNDED by the API's connections. */
  readonly #attached: Record<StreamName, Map<PassThrough, Reading>> = { stdout: new Map(), stderr: new Map() };
  readonly #logger: Logger;
  /** Both streams of a container share its turns. */
  readonly #worker: Worker = { usedMs: 0 };
  /** Output that was read from the pipes but not handled when they were closed. */
  readonly #unread: Record<StreamName, Buffer[]> = { stdout: [], stderr: [] };
  readonly #closed = new AbortController();
  readonly #exited = new AbortController();
  readonly #maximumBufferBytes: number | undefined;
  readonly #dropped: () => void;
  #isLogBroken = false;
  #bytes = 0;
  /** Settles when all output has been logged, or could not be. */
  readonly ended: Promise<void>;

  constructor(streams: ProcessStreams, log: LogFile | undefined, options: OutputOptions) {
    const { logger } = options;
    this.#logger = logger;
    this.#turns = options.turns;
    this.#attributes = options.attributes ?? {};
    this.#maximumBufferBytes = options.maximumBufferBytes;
    this.#dropped = options.dropped ?? (() => undefined);
    this.#streams = streams;
    streams.stdin?.once('finish', () => {
      options
        .closeInput()
        .catch((error: unknown) => logger.debug({ err: error }, 'could not close a container’s input'));
    });
    this.#log = log;
    const pumps = [this.#pump('stdout', streams.stdout)];
    if (streams.stderr) pumps.push(this.#pump('stderr', streams.stderr));
    this.ended = Promise.allSettled(pumps).then((ends) => {
      const [error] = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason as unknown] : []));
      if (error !== undefined && !this.#closed.signal.aborted)
        logger.error({ err: error }, 'could not read a container’s output');
    });
  }

  /** Number of bytes handled so far. */
  get bytes(): number {
    return this.#bytes;
  }

  async #pump(name: StreamName, source: Readable): Promise<void> {
    const splitter = new LineSplitter();
    const most = this.#maximumBufferBytes;
    const chunks = most === undefined ? (source as AsyncIterable<Buffer>) : withoutWaiting(source, most, this.#dropped);
    try {
      for await (const chunk of chunks) {
        if (typeof chunk !== 'number') await this.#handle(name, splitter, chunk);
        else await this.#log?.skip({ stream: name, timestamp: nowText() }, chunk, 'max-buffer-size was exceeded');
      }
    } finally {
      for (const chunk of this.#unread[name]) await this.#handle(name, splitter, chunk);
      const rest = splitter.flush();
      if (rest) await this.#write(name, rest);
    }
  }

  async #handle(name: StreamName, splitter: LineSplitter, chunk: Buffer): Promise<void> {
    for (let start = 0; start < chunk.length; start += sliceBytes) {
      await this.#turns.next(this.#worker);
      for (const lines of splitter.push(chunk.subarray(start, start + sliceBytes))) await this.#write(name, lines);
    }
    this.#bytes += chunk.length;
    await Promise.all([...this.#attached[name]].map(([reader, how]) => this.#give(name, reader, how, chunk)));
  }

  async #write(stream: StreamName, line: Buffer): Promise<void> {
    try {
      await this.#log?.append({ stream, timestamp: nowText(), line, attributes: this.#attributes });
      this.#isLogBroken = false;
    } catch (error) {
      // For example, the disk is full. The output is still read, because the process would otherwise wait forever.
      if (!this.#isLogBroken) this.#logger.error({ err: error }, 'could not log a container’s output');
      this.#isLogBroken = true;
    }
  }

  /** Passes a chunk to a client and waits until it can take more. Drops a client that has gone or is too slow. */
  async #give(name: StreamName, reader: PassThrough, { gone, isOwner }: Reading, chunk: Buffer): Promise<void> {
    if (!gone.aborted && reader.write(chunk)) return;
    const over = [this.#closed.signal, this.#exited.signal];
    const patience = isOwner ? [] : [AbortSignal.timeout(slowReaderMs)];
    try {
      await once(reader, 'drain', { signal: AbortSignal.any([gone, ...over, ...patience]) });
    } catch {
      if (over.some(({ aborted }) => aborted) && !gone.aborted && reader.writableLength < lastOutputBytes) return;
      this.#attached[name].delete(reader);
      reader.destroy();
    }
  }

  /** Reads the rest of the output without waiting for slow clients. They get it later. */
  exited(): void {
    this.#exited.abort();
  }

  /** Sends the output to a client from now on. */
  connect(client: AttachedClient): void {
    for (const name of ['stdout', 'stderr'] as const) {
      const reader = client[name];
      if (reader === undefined) continue;
      const gone = new AbortController();
      reader.once('close', () => gone.abort());
      this.#attached[name].set(reader, { gone: gone.signal, isOwner: client.isOwner ?? false });
    }
  }

  /** Ends the output of all clients. */
  disconnect(): void {
    for (const readers of Object.values(this.#attached)) {
      for (const reader of readers.keys()) reader.end();
      readers.clear();
    }
  }

  /** Connects a client's input to the process, which must be running. */
  connectInput(client: AttachedClient, options: { endsInput: boolean }): void {
    // Separate streams per client: destroying one does not close the pipe for the others.
    if (this.#streams.stdin) client.stdin?.pipe(this.#streams.stdin, { end: options.endsInput });
  }

  /** Closes the pipes without waiting for their end. Output that was read before is still logged. */
  close(): void {
    this.#closed.abort();
    this.#streams.stdin?.destroy();
    for (const name of ['stdout', 'stderr'] as const) {
      const stream = this.#streams[name];
      for (let chunk = stream?.read(); chunk; chunk = stream?.read()) this.#unread[name].push(chunk as Buffer);
      stream?.destroy();
    }
  }
}
