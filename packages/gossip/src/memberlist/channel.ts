import type { AckResp, Address, Part, Ping, PushPull } from '../wire/index.ts';

/** Receives the messages of a channel. The handlers do not throw. */
export interface ChannelHandler {
  /** Whether a living member has this address. Members are served before strangers. */
  isMemberHost(host: string): boolean;
  /** The messages of one packet. */
  packet(from: Address, parts: readonly Part[]): void;
  /** A peer's state; returns this node's. */
  pushPull(from: Address, remote: PushPull): PushPull;
  /** A user message from a stream. */
  user(from: Address, data: Uint8Array): void;
  /** A ping from a stream. Returns undefined if it is for another node. */
  ping(ping: Ping): AckResp | undefined;
}

/**
 * Sends and receives messages: the boundary between the protocol and its encoding. `WireChannel` encodes them for a
 * transport. The large simulation passes the objects on unchanged.
 */
export interface Channel {
  /** Where this node is bound. */
  readonly address: Address;
  /** Bytes available for the parts of one packet. Each part costs `COMPOUND_PART_OVERHEAD` more. */
  readonly packetBudget: number;
  receive(handler: ChannelHandler): void;
  /** Sends one packet. Loss is not reported. */
  send(to: Address, parts: readonly Part[]): void;
  /** Exchanges states; rejects within `timeout` ms. */
  pushPull(to: Address, local: PushPull, timeout: number): Promise<PushPull>;
  /** Pings over a stream; rejects within `timeout` ms. */
  ping(to: Address, ping: Ping, timeout: number): Promise<AckResp>;
  /**
   * Tries to connect. Resolves if the host accepts or refuses the connection; a refusal means that only its daemon is
   * down.
   */
  reach(to: Address, signal: AbortSignal): Promise<void>;
  /** Sends a user message over a stream; rejects within `timeout` ms. */
  sendUser(to: Address, data: Uint8Array, timeout: number): Promise<void>;
  close(): Promise<void>;
}
