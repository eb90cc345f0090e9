import { type Clock, type Counters, type Logger, Novelty, type Random } from '../runtime/index.ts';
import type { Stream, Transport } from '../transport/index.ts';
import {
  type AckResp,
  type Address,
  decodePacket,
  encodeFrame,
  encodePacket,
  formatAddress,
  type Keyring,
  type Part,
  type Ping,
  type PushPull,
  packetBudget,
  type StreamMessage,
  WireError,
} from '../wire/index.ts';
import type { Channel, ChannelHandler } from './channel.ts';
import { readMessage, SilentStream } from './frame-reader.ts';
import { GarbageFilter } from './garbage-filter.ts';
import { StreamPool } from './stream-pool.ts';

/** Memory that a chunk takes beyond its bytes. It matters for peers that send single bytes. */
const CHUNK_COST = 256;

export interface WireChannelOptions {
  readonly transport: Transport;
  readonly keyring: Keyring;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Counts refused input by cause. */
  readonly drops: Counters;
  /** Longest exchange on an incoming stream, in ms. */
  readonly streamTimeout: number;
  /** Longest pause, in ms, within the request on an incoming stream. */
  readonly silenceTimeout: number;
}

/** A channel that encodes messages for a transport. */
export class WireChannel implements Channel {
  readonly #options: WireChannelOptions;
  readonly #refused: Novelty;
  readonly #garbage: GarbageFilter;
  /** Streams whose request is incomplete. Any of them may be a stranger's. */
  readonly #unproven = new StreamPool();
  /** Streams that sent a valid request and wait for their reply. */
  readonly #proven = new StreamPool();

  constructor(options: WireChannelOptions) {
    this.#options = options;
    this.#refused = new Novelty(options.clock);
    this.#garbage = new GarbageFilter(options.clock);
  }

  get address(): Address {
    return this.#options.transport.address;
  }

  get packetBudget(): number {
    return packetBudget(this.#options.keyring);
  }

  receive(handler: ChannelHandler): void {
    this.#options.transport.onPacket((from, bytes) => this.#packet(handler, from, bytes));
    this.#options.transport.onStream((stream) => void this.#serve(handler, stream));
  }

  #packet(handler: ChannelHandler, from: Address, bytes: Uint8Array): void {
    const member = handler.isMemberHost(from.host) ? from.host : undefined;
    if (!this.#garbage.accepts(member)) {
      this.#options.drops.add('flood');
      return;
    }
    try {
      const { parts, errors } = decodePacket(bytes, this.#options.keyring);
      for (const error of errors) this.#drop(from, error);
      if (parts.length > 0) handler.packet(from, parts);
    } catch (error) {
      this.#garbage.failed(member);
      this.#drop(from, error);
    }
  }

  /** Counts and logs refused input. A violation of the protocol is a warning, once a minute for each peer and cause. */
  #drop(from: Address, error: unknown): void {
    const cause = error instanceof WireError ? error.code : 'failed';
    const { drops, logger } = this.#options;
    drops.add(cause);
    const detail = { from: formatAddress(from), cause, error };
    if (error instanceof WireError && this.#refused.isNew(`${cause} ${from.host}`))
      logger.warn('input refused', detail);
    else logger.debug('input dropped', detail);
  }

  send(to: Address, parts: readonly Part[]): void {
    const { transport, keyring, random } = this.#options;
    try {
      transport.sendPacket(to, encodePacket(parts, keyring, random));
    } catch (error) {
      // A peer may have announced an address that the system refuses.
      this.#drop(to, error);
    }
  }

  async #serve(handler: ChannelHandler, stream: Stream): Promise<void> {
    const isMember = handler.isMemberHost(stream.remote.host);
    const deadline = this.#deadline(stream, this.#options.streamTimeout);
    try {
      const request = await this.#request(stream, isMember);
      using lease = this.#proven.add(stream, isMember);
      const reply = this.#answer(handler, stream.remote, request);
      if (reply) {
        const frame = this.#encode(reply);
        lease.charge(frame.length);
        await stream.write(frame);
      }
      stream.end();
    } catch (error) {
      if (!(error instanceof SilentStream)) this.#drop(stream.remote, error);
      stream.destroy();
    } finally {
      deadline.cancel();
    }
  }

  async #request(stream: Stream, isMember: boolean): Promise<StreamMessage> {
    using lease = this.#unproven.add(stream, isMember);
    const { keyring, silenceTimeout } = this.#options;
    let silence = this.#deadline(stream, silenceTimeout);
    try {
      return await readMessage(stream, keyring, (bytes) => {
        lease.charge(bytes + CHUNK_COST);
        silence.cancel();
        silence = this.#deadline(stream, silenceTimeout);
      });
    } finally {
      silence.cancel();
    }
  }

  #answer(handler: ChannelHandler, from: Address, message: StreamMessage): StreamMessage | undefined {
    switch (message.type) {
      case 'pushPull':
        return { type: 'pushPull', body: handler.pushPull(from, message.body) };
      case 'user':
        handler.user(from, message.body);
        return undefined;
      case 'ping': {
        const body = handler.ping(message.body);
        return body && { type: 'ackResp', body };
      }
      default:
        throw new WireError('unsupported', `a stream that starts with ${message.type}`);
    }
  }

  async pushPull(to: Address, local: PushPull, timeout: number): Promise<PushPull> {
    const reply = await this.#exchange(to, { type: 'pushPull', body: local }, timeout);
    if (reply.type !== 'pushPull') throw unexpected(to, reply);
    return reply.body;
  }

  async ping(to: Address, ping: Ping, timeout: number): Promise<AckResp> {
    const reply = await this.#exchange(to, { type: 'ping', body: ping }, timeout);
    if (reply.type !== 'ackResp') throw unexpected(to, reply);
    return reply.body;
  }

  async reach(to: Address, signal: AbortSignal): Promise<void> {
    try {
      const stream = await this.#options.transport.dial(to, signal);
      stream.destroy();
    } catch (error) {
      if (!isRefusal(error)) throw error;
    }
  }

  async #exchange(to: Address, request: StreamMessage, timeout: number): Promise<StreamMessage> {
    return this.#dial(to, timeout, async (stream) => {
      await stream.write(this.#encode(request));
      return readMessage(stream, this.#options.keyring);
    });
  }

  async sendUser(to: Address, data: Uint8Array, timeout: number): Promise<void> {
    await this.#dial(to, timeout, (stream) => stream.write(this.#encode({ type: 'user', body: data })));
  }

  async #dial<T>(to: Address, timeout: number, talk: (stream: Stream) => Promise<T>): Promise<T> {
    const { clock, transport } = this.#options;
    const controller = new AbortController();
    const expired = timedOut(to, timeout);
    const timer = clock.setTimeout(() => controller.abort(expired), timeout);
    try {
      const stream = await transport.dial(to, controller.signal);
      const abort = (): void => stream.destroy(expired);
      controller.signal.addEventListener('abort', abort, { once: true });
      try {
        const result = await talk(stream);
        stream.end();
        return result;
      } catch (error) {
        stream.destroy();
        throw controller.signal.aborted ? expired : error;
      } finally {
        controller.signal.removeEventListener('abort', abort);
      }
    } finally {
      clock.clearTimeout(timer);
    }
  }

  #deadline(stream: Stream, timeout: number): { cancel(): void } {
    const { clock } = this.#options;
    const timer = clock.setTimeout(() => stream.destroy(timedOut(stream.remote, timeout)), timeout);
    return { cancel: () => clock.clearTimeout(timer) };
  }

  #encode(message: StreamMessage): Uint8Array {
    return encodeFrame(message, this.#options.keyring, this.#options.random);
  }

  close(): Promise<void> {
    return this.#options.transport.close();
  }
}

function timedOut(to: Address, timeout: number): Error {
  return new Error(`${formatAddress(to)} did not finish the exchange within ${timeout} ms`);
}

/** Characters of a peer's error that are logged. */
const MAX_ERROR = 200;

function unexpected(to: Address, { type, body }: StreamMessage): WireError {
  const detail =
    type === 'error' ? `the error "${(body as { error: string }).error.slice(0, MAX_ERROR)}"` : `an unexpected ${type}`;
  return new WireError('unsupported', `${formatAddress(to)} answered with ${detail}`);
}

/** Whether the other host's kernel answered that nobody listens. */
function isRefusal(error: unknown): boolean {
  return error instanceof Error && 'code' in error && (error.code === 'ECONNREFUSED' || error.code === 'ECONNRESET');
}
