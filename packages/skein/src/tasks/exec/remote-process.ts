import { once } from 'node:events';
import { PassThrough, Writable } from 'node:stream';
import { errorText, invalid, SkeinError } from '../../base/index.ts';
import type { ExecCreate, ProcessStreams, TerminalSize } from '../../runtime/container/index.ts';
import type { Channel } from '../../swarm/rpc/index.ts';
import { exitShape, frames, lostExitCode, startTimeoutMs } from './protocol.ts';

/** A command on a node, as the manager sees it. It owns the channel. */
export class RemoteProcess {
  readonly #channel: Channel;
  readonly #host: string;
  readonly #hasInput: boolean;
  readonly #stdout = new PassThrough();
  readonly #stderr: PassThrough | undefined;
  readonly #unstarted: NodeJS.Timeout;
  #size: TerminalSize | undefined;
  /** Resolves when `exitCode` is known. It never fails. */
  readonly ended: Promise<void>;
  exitCode: number | null = null;
  isStarted = false;

  constructor(channel: Channel, { Tty, AttachStdin, size }: ExecCreate, host: string) {
    this.#channel = channel;
    this.#host = host;
    this.#hasInput = AttachStdin;
    this.#stderr = Tty ? undefined : new PassThrough();
    this.#size = size;
    this.#unstarted = setTimeout(() => this.leave(), startTimeoutMs).unref();
    this.ended = this.#follow();
  }

  async start(size = this.#size): Promise<ProcessStreams> {
    if (this.isStarted) throw new SkeinError('Conflict', 'the command is already running');
    this.isStarted = true;
    clearTimeout(this.#unstarted);
    await this.#channel.sendJson(frames.start, { size });
    return { stdin: this.#hasInput ? this.#input() : undefined, stdout: this.#stdout, stderr: this.#stderr };
  }

  async resize(size: TerminalSize): Promise<void> {
    this.#size = size;
    if (this.isStarted) await this.#channel.sendJson(frames.resize, size);
  }

  /** Closes the channel, which makes the node hang up on the command. */
  leave(): void {
    this.#channel.close(new SkeinError('Canceled', 'the client has gone'));
  }

  /** A send fails only on a closed channel, which `#follow` reports. Input is discarded from then on. */
  #input(): Writable {
    const send = (payload: Buffer | undefined, done: () => void): void =>
      void this.#channel.send(frames.stdin, payload).then(
        () => done(),
        () => done(),
      );
    return new Writable({
      write: (chunk: Buffer, _encoding, done) => (chunk.length === 0 ? done() : send(chunk, done)),
      final: (done) => send(undefined, done),
    });
  }

  async #follow(): Promise<void> {
    const { code, error } = await this.#copyOutput().catch((cause: unknown) => ({
      code: lostExitCode,
      error: `lost the command on ${this.#host}: ${errorText(cause)}`,
    }));
    this.exitCode = code;
    clearTimeout(this.#unstarted);
    this.#channel[Symbol.dispose]();
    const errors = this.#stderr ?? this.#stdout;
    if (error !== undefined && errors.writable) errors.write(`${error}${this.#stderr ? '\n' : '\r\n'}`);
    this.#stdout.end();
    this.#stderr?.end();
  }

  async #copyOutput(): Promise<{ code: number; error?: string | undefined }> {
    const { closed } = this.#channel;
    for (;;) {
      const { kind, payload } = await this.#channel.receive();
      if (kind === frames.exit) return exitShape.parse(JSON.parse(payload.toString()));
      const output = kind === frames.stdout ? this.#stdout : kind === frames.stderr ? this.#stderr : undefined;
      if (output === undefined) throw invalid(`unexpected frame of kind ${kind}`);
      // If the channel closes meanwhile, the next `receive` says why.
      if (!output.write(payload)) await once(output, 'drain', { signal: closed }).catch(() => undefined);
    }
  }
}
