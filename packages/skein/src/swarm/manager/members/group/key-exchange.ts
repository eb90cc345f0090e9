import type { Duplex } from 'node:stream';
import * as z from 'zod';
import { errorText, type Logger, readLine, unlessAborted } from '../../../../base/index.ts';
import { dataKeyId, type ManagerKeys } from '../../../keys/index.ts';

/** Time limit for one manager's answer. */
const timeoutMs = 5_000;
const keySchema = z.string().max(100);
const messageSchema = z.object({ keys: z.array(keySchema).max(100), unlockKey: keySchema.optional() });
const encoding = 'base64';

type Message = z.infer<typeof messageSchema>;

export interface KeyExchangeOptions {
  readonly keys: ManagerKeys;
  /** The other managers. */
  readonly others: () => readonly string[];
  readonly connect: (nodeId: string, signal: AbortSignal) => Promise<Duplex>;
  /** Whether a node is a manager now. Its certificate may still say so when it is not. */
  readonly isManager: (nodeId: string) => boolean;
  readonly logger: Logger;
}

/**
 * Passes data keys between managers. They travel over mutual TLS only, and are never in the cluster's store. A manager that opens a
 * stream gets all keys of the other one in a line of JSON, with the unlock key that protects them there.
 */
export class KeyExchange {
  readonly #options: KeyExchangeOptions;
  /** The IDs of each manager's keys, as it sent them last. BOUNDED by the managers. */
  readonly #held = new Map<string, readonly string[]>();

  constructor(options: KeyExchangeOptions) {
    this.#options = options;
  }

  /** @returns whether a manager had this key at the last exchange. */
  has(nodeId: string, keyId: string): boolean {
    return this.#held.get(nodeId)?.includes(keyId) ?? false;
  }

  /** Gets the keys of all managers that answer. */
  async exchange(signal: AbortSignal): Promise<void> {
    const { keys, others, logger } = this.#options;
    const ask = async (nodeId: string): Promise<void> => {
      try {
        const received = await this.#receive(nodeId, signal);
        const dataKeys = received.keys.map((key) => Buffer.from(key, encoding));
        this.#held.set(nodeId, dataKeys.map(dataKeyId));
        keys.add(dataKeys, received.unlockKey ? Buffer.from(received.unlockKey, encoding) : undefined);
      } catch (error) {
        logger.debug({ peer: nodeId, error: errorText(error) }, 'a manager did not send its data keys');
      }
    };
    await Promise.all(others().map(ask));
  }

  /** Sends the keys to another manager. */
  serve(stream: Duplex, nodeId: string): void {
    const { keys, isManager, logger } = this.#options;
    if (isManager(nodeId)) {
      const text = (key: Uint8Array) => Buffer.from(key).toString(encoding);
      const message: Message = { keys: keys.dataKeys.map(text), unlockKey: keys.unlockKey && text(keys.unlockKey) };
      stream.end(`${JSON.stringify(message)}\n`);
    } else {
      logger.warn({ peer: nodeId }, 'a node that is no manager asked for the data keys, and did not get them');
      stream.destroy();
    }
  }

  async #receive(nodeId: string, signal: AbortSignal): Promise<Message> {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
    const stream = await this.#options.connect(nodeId, limited);
    try {
      const line = await unlessAborted(readLine(stream), limited);
      return messageSchema.parse(JSON.parse(line));
    } finally {
      stream.destroy();
    }
  }
}
