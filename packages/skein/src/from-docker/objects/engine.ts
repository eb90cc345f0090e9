/** An engine's API, as the steps use it. */
import { text as readText } from 'node:stream/consumers';
import type * as z from 'zod';
import { EngineError } from '../../base/engine-client/errors.ts';
import { errorText, SkeinError } from '../../base/index.ts';
import { type CallOptions, Client, type Query, type Reply } from '../../cli/client/client.ts';

/** One request may carry many gigabytes, or wait for a database to stop. */
const requestTimeoutMs = 6 * 3600_000;

export class Engine {
  readonly name: 'dockerd' | 'skeind';
  readonly client: Client;

  constructor(socketPath: string, name: Engine['name']) {
    this.name = name;
    this.client = new Client({ kind: 'unix', socketPath, text: `unix://${socketPath}` });
  }

  /** The caller reads the body. @throws EngineError if the engine refuses, SkeinError Unavailable if it is away. */
  async call(method: string, path: string, options: CallOptions = {}): Promise<Reply> {
    try {
      return await this.client.call(method, path, { signal: AbortSignal.timeout(requestTimeoutMs), ...options });
    } catch (error) {
      if (error instanceof EngineError) throw error;
      const reason = errorText((error as Error).cause ?? error);
      throw new SkeinError('Unavailable', `${this.name} does not answer at ${this.client.host.text}: ${reason}`, {
        cause: error,
      });
    }
  }

  /** @returns the reply's JSON, or null if it is empty. */
  async send(method: string, path: string, options: CallOptions = {}): Promise<unknown> {
    const text = await readText((await this.call(method, path, options)).body);
    return JSON.parse(text || 'null', withinRange);
  }

  async get<T>(path: string, shape: z.ZodType<T>, query: Query = {}): Promise<T> {
    return shape.parse(await this.send('GET', path, { query }));
  }

  /** Like `get`. @returns undefined if there is no such object. */
  find<T>(path: string, shape: z.ZodType<T>, query: Query = {}): Promise<T | undefined> {
    return this.get(path, shape, query).catch(unlessMissing);
  }

  /** Removes an object, if it exists. */
  async remove(path: string, query: Query = {}): Promise<void> {
    await this.send('DELETE', path, { query }).catch(unlessMissing);
  }
}

/** A limit of 2^63 - 1 means "none". Rounded to a double, it would overflow in the engine that gets it. */
const withinRange = (_key: string, value: unknown): unknown =>
  typeof value === 'number' ? Math.min(value, Number.MAX_SAFE_INTEGER) : value;

export function unlessMissing(error: unknown): undefined {
  if (error instanceof EngineError && error.status === 404) return undefined;
  throw error;
}

/** @returns why an engine has refused a request. @throws any other error. */
export function refusal(error: unknown): string {
  if (error instanceof EngineError) return error.reason;
  throw error;
}
