/** Reads from one repository of a registry (OCI distribution specification v2), and from its mirrors. */
import * as z from 'zod';
import { invalid, SkeinError } from '../../base/index.ts';
import { goObject } from '../../base/text/go-json.ts';
import { boundedBytes, boundedJson, decodedBody } from './bounded.ts';
import type { RegistryRequest } from './connection.ts';
import type { Endpoint } from './endpoints.ts';
import {
  detailOf,
  hurriedPlan,
  PassingError,
  pauseAfter,
  questionPlan,
  type RetryPlan,
  retrying,
  statusError,
  transferPlan,
} from './failures.ts';
import { type Descriptor, digestOf, manifestType, maximumDocumentBytes, mediaTypes } from './manifest.ts';
import { familiarName, type Reference } from './references.ts';
import { RepositorySession, type SessionOptions } from './session.ts';

const maximumTags = 10_000;
const tagList = goObject({ tags: z.array(z.string()).default([]) });
const accept = [
  mediaTypes.ociIndex,
  mediaTypes.dockerManifestList,
  mediaTypes.ociManifest,
  mediaTypes.dockerManifest,
].join(', ');
/** Time for the answer to HEAD, in milliseconds. A task whose image is on this host waits for it. */
const headMs = 30_000;
/** Time for a manifest, in milliseconds. A cache may have to fetch it first. */
const manifestMs = 120_000;

interface Transfer {
  readonly body: ReturnType<typeof decodedBody>;
  /** Position of the body's first byte in the blob. */
  readonly start: number;
  readonly from: Endpoint;
}

type Blob = Pick<Descriptor, 'digest' | 'size'>;

export class RepositoryClient implements AsyncDisposable {
  readonly #reference: Reference;
  readonly #session: RepositorySession;
  readonly #questions: RetryPlan;
  readonly #transfers: RetryPlan;

  constructor(reference: Reference, options: SessionOptions & { readonly isHurried?: boolean }) {
    const { registries, signal, isHurried } = options;
    this.#reference = reference;
    this.#session = new RepositorySession(reference, 'pull', options);
    this.#questions = { ...(isHurried ? hurriedPlan : questionPlan), signal };
    this.#transfers = { ...transferPlan, attempts: registries.downloadAttempts, signal };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#session[Symbol.asyncDispose]();
  }

  /** Asks the mirrors until `read` takes the answer of one, and then the registry itself. */
  async #ask<T>(
    path: string,
    request: RegistryRequest,
    read: (response: Response, from: Endpoint) => Promise<T>,
  ): Promise<T> {
    const { connection } = this.#session;
    for (;;) {
      const from = await connection.endpoint();
      try {
        return await read(await this.#session.send(from, `${from.url}${this.#reference.path}/${path}`, request), from);
      } catch (error) {
        if (!(error instanceof SkeinError) || !(await connection.leave(from))) throw error;
      }
    }
  }

  /** @param missing the message for 404. @throws SkeinError in Docker's words unless the response is a success. */
  async #check(response: Response, missing: string): Promise<void> {
    if (response.ok) return;
    if (![401, 403, 404].includes(response.status)) throw await statusError(response);
    const detail = await detailOf(response);
    if (response.status === 404) throw new SkeinError('NotFound', missing);
    throw new SkeinError(
      'NotFound',
      `pull access denied for ${familiarName(this.#reference)}, repository does not exist or may require 'docker login'${detail}`,
    );
  }

  get #noManifest(): string {
    const { digest, tag } = this.#reference;
    const shown = `${familiarName(this.#reference)}${digest ? `@${digest}` : `:${tag}`}`;
    return `manifest for ${shown} not found: manifest unknown: manifest unknown`;
  }

  /**
   * Asks with HEAD, which Docker Hub does not count as a pull.
   * @returns the digest of a manifest or index; undefined if only GET can tell it, or why there is none.
   */
  digest(tagOrDigest: string): Promise<string | undefined> {
    const request = { method: 'HEAD', headers: { accept }, answerMs: headMs };
    return retrying(this.#questions, () =>
      this.#ask(`manifests/${tagOrDigest}`, request, async (response, { isMirror }) => {
        if (response.ok) return response.headers.get('docker-content-digest') ?? undefined;
        const { status } = response;
        if (status === 429 || status > 501 || (isMirror && status === 404))
          await this.#check(response, this.#noManifest);
        return undefined;
      }),
    );
  }

  /** @returns a manifest or index. */
  manifest(tagOrDigest: string): Promise<{ mediaType: string; bytes: Buffer }> {
    return retrying(this.#questions, () =>
      this.#ask(`manifests/${tagOrDigest}`, { headers: { accept }, answerMs: manifestMs }, async (response) => {
        await this.#check(response, this.#noManifest);
        const bytes = await boundedBytes(response);
        return { mediaType: manifestType(bytes, response.headers.get('content-type') ?? ''), bytes };
      }),
    );
  }

  /** @returns all tags of the repository. BOUNDED by `maximumTags`. */
  async tags(): Promise<string[]> {
    const name = familiarName(this.#reference);
    const found: string[] = [];
    const page = (path: string) =>
      this.#ask(path, {}, async (response) => {
        await this.#check(response, `repository ${name} not found`);
        const { tags } = await boundedJson(response, tagList, `the list of tags of ${name}`);
        // The next page, as in <…/tags/list?last=x&n=100>; rel="next".
        return { tags, next: /tags\/list\?[^>]+(?=>)/.exec(response.headers.get('link') ?? '')?.[0] };
      });
    for (let path = 'tags/list'; ;) {
      const { tags, next } = await retrying(this.#questions, () => page(path));
      if (found.length + tags.length > maximumTags)
        throw new SkeinError('ResourceExhausted', `${name} has more than ${maximumTags} tags`);
      found.push(...tags);
      // A registry could name next pages forever.
      if (next === undefined || tags.length === 0) return found;
      path = next;
    }
  }

  /**
   * @yields the bytes of a blob, which the caller verifies. An interrupted transfer continues where it stopped.
   * @throws SkeinError InvalidArgument if the blob is larger than its descriptor says.
   */
  async *blob(blob: Blob): AsyncGenerator<Uint8Array> {
    let received = 0;
    for (let attempt = 1; received < blob.size; attempt++) {
      let source: Endpoint | undefined;
      try {
        const { body, start, from } = await this.#open(blob, received);
        source = from;
        let position = start;
        for await (const chunk of body) {
          position += chunk.length;
          if (position > blob.size) throw notAsDescribed(blob, ': it is larger than the manifest says');
          if (position <= received) continue;
          const fresh = chunk.subarray(chunk.length - (position - received));
          received = position;
          yield fresh;
        }
        if (received < blob.size)
          throw new PassingError('Unavailable', `unexpected EOF while downloading ${blob.digest}`);
      } catch (error) {
        // A mirror that breaks off gets no second chance.
        const hasOther =
          source !== undefined && error instanceof PassingError && (await this.#session.connection.leave(source));
        if (!hasOther) await pauseAfter(error, attempt, this.#transfers);
      }
    }
  }

  /** @returns a body that begins at `offset`, or earlier if the server has no ranges. */
  async #open(blob: Blob, offset: number): Promise<Transfer> {
    const headers: Record<string, string> = offset > 0 ? { range: `bytes=${offset}-` } : {};
    const opened = await this.#ask(`blobs/${blob.digest}`, { headers }, async (response, from) => {
      const range = /^bytes (\d+)-/.exec(response.headers.get('content-range') ?? '');
      const start = response.status === 206 ? Number(range?.[1] ?? offset) : 0;
      if (offset > 0 && ([400, 416, 501].includes(response.status) || start > offset)) {
        await response.body?.cancel();
        return undefined;
      }
      await this.#check(response, `unknown blob ${blob.digest} in ${familiarName(this.#reference)}`);
      // Object stores label compressed layers with `Content-Encoding`, although they send them as they are.
      const isAsStored = start + Number(response.headers.get('content-length')) === blob.size;
      return { body: isAsStored ? (response.body ?? []) : decodedBody(response), start, from };
    });
    return opened ?? (await this.#open(blob, 0));
  }

  /** Reads a blob into memory and verifies it, such as an image's config. */
  async document(blob: Blob): Promise<Buffer> {
    if (blob.size > maximumDocumentBytes) throw new SkeinError('ResourceExhausted', 'the image config is too large');
    for (;;) {
      const from = await this.#session.connection.endpoint();
      try {
        const chunks: Uint8Array[] = [];
        for await (const chunk of this.blob(blob)) chunks.push(chunk);
        const bytes = Buffer.concat(chunks);
        if (digestOf(bytes) !== blob.digest) throw notAsDescribed(blob);
        return bytes;
      } catch (error) {
        const isWrong = error instanceof SkeinError && error.code === 'InvalidArgument';
        if (!isWrong || !(await this.#session.connection.leave(from))) throw error;
      }
    }
  }
}

const notAsDescribed = ({ digest }: Blob, reason = ''): SkeinError =>
  invalid(`filesystem layer verification failed for digest ${digest}${reason}`);
