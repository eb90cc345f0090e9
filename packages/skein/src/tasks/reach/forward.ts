/** The manager's side of a forward: serves one client's session, and finds a task for each of its connections. */
import { setMaxListeners } from 'node:events';
import { type IncomingHttpHeaders, performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import { addAbortSignal, type Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, hasCode, type Limit, printable, retryMs, SkeinError } from '../../base/index.ts';
import { breakOff, forwardOptions, forwardPaths, superviseForward } from '../../base/network/forward.ts';
import type { ChosenTask } from '../exec/index.ts';
import { ForwardSocket } from './forward-socket.ts';

/** How long a connection waits while its service replaces a task. */
const patienceMs = 30_000;

/** Copies between a client and the task that has accepted its connection. */
export type Carrier = (client: Duplex) => Promise<void>;

export interface ForwardTarget {
  /** @throws SkeinError Conflict if no task runs now. */
  task(): ChosenTask;
  /** @throws SkeinError NotFound if the task does not run. */
  connect(task: ChosenTask, signal: AbortSignal): Promise<Carrier>;
  readonly connections: Limit;
  readonly apiSocket: string;
}

export class Forward {
  readonly #target: ForwardTarget;
  readonly #ended = new AbortController();
  #notices: ServerHttp2Stream | undefined;
  #socket: Promise<ForwardSocket> | undefined;
  #lastTask = '';

  constructor(target: ForwardTarget) {
    this.#target = target;
    setMaxListeners(0, this.#ended.signal);
  }

  /** Ends with the client's connection, or with the signal. So does everything that was opened for it. */
  async serve(connection: Duplex, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const session = performServerHandshake(connection, forwardOptions);
    session.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
      // A reset is the client's way to end a request.
      stream.on('error', () => {});
      this.#answer(stream, headers).catch((error: unknown) => reply(stream, 500, errorText(error)));
    });
    signal.addEventListener('abort', () => session.destroy(), { signal: this.#ended.signal });
    await superviseForward(session, connection);
    this.#ended.abort(new SkeinError('Canceled', 'the forward has ended'));
    // The client was told if it could not be opened.
    (await this.#socket?.catch(() => undefined))?.[Symbol.dispose]();
  }

  async #answer(stream: ServerHttp2Stream, { ':method': method, ':path': path }: IncomingHttpHeaders): Promise<void> {
    if (method === 'CONNECT' || path === forwardPaths.notices) stream.respond({ ':status': 200 });
    if (method === 'CONNECT') return await this.#carry(stream);
    if (path === forwardPaths.notices) {
      this.#notices = stream;
    } else if (path === forwardPaths.socket) {
      this.#socket ??= ForwardSocket.listen(this.#target.apiSocket, (client) => void this.#carry(client));
      reply(stream, 200, (await this.#socket).path);
    } else if (path === forwardPaths.openSocket) {
      if ((await this.#socket)?.open()) reply(stream, 200, '');
      else reply(stream, 409, "no connection has reached the daemon's socket");
    } else reply(stream, 404, 'page not found');
  }

  async #carry(client: Duplex): Promise<void> {
    const { signal } = this.#ended;
    // Its errors are those of the user's own program.
    addAbortSignal(signal, client).on('error', () => {});
    try {
      using _place = this.#target.connections.take();
      await (await this.#connect(client, signal))(client);
    } catch (error) {
      if (error instanceof SkeinError) this.#tell(`Connection failed: ${error.message}`);
      breakOff(client);
    }
  }

  async #connect(client: Duplex, signal: AbortSignal): Promise<Carrier> {
    const deadline = performance.now() + patienceMs;
    for (;;) {
      let task: ChosenTask | undefined;
      try {
        task = this.#target.task();
        const carrier = await this.#target.connect(task, signal);
        if (task.taskId !== this.#lastTask) this.#tell(`Connected to ${task.name} on ${task.host}`);
        this.#lastTask = task.taskId;
        return carrier;
      } catch (error) {
        // No byte has passed yet, so another task can take the connection.
        const isChanging = task
          ? !task.isSettled || hasCode(error, 'NotFound')
          : hasCode(error, 'Conflict', 'Unavailable');
        if (!isChanging || client.destroyed || performance.now() > deadline) throw error;
      }
      await sleep(retryMs.prompt, undefined, { signal });
    }
  }

  /** A client that does not read its notices misses some. */
  #tell(line: string): void {
    if (this.#notices?.writable && !this.#notices.writableNeedDrain) this.#notices.write(`${printable(line)}\n`);
  }
}

function reply(stream: ServerHttp2Stream, status: number, text: string): void {
  if (stream.destroyed || stream.closed || stream.headersSent) return;
  stream.respond({ ':status': status });
  stream.end(text);
}
