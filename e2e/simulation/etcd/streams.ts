/**
 * The connections between members. They lead through the product's sockets, which judge the other managers by this traffic.
 * Each byte on the wire stands for a message, which waits beside the connection.
 */
import type { Process } from '../platform/process.ts';
import { adopt, dial, occupy, ownPlace } from '../platform/sockets.ts';
import { type Connection, listenersOf } from '../platform/tcp.ts';

/** etcd server/etcdserver/api/rafthttp. */
const [readTimeoutMs, keepAliveMs, redialMs] = [5_000, 1_667, 100];
const request = 'GET /raft/stream/';

interface Mail<Message> {
  readonly caller: bigint;
  readonly toCaller: (Message | undefined)[];
  readonly fromCaller: (Message | undefined)[];
}

/** Of connections whose request is under way, by its number. */
const waiting = new Map<number, Mail<unknown>>();
let lastNumber = 0;

export interface Stream<Message> {
  /** undefined keeps the stream alive. */
  send(message: Message | undefined): void;
  close(): void;
}

export interface StreamsOptions<Message> {
  readonly process: Process;
  readonly name: string;
  /** 0 before the member knows it. */
  readonly ownId: () => bigint;
  /** @returns whether the stream stays open. */
  readonly accept: (caller: bigint, stream: Stream<Message>) => boolean;
  readonly receive: (message: Message) => void;
}

export class Streams<Message> {
  readonly #options: StreamsOptions<Message>;
  /** Those that other members have asked for. */
  readonly #served = new Map<bigint, Stream<Message>>();
  readonly #dialled = new Map<string, { id: bigint; stream?: Stream<Message> }>();

  constructor(options: StreamsOptions<Message>) {
    this.#options = options;
    const { process, name } = options;
    occupy(process, listenersOf(process.machine), ownPlace().key(`${name}:2380`), (connection) =>
      this.#serve(connection),
    );
  }

  /** Keeps a stream from each of these members, and from no other. */
  follow(members: readonly { readonly id: bigint; readonly name: string }[]): void {
    for (const [name, { id, stream }] of this.#dialled) {
      if (members.some((member) => member.name === name && member.id === id)) continue;
      this.#dialled.delete(name);
      stream?.close();
    }
    for (const { id, name } of members) {
      if (name === this.#options.name || this.#dialled.has(name)) continue;
      const peer = { id };
      this.#dialled.set(name, peer);
      this.#dial(name, peer);
    }
  }

  /** Without a stream, etcd would send a request of its own. */
  send(to: bigint, message: Message): void {
    (this.#served.get(to) ?? this.#dialled.values().find(({ id }) => id === to)?.stream)?.send(message);
  }

  #dial(name: string, peer: { id: bigint; stream?: Stream<Message> }): void {
    const { process, ownId, receive } = this.#options;
    if (this.#dialled.get(name) !== peer) return;
    const [number, connection] = [++lastNumber, dial(`${name}:2380`)];
    const mail: Mail<Message> = { caller: ownId(), toCaller: [], fromCaller: [] };
    let heardAt = process.scheduler.now;
    const close = (): void => {
      if (!process.resources.delete(forget)) return;
      for (const end of [forget, cancel, closeConnection]) end();
      peer.stream = undefined;
      process.after(redialMs, () => this.#dial(name, peer));
    };
    const watch = (): void => {
      const leftMs = heardAt + readTimeoutMs - process.scheduler.now;
      if (leftMs > 0) cancel = process.after(leftMs, watch);
      else close();
    };
    let cancel = process.after(readTimeoutMs, watch);
    const forget = (): void => void waiting.delete(number);
    process.resources.add(forget);
    waiting.set(number, mail);
    const closeConnection = adopt(process, connection, (segment) => {
      if (segment.kind !== 'data') return segment.kind === 'open' ? undefined : close();
      heardAt = process.scheduler.now;
      peer.stream ??= streamOf(connection, mail.fromCaller, close);
      for (const message of mail.toCaller.splice(0, segment.bytes.length)) if (message) receive(message);
    });
    connection.send({ kind: 'data', bytes: Buffer.from(request + number) });
  }

  #serve(connection: Connection): void {
    const { process, accept, receive } = this.#options;
    let mail: Mail<Message> | undefined;
    let stream: Stream<Message> | undefined;
    const close = (): void => {
      closeConnection();
      if (mail && this.#served.get(mail.caller) === stream) this.#served.delete(mail.caller);
      stream = undefined;
    };
    const keepAlive = (): void => {
      stream?.send(undefined);
      if (stream) process.after(keepAliveMs, keepAlive);
    };
    const closeConnection = adopt(process, connection, (segment) => {
      if (segment.kind !== 'data') return close();
      if (mail) {
        for (const message of mail.fromCaller.splice(0, segment.bytes.length)) if (message) receive(message);
        return;
      }
      mail = waiting.get(Number(segment.bytes.toString().slice(request.length))) as Mail<Message> | undefined;
      stream = mail && streamOf(connection, mail.toCaller, close);
      if (!mail || !stream || !accept(mail.caller, stream)) return close();
      this.#served.get(mail.caller)?.close();
      this.#served.set(mail.caller, stream);
      keepAlive();
    });
  }
}

const oneByte = Buffer.from('m');

const streamOf = <Message>(
  connection: Connection,
  box: (Message | undefined)[],
  close: () => void,
): Stream<Message> => ({
  send: (message) => {
    box.push(message);
    connection.send({ kind: 'data', bytes: oneByte });
  },
  close,
});
