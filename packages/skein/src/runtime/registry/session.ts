/** Requests about one repository of a registry, with the credentials that it asks for. */

import { authorize } from './auth.ts';
import { RegistryConnection, type RegistryRequest } from './connection.ts';
import type { Endpoint } from './endpoints.ts';
import type { Reference } from './references.ts';
import type { RegistrySettings } from './settings.ts';
import type { RegistryAuth } from './types.ts';

export interface SessionOptions {
  readonly registries: RegistrySettings;
  readonly auth?: RegistryAuth;
  readonly signal?: AbortSignal;
}

export class RepositorySession implements AsyncDisposable {
  readonly connection: RegistryConnection;
  readonly #scope: string;
  readonly #auth: RegistryAuth | undefined;
  /** `Authorization` header by the endpoint's URL. BOUNDED by the number of mirrors. */
  readonly #authorizations = new Map<string, string>();

  constructor(reference: Reference, actions: 'pull' | 'pull,push', { registries, auth, signal }: SessionOptions) {
    this.connection = new RegistryConnection(reference.domain, registries, signal);
    this.#scope = `repository:${reference.path}:${actions}`;
    this.#auth = auth;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.connection[Symbol.asyncDispose]();
  }

  /** Sends a request, and repeats it with new credentials if the registry asks for them, as it does when a token expires. */
  async send(endpoint: Endpoint, url: string, request: RegistryRequest): Promise<Response> {
    const fetch = (authorization: string | undefined): Promise<Response> =>
      this.connection.fetch(url, {
        ...request,
        headers: { ...request.headers, ...(authorization && { authorization }) },
      });
    // The registry may name another host for an upload, which must not see the credentials.
    if (new URL(url).origin !== new URL(endpoint.url).origin) return await fetch(undefined);
    // Neither do mirrors.
    const auth = endpoint.isMirror ? undefined : this.#auth;
    const known = this.#authorizations.get(endpoint.url);
    const response = await fetch(known);
    let challenge = response.status === 401 ? response.headers.get('www-authenticate') : null;
    // Some registries hide private repositories from strangers, and ask for credentials only at their root.
    const mayBeHidden = auth !== undefined && known === undefined && [401, 403, 404].includes(response.status);
    if (mayBeHidden) challenge ??= await this.connection.challenge();
    if (challenge === null) return response;
    await response.body?.cancel();
    const authorization = await authorize(challenge, {
      scope: this.#scope,
      auth,
      fetch: (address, asking) => this.connection.fetch(address, asking),
    });
    this.#authorizations.set(endpoint.url, authorization);
    return await fetch(authorization);
  }
}
