/** The contract of questions and channels between nodes. Questions never change anything that lasts. */
import type { Channel } from './channel.ts';
import type { JsonValue } from './json-value.ts';

export type { JsonValue };

/** Asks other nodes of the swarm, and answers their questions. */
export interface NodeQueries {
  /** Answers questions called `name`. `signal` aborts when the caller has given up. */
  answer(name: string, handler: QuestionHandler): void;
  /**
   * Asks a node. A question to this node itself takes a local shortcut.
   * @param nodeId swarm node ID. Outside of a swarm, '' is this node.
   * @throws SkeinError Unavailable (with the address) if the node does not answer, DeadlineExceeded if it is too busy, Unimplemented for a dockerd,
   * or the error of the node's handler.
   */
  ask(nodeId: string, name: string, request: JsonValue, signal: AbortSignal): Promise<JsonValue>;
  /** @returns the other nodes known from gossip. Managers leave out dead ones that were removed from the swarm. */
  nodes(): readonly QueriedNode[];
}

/** Opens lasting conversations with other nodes, and serves theirs. */
export interface NodeChannels {
  /** Serves channels called `name`. The channel ends with the handler, whose error goes to the caller. */
  serve(name: string, handler: ChannelHandler): void;
  /**
   * Opens a channel to a node, which may be this one. The caller disposes of it, and `signal` also closes it.
   * @throws SkeinError Unavailable if the node does not answer, Unimplemented for a dockerd.
   */
  open(nodeId: string, name: string, request: JsonValue, signal: AbortSignal): Promise<Channel>;
}

export type ChannelHandler = (request: JsonValue, caller: Caller, channel: Channel) => Promise<void>;

export type QuestionHandler = (request: JsonValue, caller: Caller, signal: AbortSignal) => Promise<JsonValue>;

/** The node that asks a question, according to its certificate. */
export interface Caller {
  /** '' if this host is in no swarm, and asks itself. */
  readonly nodeId: string;
  /** Managers, and the users of this host's own API, may ask about everything. */
  readonly manager: boolean;
  readonly mayAskAbout: (networkId: string) => boolean;
}

export interface QueriedNode {
  /** Swarm node ID; '' for a node that does not announce it, such as a dockerd. */
  readonly nodeId: string;
  /** '' if unknown. */
  readonly hostname: string;
  /** Plain IP address at which it advertises itself. */
  readonly address: string;
  /** Whether it answers questions. */
  readonly answers: boolean;
  /** Whether gossip considers it alive. */
  readonly alive: boolean;
  /** Its keeper has taken the place of its daemon in gossip. */
  readonly isKept?: true;
  /** With `isKept`: its daemon runs, but its swarm node is locked or fails to start. */
  readonly swarmState?: 'locked' | 'error';
  /** IDs of the overlay networks that it is on. */
  readonly networks: readonly string[];
  /** The last times when gossip had lost it and it came back; milliseconds since the epoch. */
  readonly returned: readonly number[];
}
