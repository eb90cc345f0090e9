/** Stands between Docker's clients and BuildKit. */
import type { ClientHttp2Session } from 'node:http2';
import type { Duplex, Readable } from 'node:stream';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { SkeinError } from '../../base/index.ts';
import type { KeptCache } from '../build/index.ts';
import type { BuildStore } from '../container/types.ts';
import { answerContent, storeOf } from './content.ts';
import {
  FrontendRequestSchema,
  ListWorkersResponseSchema,
  PruneRequestSchema,
  type SolveRequest,
  SolveRequestSchema,
  type SolveResponse,
  SolveResponseSchema,
  UsageRecordSchema,
} from './gen/buildkit_pb.js';
import {
  answer,
  dial,
  forward,
  type Incoming,
  type Metadata,
  messagesOf,
  only,
  request,
  serve,
  tunnel,
} from './grpc.ts';
import { addContexts, frontendSolve, needsContexts, stagesOf } from './no-cache.ts';
import { addRules, basesFor, control, exportToSession } from './solve.ts';
import { type Connection, Supervisor, type SupervisorOptions } from './supervisor.ts';
import { buildUpload, type Host, type UploadedBuild, type UploadOutput } from './upload.ts';

export interface BuildKitOptions extends SupervisorOptions {
  /** @returns the address for `host-gateway`. */
  readonly hostGateway: () => string | undefined;
}

const workerLabel = 'org.mobyproject.buildkit.worker';
const pruneTimeoutMs = 600_000;

/** What the builds of one session share. */
interface Builds {
  readonly store: Promise<BuildStore>;
  count: number;
  exports: boolean;
}

export class BuildKit implements AsyncDisposable {
  readonly #options: BuildKitOptions;
  readonly #supervisor: Supervisor;
  /** By the session's ID. BOUNDED by the running builds. */
  readonly #builds = new Map<string, Builds>();
  /** The images of builds that need them as named contexts, by the build's ID. BOUNDED by the running builds. */
  readonly #bases = new Map<string, ReadonlyMap<string, string>>();
  /** Contexts that came with a request, by the path of their URL. BOUNDED by the running builds. */
  readonly #uploads = new Map<string, (call: Incoming) => Promise<void>>();

  constructor(options: BuildKitOptions) {
    this.#options = options;
    this.#supervisor = new Supervisor(options);
  }

  /** `POST /build?version=2`. */
  build(context: Readable, build: UploadedBuild, signal: AbortSignal): AsyncIterable<UploadOutput> {
    const host: Host = {
      hostGateway: this.#options.hostGateway(),
      uploads: this.#uploads,
      connect: (report) => this.#supervisor.connect(report),
      attach: (...words) => this.#attach(...words),
      solve: (...words) => this.#solve(...words),
    };
    return buildUpload(host, context, build, signal);
  }

  /**
   * `POST /grpc`. BuildKit starts with the first call, because buildx also connects only to see whether it can. Without a
   * BuildKit, each call fails. If the connection failed, buildx would quietly use a builder whose images go nowhere.
   */
  async serveControl(client: Duplex, signal: AbortSignal): Promise<void> {
    let connection: Promise<Connection> | undefined;
    await serve(client, signal, async (call) => {
      connection ??= this.#supervisor.connect();
      const { session } = await connection;
      if (call.path === `${control}Solve`) {
        const asked = fromBinary(SolveRequestSchema, await only(messagesOf(call.stream)));
        const result = await this.#solve(session, asked, call.signal, call.headers);
        await answer(call, [toBinary(SolveResponseSchema, result)]);
      } else if (call.path === `${control}ListWorkers`) await this.#listWorkers(session, call);
      else if (call.path === frontendSolve) await this.#solveFrontend(session, call);
      else await forward(call, session);
    });
    // The calls have got the error of a failed start.
    void connection?.then(
      (opened) => opened[Symbol.dispose](),
      () => {},
    );
  }

  async #solveFrontend(session: ClientHttp2Session, call: Incoming): Promise<void> {
    const asked = fromBinary(FrontendRequestSchema, await only(messagesOf(call.stream)));
    if (await needsContexts(session, asked.options, call.signal)) {
      // BuildKit answers only after the build has begun, so its images are known then.
      const stages = await stagesOf(session, call, asked);
      const bases = this.#bases.get(String(call.headers['buildkit-controlapi-buildid']));
      if (bases) addContexts(asked, bases, stages);
    }
    await answer(call, [
      await only(request(session, call.headers, toBinary(FrontendRequestSchema, asked), call.signal)),
    ]);
  }

  /** By these labels, buildx learns what the engine's image store can hold: one platform for each name. */
  async #listWorkers(session: ClientHttp2Session, call: Incoming): Promise<void> {
    const answers = request(session, call.headers, await only(messagesOf(call.stream)), call.signal);
    const workers = fromBinary(ListWorkersResponseSchema, await only(answers));
    for (const { labels } of workers.record) {
      delete labels[`${workerLabel}.snapshotter`];
      labels[`${workerLabel}.moby.host-gateway-ip`] = this.#options.hostGateway() ?? '';
    }
    await answer(call, [toBinary(ListWorkersResponseSchema, workers)]);
  }

  /** `POST /session`: BuildKit calls the client for files, secrets and credentials. */
  async serveSession(client: Duplex, headers: Metadata, signal: AbortSignal): Promise<void> {
    const caller = dial(client);
    const left = new AbortController();
    caller.once('close', () => left.abort());
    try {
      using connection = await this.#supervisor.connect();
      const open = AbortSignal.any([signal, left.signal]);
      if (!open.aborted) await this.#attach(connection.session, headers, open, (call) => forward(call, caller));
    } finally {
      caller.destroy();
    }
  }

  /** Opens a session, and keeps it until the signal aborts. `others` gets the calls that are not about this host's images. */
  async #attach(
    session: ClientHttp2Session,
    headers: Metadata,
    signal: AbortSignal,
    others: (call: Incoming) => Promise<void>,
  ): Promise<void> {
    const id = String(headers['x-docker-expose-session-uuid']);
    await serve(tunnel(session, { ...headers, ':path': `${control}Session` }, signal), signal, async (call) => {
      const [builds, store] = [this.#builds.get(id), storeOf(call)];
      if (builds && (store === 'images' || (store === 'export' && builds.exports)))
        return await answerContent(call, await builds.store);
      const upload = call.path === '/moby.upload.v1.Upload/Pull' && this.#uploads.get(String(call.headers.urlpath));
      await (upload || others)(call);
    });
  }

  /** Runs a build. If it has the engine's exporter, its image is on this host afterwards, with all its names. */
  async #solve(
    session: ClientHttp2Session,
    asked: SolveRequest,
    signal: AbortSignal,
    headers: Metadata = { ':path': `${control}Solve` },
  ): Promise<SolveResponse> {
    const { images } = this.#options.runtime;
    const exports = exportToSession(asked);
    const builds: Builds = this.#builds.get(asked.session) ?? { store: images.openBuildStore(), count: 0, exports };
    this.#builds.set(asked.session, builds);
    builds.count += 1;
    builds.exports ||= exports;
    try {
      const store = await builds.store;
      const bases = await basesFor(asked, store);
      if (!(await needsContexts(session, asked.frontendAttrs, signal))) addRules(asked, bases);
      else if (asked.frontend === '') this.#bases.set(asked.ref, bases);
      else {
        const ways = 'Pull the base images as well, build with docker build, or use BuildKit 0.19 or newer';
        throw new SkeinError('FailedPrecondition', `this BuildKit would use its cache in spite of "nocache". ${ways}`);
      }
      const answers = request(session, headers, toBinary(SolveRequestSchema, asked), signal);
      const result = fromBinary(SolveResponseSchema, await only(answers));
      if (!exports) return result;
      const { 'containerimage.descriptor': _, ...facts } = result.exporterResponse;
      const digest = facts['containerimage.digest'];
      if (digest === undefined) throw new SkeinError('Internal', 'BuildKit has ended the build without an image');
      const id = await store.keep(digest, signal);
      for (const name of facts['image.name']?.split(',') ?? []) await images.tag(id, name);
      // Clients take either for the image's ID.
      result.exporterResponse = { ...facts, 'containerimage.digest': id, 'containerimage.config.digest': id };
      return result;
    } finally {
      this.#bases.delete(asked.ref);
      builds.count -= 1;
      if (builds.count === 0) {
        this.#builds.delete(asked.session);
        await (await builds.store)[Symbol.asyncDispose]();
      }
    }
  }

  size(): Promise<number> {
    return this.#supervisor.size();
  }

  /** Prunes Skein's own BuildKit. That of an address may serve other hosts as well. @returns the freed bytes. */
  async prune({ since, bytes = 0 }: KeptCache = {}): Promise<number> {
    const before = await this.size();
    if (before <= bytes) return 0;
    const isForeign = this.#options.address !== undefined;
    if (since === undefined && bytes === 0 && (await this.#supervisor.removeCache())) return before;
    if (isForeign) return 0;
    using connection = await this.#supervisor.connect();
    const keepDuration = since === undefined ? 0n : BigInt(Math.max(0, Math.round(Date.now() - since))) * 1_000_000n;
    const asked = create(PruneRequestSchema, { all: true, keepDuration, reservedSpace: BigInt(Math.round(bytes)) });
    const [headers, signal] = [{ ':path': `${control}Prune` }, AbortSignal.timeout(pruneTimeoutMs)];
    let freed = 0;
    for await (const record of request(connection.session, headers, toBinary(PruneRequestSchema, asked), signal))
      freed += Number(fromBinary(UsageRecordSchema, record).size);
    return freed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#supervisor[Symbol.asyncDispose]();
  }
}
