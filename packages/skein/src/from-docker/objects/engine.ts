/** An engine's API, as the steps use it. */
import { text as readText } from 'node:stream/consumers';
import * as z from 'zod';
import type {
  AnswerOf,
  CallOptions,
  Conforming,
  ListRoutes,
  ObjectRoutes,
  PostOptions,
  PostRoutes,
  Query,
  Reply,
} from '../../base/engine-api/index.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { errorText, SkeinError } from '../../base/index.ts';
import { Client } from '../../cli/client/client.ts';

/** One request may carry many gigabytes, or wait for a database to stop. */
const requestTimeoutMs = 6 * 3600_000;

type GetPath = keyof ObjectRoutes | keyof ListRoutes;
/**
 * In the model, every member is optional. A migration must not take a missing one for "none", because it would then delete
 * data or report success. So a shape checks each answer at run time, and the compiler checks the shape against the model.
 */
type ShapeOf<Path, Shape> = Shape & Conforming<z.output<Shape>, AnswerOf<Path>>;

export const idShape = z.object({ Id: z.string() });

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

  async #json(method: string, path: string, options?: CallOptions): Promise<unknown> {
    const text = await readText((await this.call(method, path, options)).body);
    return JSON.parse(text || 'null', withinRange);
  }

  async get<Path extends GetPath, Shape extends z.ZodType>(
    path: Path,
    shape: ShapeOf<Path, Shape>,
    options?: CallOptions<never>,
  ): Promise<z.output<Shape>> {
    return shape.parse(await this.#json('GET', path, options));
  }

  /** Like `get`. @returns undefined if there is no such object. */
  find<Path extends GetPath, Shape extends z.ZodType>(
    path: Path,
    shape: ShapeOf<Path, Shape>,
    options?: CallOptions<never>,
  ): Promise<z.output<Shape> | undefined> {
    return this.get<Path, Shape>(path, shape, options).catch(unlessMissing);
  }

  async post<Path extends keyof PostRoutes>(path: Path, options?: PostOptions<Path>): Promise<void> {
    await this.#json('POST', path, options);
  }

  /** @returns the new object's ID. */
  async create<Path extends '/containers/create' | '/networks/create' | '/commit'>(
    path: Path,
    options: PostOptions<Path>,
  ): Promise<string> {
    return idShape.parse(await this.#json('POST', path, options)).Id;
  }

  /** Removes an object, if it exists. */
  async remove(path: string, query: Query = {}): Promise<void> {
    await this.#json('DELETE', path, { query }).catch(unlessMissing);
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
