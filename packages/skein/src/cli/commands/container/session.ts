import type { Duplex, Readable } from 'node:stream';
import { CommandError } from '../../../base/command-error.ts';
import { copy, demultiplex, writeTo } from '../../../base/engine-client/demultiplex.ts';
import type { Context } from '../../command/command.ts';
import { DetachWatcher } from './detach.ts';

/** The terminal's stdin, which supports raw mode. */
type TerminalInput = Readable & { setRawMode?(raw: boolean): void; isTTY?: boolean; isRaw?: boolean };

/** Settings of a session with a process. */
export interface SessionOptions {
  readonly tty: boolean;
  readonly stdin: boolean;
  /** Keys that detach from the process, in docker's notation: `ctrl-p,ctrl-q`. */
  readonly detachKeys: string;
  /** Sends the terminal's size to the daemon, initially and after each change. */
  resize?(height: number, width: number): Promise<void>;
  /** Passes Ctrl-C on to the process. Without it, Ctrl-C ends the session. */
  interrupt?(): Promise<void>;
}

/** How a session ended: the process closed its output, or the user detached. */
export type SessionEnd = 'closed' | 'detached';

/** Connects the user's terminal to a process until the process closes its streams or the user detaches. */
export async function runSession(context: Context, socket: Duplex, options: SessionOptions): Promise<SessionEnd> {
  using terminal = new Terminal(context, options);
  using _interruptions = followInterruptions(context, socket, options);
  terminal.followSize();
  const detached = options.stdin ? forwardInput(context, socket, options) : new Promise<never>(() => {});
  const output = options.tty
    ? copy(socket, context.out)
    : demultiplex(socket, (stream, piece) => writeTo(stream === 'stdout' ? context.out : context.err, piece));
  const closed = output.then((): SessionEnd => 'closed');
  try {
    return await Promise.race([closed, detached]);
  } finally {
    socket.destroy();
    context.stdin.pause();
    closed.catch(() => 'closed');
  }
}

/** Handles Ctrl-C, also if the user pressed it before the session began. */
function followInterruptions({ signal }: Context, socket: Duplex, { interrupt }: SessionOptions): DisposableStack {
  const end = (): void => void socket.destroy(signal.reason);
  const pressed = (): void => {
    if (interrupt === undefined) end();
    else interrupt().catch(end);
  };
  const followed = new DisposableStack();
  followed.defer(() => signal.removeEventListener('abort', pressed));
  if (signal.aborted) pressed();
  else signal.addEventListener('abort', pressed, { once: true });
  return followed;
}

/** Forwards the user's input, including its end. Resolves only if the user detaches. */
function forwardInput(context: Context, socket: Duplex, options: SessionOptions): Promise<SessionEnd> {
  const watcher = options.tty ? new DetachWatcher(options.detachKeys) : undefined;
  return new Promise((resolve, reject) => {
    socket.on('error', reject);
    context.stdin.on('data', (chunk: Buffer) => {
      const { forward, detach } = watcher?.feed(chunk) ?? { forward: chunk, detach: false };
      if (forward.length > 0 && socket.writable && !socket.write(forward)) {
        context.stdin.pause();
        socket.once('drain', () => context.stdin.resume());
      }
      if (detach) resolve('detached');
    });
    context.stdin.once('end', () => socket.end());
    context.stdin.resume();
  });
}

/** Keeps the user's terminal in raw mode during a session, and reports changes of its size. */
class Terminal implements Disposable {
  readonly #input: TerminalInput;
  readonly #output: NodeJS.WriteStream;
  readonly #options: SessionOptions;
  readonly #wasRaw: boolean;
  readonly #resize: () => void;

  constructor(context: Context, options: SessionOptions) {
    this.#input = context.stdin;
    this.#output = context.out as NodeJS.WriteStream;
    this.#options = options;
    this.#wasRaw = this.#input.isRaw === true;
    this.#resize = () => void this.#report();
    if (options.tty && options.stdin) this.#input.setRawMode?.(true);
  }

  followSize(): void {
    if (!this.#options.tty || !this.#options.resize || !this.#output.isTTY) return;
    this.#resize();
    this.#output.on('resize', this.#resize);
  }

  async #report(): Promise<void> {
    try {
      await this.#options.resize?.(this.#output.rows, this.#output.columns);
    } catch (error) {
      // The process may have ended. Any other problem also shows in the session itself.
      if (!(error instanceof CommandError)) throw error;
    }
  }

  [Symbol.dispose](): void {
    this.#output.off('resize', this.#resize);
    if (this.#options.tty && this.#options.stdin) this.#input.setRawMode?.(this.#wasRaw);
  }
}

/** @throws CommandError if a TTY is requested but the input is not one. */
export function requireTerminal(context: Context, tty: boolean, stdin: boolean): void {
  const input: TerminalInput = context.stdin;
  if (tty && stdin && !input.isTTY) throw new CommandError('the input device is not a TTY');
}
