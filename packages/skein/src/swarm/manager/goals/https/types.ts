/** The contract between the issuer and an authority. */
import type { NameRecord_Order } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { Settings } from './settings.ts';

/** The daemon's settings for requests to the internet. */
export interface HttpProxies {
  readonly httpsProxy?: string;
  readonly noProxy?: string;
}

export interface AuthorityOptions {
  readonly settings: Settings;
  /** PEM. */
  readonly accountKey: string;
  readonly proxies: HttpProxies | undefined;
}

/** Without a member, the authority is at work. */
export interface OrderState {
  /** PEM. */
  readonly chain?: string;
  /** Why the authority could not validate the name. */
  readonly invalid?: string;
  /** Asks for the validation. Some authorities show the same state until that has ended. */
  readonly submit?: () => Promise<void>;
}

export interface Authority {
  /** @returns the address of a new order. The authority validates and issues nothing yet. */
  begin(name: string): Promise<string>;
  /** Reads the order, and sends the key's request for a certificate if the order is ready for it. */
  advance(order: Pick<NameRecord_Order, 'url' | 'key'>): Promise<OrderState>;
}

export type OpenAuthority = (options: AuthorityOptions, signal: AbortSignal) => Promise<Authority>;

/** The authority has answered with an error. */
export class Refusal extends Error {
  /** The same order cannot succeed later. */
  readonly isFinal: boolean;
  /** The pause for which the authority has asked. */
  readonly retryMs: number | undefined;

  constructor(message: string, isFinal: boolean, retryMs?: number) {
    super(message);
    this.isFinal = isFinal;
    this.retryMs = retryMs;
  }
}
