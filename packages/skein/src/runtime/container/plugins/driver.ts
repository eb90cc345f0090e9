/** The calls to one volume plugin: JSON by POST, as in Docker's "Volume plugin protocol". */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import type { RequestOptions } from 'node:https';
import { posix } from 'node:path';
import * as z from 'zod';
import { errorText, printable, SkeinError } from '../../../base/index.ts';
import { goObject } from '../../../base/text/go-json.ts';
import { DeadMount } from '../user-paths/index.ts';

const mediaType = 'application/vnd.docker.plugins.v1.2+json';
/** The first two are Docker's. Containers and lists of other volumes may wait for a question. */
export const timeoutsMs = { long: 120_000, short: 60_000, question: 10_000 } as const;
const maximumAnswerBytes = 4 * 1024 * 1024;
const maximumErrorCharacters = 500;

export type Scope = 'local' | 'global';

export interface Endpoint {
  /** Where it is, for users. Another text means another plugin. */
  readonly place: string;
  /** May wait until the plugin has started. @throws why it cannot be reached. */
  address(): Promise<RequestOptions>;
  /** @returns the host's path for one that the plugin has named. */
  pathOf?(path: string): string;
  /** Replaces Docker's timeouts. */
  readonly timeoutMs?: number | undefined;
}

const failure = goObject({ Err: z.string().default('') });
const listed = goObject({ Name: z.string(), CreatedAt: z.string().optional() });
export type ListedVolume = z.infer<typeof listed>;
const absolutePath = z.string().regex(/^\/[^\0]*$/);

export class VolumeDriver {
  readonly name: string;
  readonly endpoint: Endpoint;
  /** Known once it has answered. */
  scope: Scope | undefined;
  /** Why a call got no valid answer. */
  fault: DeadMount | undefined;
  /** It has said that it is another kind of plugin. */
  isOther = false;
  #activation: Promise<Scope> | undefined;

  constructor(name: string, endpoint: Endpoint) {
    this.name = name;
    this.endpoint = endpoint;
  }

  /** Is repeated after a fault, because the plugin may have restarted. @throws DeadMount, SkeinError InvalidArgument. */
  activate(): Promise<Scope> {
    this.#activation ??= this.#activate().catch((error: unknown) => {
      this.#activation = undefined;
      throw error;
    });
    return this.#activation;
  }

  /** Asks anew. A plugin whose storage hangs may still answer the activation, so only another call ends a fault. */
  async probe(): Promise<void> {
    if (!this.fault) this.#activation = undefined;
    await (this.fault ? this.list() : this.activate());
  }

  async #activate(): Promise<Scope> {
    const kinds = goObject({ Implements: z.array(z.string()) });
    const { Implements } = await this.#send('Plugin.Activate', undefined, kinds, 'question').catch((error: unknown) => {
      throw error instanceof DeadMount ? error : this.#failed(errorText(error));
    });
    this.isOther = !Implements.includes('VolumeDriver');
    if (this.isOther)
      throw new SkeinError('InvalidArgument', `plugin ${this.name} is not a volume plugin, and Skein runs only those`);
    const scope = goObject({ Capabilities: goObject({ Scope: z.string().optional() }).optional() });
    // The call is optional.
    const answer = await this.#send('VolumeDriver.Capabilities', {}, scope, 'question').catch((error: unknown) => {
      if (error instanceof DeadMount) throw error;
    });
    this.scope = answer?.Capabilities?.Scope?.toLowerCase() === 'global' ? 'global' : 'local';
    return this.scope;
  }

  async create(Name: string, Opts: Readonly<Record<string, string>>): Promise<void> {
    await this.#call('Create', { Name, Opts }, failure, 'long');
  }

  async remove(Name: string): Promise<void> {
    await this.#call('Remove', { Name }, failure, 'short');
  }

  /** @returns undefined if the plugin answers with an error, which is all that it can say about a missing volume. */
  async get(Name: string): Promise<(ListedVolume & { Status?: unknown }) | undefined> {
    const shape = goObject({ Volume: listed.and(goObject({ Status: z.unknown().optional() })).optional() });
    const answer = await this.#call('Get', { Name }, shape, 'short').catch((error: unknown) => {
      if (error instanceof DeadMount || this.isOther) throw error;
    });
    return answer?.Volume;
  }

  async list(): Promise<ListedVolume[]> {
    return (await this.#call('List', {}, goObject({ Volumes: z.array(listed).default([]) }), 'short')).Volumes;
  }

  /** @returns the path on the host. */
  async mount(Name: string, ID: string): Promise<string> {
    const { Mountpoint } = await this.#call('Mount', { Name, ID }, goObject({ Mountpoint: absolutePath }), 'long');
    const path = posix.resolve(Mountpoint);
    if (path === '/') throw this.#failed('it names / as the path of a volume');
    return this.endpoint.pathOf?.(path) ?? path;
  }

  async unmount(Name: string, ID: string): Promise<void> {
    await this.#call('Unmount', { Name, ID }, failure, 'short');
  }

  async #call<T>(method: string, body: object, shape: z.ZodType<T>, time: keyof typeof timeoutsMs): Promise<T> {
    await this.activate();
    return await this.#send(`VolumeDriver.${method}`, body, shape, time);
  }

  /** @throws DeadMount without a valid answer, and SkeinError Unknown with the plugin's own error. */
  async #send<T>(method: string, body: unknown, shape: z.ZodType<T>, time: keyof typeof timeoutsMs): Promise<T> {
    const { timeoutMs: own = timeoutsMs[time] } = this.endpoint;
    const { status, text } = await this.#post(
      method,
      body,
      time === 'question' ? Math.min(own, timeoutsMs[time]) : own,
    );
    const answer = jsonOf(text);
    const said = failure.safeParse(answer).data?.Err || (status === 200 ? '' : text.trim() || `status ${status}`);
    const valid = shape.safeParse(answer);
    if (said === '' && !valid.success) throw this.#failed(`its answer to ${method} is malformed`);
    if (time !== 'question') this.fault = undefined;
    if (valid.success && said === '') return valid.data;
    const words = printable(said.slice(0, maximumErrorCharacters));
    throw new SkeinError('Unknown', `${method}: ${words} (plugin ${this.name})`);
  }

  async #post(method: string, body: unknown, timeoutMs: number): Promise<{ status: number; text: string }> {
    const signal = AbortSignal.timeout(timeoutMs);
    try {
      const address = await this.endpoint.address();
      const send = address.protocol === 'https:' ? process.getBuiltinModule('node:https').request : request;
      const headers = { accept: mediaType, 'content-type': mediaType };
      const call = send({ ...address, method: 'POST', path: `/${method}`, headers, signal, agent: false });
      const [response] = (await once(call.end(body ? `${JSON.stringify(body)}\n` : ''), 'response')) as [
        IncomingMessage,
      ];
      // The response reports later failures.
      call.on('error', () => {});
      let text = '';
      for await (const chunk of response.setEncoding('utf8')) {
        text += chunk;
        if (text.length > maximumAnswerBytes) throw new Error(`its answer to ${method} is too long`);
      }
      return { status: response.statusCode ?? 0, text };
    } catch (error) {
      throw this.#failed(signal.aborted ? undefined : errorText(error));
    }
  }

  #failed(reason: string | undefined): DeadMount {
    this.#activation = undefined;
    this.fault = new DeadMount(`plugin ${this.name}`, reason);
    return this.fault;
  }
}

/** @returns undefined for anything but a JSON object. */
function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text) ?? undefined;
  } catch {
    return undefined; // The caller reports it.
  }
}
