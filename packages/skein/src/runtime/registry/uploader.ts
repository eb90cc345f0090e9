/** Writes to one repository of a registry (OCI distribution specification v2). */
import { SkeinError } from '../../base/index.ts';
import type { RegistryRequest } from './connection.ts';
import { detailOf, type RetryPlan, retrying, statusError, transferPlan } from './failures.ts';
import type { Reference } from './references.ts';
import { RepositorySession, type SessionOptions } from './session.ts';

export class RepositoryUploader implements AsyncDisposable {
  readonly #path: string;
  readonly #session: RepositorySession;
  readonly #plan: RetryPlan;

  constructor(reference: Reference, options: SessionOptions) {
    this.#path = reference.path;
    // Mirrors are read-only.
    const registries = { ...options.registries, mirrors: [] };
    this.#session = new RepositorySession(reference, 'pull,push', { ...options, registries });
    this.#plan = { ...transferPlan, signal: options.signal };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#session[Symbol.asyncDispose]();
  }

  /**
   * Uploads a blob unless the repository has it. An upload that breaks off begins again.
   * @param contents is called for each attempt. @returns whether it was uploaded.
   */
  upload(blob: { digest: string; size: number }, contents: () => AsyncIterator<Uint8Array>): Promise<boolean> {
    return retrying(this.#plan, async () => {
      const found = await this.#send(`blobs/${blob.digest}`, { method: 'HEAD' });
      if (found.ok) return false;
      // The answer to HEAD has no message, so the next request reports other errors.
      if (found.status === 429 || found.headers.has('retry-after')) throw await statusError(found);
      const start = await this.#change('blobs/uploads/', { method: 'POST' });
      const sent = await this.#change(locationOf(start), {
        method: 'PATCH',
        headers: { 'content-type': 'application/octet-stream', 'content-length': String(blob.size) },
        body: { [Symbol.asyncIterator]: contents },
      });
      const end = locationOf(sent);
      // The registry's own parameters may be signed, so they stay as they are.
      await this.#change(`${end}${end.includes('?') ? '&' : '?'}digest=${encodeURIComponent(blob.digest)}`, {
        method: 'PUT',
      });
      return true;
    });
  }

  async putManifest(tag: string, { bytes, mediaType }: { bytes: Uint8Array; mediaType: string }): Promise<void> {
    const request = { method: 'PUT', headers: { 'content-type': mediaType }, body: bytes };
    await retrying(this.#plan, () => this.#change(`manifests/${tag}`, request));
  }

  /** @param address a URL, or a path in the repository. */
  async #send(address: string, request: RegistryRequest): Promise<Response> {
    const endpoint = await this.#session.connection.endpoint();
    return await this.#session.send(endpoint, new URL(address, `${endpoint.url}${this.#path}/`).href, request);
  }

  /** @returns the headers of the response. @throws SkeinError in Docker's words. */
  async #change(address: string, request: RegistryRequest): Promise<Headers> {
    const response = await this.#send(address, request);
    if (response.status === 401 || response.status === 403) {
      const detail = await detailOf(response);
      throw new SkeinError('PermissionDenied', `denied: requested access to the resource is denied${detail}`);
    }
    if (!response.ok) throw await statusError(response);
    await response.body?.cancel();
    return response.headers;
  }
}

/** @returns where an upload continues. */
function locationOf(headers: Headers): string {
  const location = headers.get('location');
  if (location === null) throw new SkeinError('Unknown', 'the registry did not say where to upload');
  return location;
}
