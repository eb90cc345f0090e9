/**
 * Tells which requests belong to one `docker stack deploy`, for the rule of one writer. Docker's client sends no file. But it
 * first lists the stack's networks, and then writes every service of the file, without inspecting one.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { newObjectId } from '../base/index.ts';
import { stackLabel } from '../base/policy/index.ts';
import type { ServiceSpec } from '../base/swarmkit/gen/specs_pb.js';
import { dockerClientVersion } from './docker-client.ts';
import type { Call } from './types.ts';

/** Has the deployments by stack. It goes on to the leader with the request. */
const header = 'skein-deployments';
/** They have to fit into the headers. No request tells that one has ended, so the oldest goes. */
const mostDeployments = 64;
/** A stack's name is a part of its services' names, which have at most 63 characters. */
const stackFilter = new RegExp(`"${RegExp.escape(stackLabel)}=([\\w-]{1,63})"`);

type Request = Pick<Call, 'method' | 'path' | 'query' | 'headers'>;

interface Deployment {
  readonly id: string;
  /** The connections that have inspected a service since it began, as `service update` and `service scale` do. */
  readonly strangers: WeakSet<object>;
}

export class StackDeployments {
  /** The latest of each stack, oldest first. BOUNDED by `mostDeployments`. */
  readonly #byStack = new Map<string, Deployment>();

  /** Takes note of a client's request. @returns its headers, which `deploymentOf` reads. */
  follow({ method, path, query, headers }: Request, connection: object): IncomingHttpHeaders {
    if (dockerClientVersion({ headers }) === undefined) return { ...headers, [header]: '' };
    const stack = method === 'GET' && path === '/networks' && stackFilter.exec(query.get('filters') ?? '')?.[1];
    if (stack) this.#begin(stack);
    if (!/^\/services\/[^/]+(\/update)?$/.test(path)) return headers;
    if (method === 'GET') for (const { strangers } of this.#byStack.values()) strangers.add(connection);
    const own = [...this.#byStack].filter(([, { strangers }]) => !strangers.has(connection));
    return {
      ...headers,
      [header]: String(new URLSearchParams(own.map(([name, { id }]): [string, string] => [name, id]))),
    };
  }

  #begin(stack: string): void {
    this.#byStack.delete(stack);
    this.#byStack.set(stack, { id: newObjectId(), strangers: new WeakSet() });
    const [oldest = ''] = this.#byStack.keys();
    if (this.#byStack.size > mostDeployments) this.#byStack.delete(oldest);
  }
}

/** @returns the ID of the deployment that writes this spec, if it is one. */
export function deploymentOf({ headers }: Pick<Call, 'headers'>, { annotations }: ServiceSpec): string | undefined {
  return new URLSearchParams(String(headers[header] ?? '')).get(annotations?.labels[stackLabel] ?? '') ?? undefined;
}
