/** A UDP server that answers each datagram. Under load it reads and writes many at once, which Node's sockets cannot. */
import type { Socket } from 'node:dgram';
import { isIPv4 } from 'node:net';
import { InvalidAddressError } from './ip.ts';
import { DatagramBatch, type Peer } from './kernel/datagram-batch.ts';
import type { NetworkNamespace } from './namespace.ts';
import { type BindOptions, bindDatagrams } from './sockets.ts';

type Answer = Uint8Array | undefined;
type Answerer = (request: Buffer) => Answer | Promise<Answer>;

export interface UdpHandlers {
  /** @returns the answer, or undefined for none. Of a request, it may get only the first 1,500 bytes. */
  answer(request: Buffer): Answer | Promise<Answer>;
  /** @returns what takes the place of `answer` for the datagrams that wait behind one. Nothing else runs between them. */
  beginBurst?(): Answerer;
  /** Gets the errors of the socket and of `answer`. The server continues. */
  onError(error: unknown): void;
}

const BATCH = { count: 32, size: 1500 } as const;
/** Batches of all servers in one turn of the event loop. Floods must leave time for other work. */
const BATCHES_PER_TURN = 16;

/** All servers share it, because each one is done with it before it returns. */
let shared: DatagramBatch | undefined;
let batchesInTurn = 0;

function countBatch(): void {
  if (batchesInTurn++ > 0) return;
  setImmediate(() => {
    batchesInTurn = 0;
  });
}

export class UdpServer implements Disposable {
  readonly port: number;
  readonly #socket: Socket;
  readonly #fd: number;
  readonly #handlers: UdpHandlers;
  #isClosed = false;

  private constructor(socket: Socket, fd: number, handlers: UdpHandlers) {
    this.port = socket.address().port;
    this.#socket = socket;
    this.#fd = fd;
    this.#handlers = handlers;
    socket.on('error', (error) => handlers.onError(error));
    const single: Answerer = (request) => handlers.answer(request);
    socket.on('message', (request, peer) => {
      // Port 0 means that no answer is expected (RFC 768).
      if (peer.port !== 0) this.#send(this.#answer(single, request), peer);
      let burst: Answerer | undefined;
      const answer: Answerer = (waiting) => {
        burst ??= handlers.beginBurst?.() ?? single;
        return burst(waiting);
      };
      for (let hasMore = true; hasMore && !this.#isClosed && batchesInTurn < BATCHES_PER_TURN;)
        hasMore = this.#answerWaiting(answer);
    });
  }

  /** @throws SystemError EADDRINUSE, EADDRNOTAVAIL; InvalidAddressError unless the address is one of IPv4. */
  static async listen(namespace: NetworkNamespace, options: BindOptions, handlers: UdpHandlers): Promise<UdpServer> {
    if (!isIPv4(options.address)) throw new InvalidAddressError(`not an IPv4 address: '${options.address}'`);
    const { datagrams, fd } = await bindDatagrams(namespace, options);
    return new UdpServer(datagrams, fd, handlers);
  }

  [Symbol.dispose](): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.close();
  }

  /** @returns whether any datagram was waiting. */
  #answerWaiting(answerer: Answerer): boolean {
    shared ??= new DatagramBatch(BATCH.count, BATCH.size);
    const batch = shared;
    const received = batch.receive(this.#fd);
    if (received === 0) return false;
    countBatch();
    const answers: Uint8Array[] = [];
    for (let slot = 0; slot < received; slot++) {
      const answer = batch.port(slot) === 0 ? undefined : this.#answer(answerer, batch.datagram(slot));
      if (answer instanceof Uint8Array && batch.put(answers.length, answer, slot)) answers.push(answer);
      else this.#send(answer, batch.peer(slot));
    }
    if (this.#isClosed) return true;
    // Node waits for room, or reports why the kernel refuses them.
    for (let slot = batch.send(this.#fd, answers.length); slot < answers.length; slot++)
      this.#send(answers[slot], batch.peer(slot));
    return true;
  }

  #answer(answerer: Answerer, request: Buffer): Answer | Promise<Answer> {
    try {
      return answerer(request);
    } catch (error) {
      return void this.#handlers.onError(error);
    }
  }

  #send(answer: Answer | Promise<Answer>, peer: Peer): void {
    if (answer instanceof Promise)
      answer.then((late) => this.#send(late, peer)).catch((error: unknown) => this.#handlers.onError(error));
    else if (answer !== undefined && !this.#isClosed) this.#socket.send(answer, peer.port, peer.address);
  }
}
