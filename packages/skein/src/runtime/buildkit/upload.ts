/** `POST /build?version=2`: a build for a client that does not speak to BuildKit itself. */
import { once } from 'node:events';
import type { ClientHttp2Session } from 'node:http2';
import { PassThrough, type Readable } from 'node:stream';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { invalid, newHexId, SkeinError } from '../../base/index.ts';
import type { BuildRequest } from '../build/index.ts';
import type { PullProgress } from '../container/types.ts';
import {
  CredentialsResponseSchema,
  type SolveRequest,
  SolveRequestSchema,
  type SolveResponse,
  StatusResponseSchema,
} from './gen/buildkit_pb.js';
import {
  answer,
  bytesMessage,
  type Incoming,
  type Metadata,
  messagesOf,
  only,
  request,
  textMessage,
  textOf,
} from './grpc.ts';
import { control, engineExporter } from './solve.ts';
import type { Connection } from './supervisor.ts';

export interface UploadedBuild extends BuildRequest {
  /** The ID of the client's session; '' if it has none. */
  readonly session: string;
  /** A URL, or `client-session`; '' if the body is the context. */
  readonly remote: string;
  /** The directory of the archive that is the context. The Dockerfile's path does not depend on it. */
  readonly subdirectory: string;
  readonly cacheFrom: readonly string[];
  /** By ID, for a client without a session. */
  readonly secrets: ReadonlyMap<string, Uint8Array>;
  /** Reports as text instead of BuildKit's messages. */
  readonly isPlain: boolean;
}

export type UploadOutput =
  | PullProgress
  | { readonly stream: string }
  | { readonly id: 'moby.buildkit.trace'; readonly aux: string }
  | { readonly id: 'moby.image.id'; readonly aux: { readonly ID: string } };

type Handler = (call: Incoming) => Promise<void>;

/** What such a build needs. */
export interface Host {
  readonly hostGateway: string | undefined;
  /** Contexts, by the path of their URL. Any session answers for them. */
  readonly uploads: Map<string, Handler>;
  connect(report: (line: PullProgress) => void): Promise<Connection>;
  attach(session: ClientHttp2Session, headers: Metadata, signal: AbortSignal, others: Handler): Promise<void>;
  solve(session: ClientHttp2Session, asked: SolveRequest, signal: AbortSignal): Promise<SolveResponse>;
}

const health = '/grpc.health.v1.Health/Check';
/** HealthCheckResponse with the status SERVING. */
const serving = Uint8Array.of(8, 1);

/** @throws SkeinError InvalidArgument for what BuildKit cannot do. */
function attributesOf(build: UploadedBuild, context: string, hostGateway = ''): Record<string, string> {
  const { network, memory, cpuShares, cpuPeriod, cpuQuota, cpusetCpus, cpusetMems } = build;
  const classic = 'build with version=1 or DOCKER_BUILDKIT=0';
  if (!['', 'default', 'host', 'none'].includes(network))
    throw invalid(`network mode "${network}" not supported by buildkit: ${classic}`);
  if (build.squash || [memory, cpuShares, cpuPeriod, cpuQuota, cpusetCpus, cpusetMems].some(Boolean))
    throw invalid(`BuildKit can neither squash, nor limit memory and processors: ${classic}`);
  const prefixed = (prefix: string, values: Readonly<Record<string, string | null>>): [string, string][] =>
    Object.entries(values).flatMap(([key, value]) => (value === null ? [] : [[prefix + key, value]]));
  const settings = {
    context,
    contextsubdir: build.subdirectory,
    filename: build.dockerfile === '.' ? '' : build.dockerfile,
    target: build.target,
    platform: build.platform,
    'cache-from': build.cacheFrom.join(),
    'image-resolve-mode': build.pull ? 'pull' : '',
    'force-network-mode': network === 'default' ? '' : network,
    'add-hosts': build.extraHosts
      .map((host) => host.replace(':', '=').replace(/=host-gateway$/, `=${hostGateway}`))
      .join(),
    'shm-size': String(build.shmSize || ''),
    'cgroup-parent': build.cgroupParent,
    ulimit: build.ulimits.map(({ Name, Soft, Hard }) => `${Name}=${Soft}:${Hard}`).join(),
  };
  return Object.fromEntries([
    ...Object.entries(settings).filter(([, value]) => value !== ''),
    ...prefixed('build-arg:', build.buildArguments),
    ...prefixed('label:', build.labels),
    ...(build.useCache ? [] : [['no-cache', '']]),
  ]);
}

/** What the session of a client would answer. */
async function answerForClient(call: Incoming, { credentials, secrets }: UploadedBuild): Promise<void> {
  if (call.path === health) return await answer(call, [serving]);
  if (call.path === '/moby.filesync.v1.Auth/Credentials') {
    const hostOf = (server: string): string =>
      server.replace(/^https?:\/\/|\/.*$/g, '').replace(/^(index|registry-1)\.docker\.io$/, 'docker.io');
    const host = hostOf(textOf(await only(messagesOf(call.stream))));
    const [, login = {}] = Object.entries(credentials).find(([server]) => hostOf(server) === host) ?? [];
    const { username = '', password = '', identitytoken } = login;
    const found = identitytoken ? { secret: identitytoken } : { username, secret: password };
    return await answer(call, [toBinary(CredentialsResponseSchema, create(CredentialsResponseSchema, found))]);
  }
  if (call.path !== '/moby.buildkit.secrets.v1.Secrets/GetSecret')
    throw new SkeinError('Unimplemented', `the client of this build has no session for ${call.path}`);
  const id = textOf(await only(messagesOf(call.stream)));
  const secret = secrets.get(id);
  if (secret === undefined) throw new SkeinError('NotFound', `secret ${id} not found`);
  await answer(call, [bytesMessage(secret)]);
}

/** @param shown the steps that have been named. @returns the names of the steps that begin, and their output. */
function plainText(message: Uint8Array, shown: Set<string>): string {
  const { vertexes, logs } = fromBinary(StatusResponseSchema, message);
  const begun = vertexes.filter(({ digest, started }) => started && !shown.has(digest) && shown.add(digest));
  const names = begun.map(({ name, cached }) => `=> ${cached ? 'CACHED ' : ''}${name}\n`);
  return names.join('') + Buffer.concat(logs.map(({ msg }) => msg)).toString();
}

/** @yields dockerd's lines. @throws SkeinError FailedPrecondition if there is no BuildKit, and the failure of a step. */
export async function* buildUpload(
  buildKit: Host,
  context: Readable,
  build: UploadedBuild,
  signal: AbortSignal,
): AsyncGenerator<UploadOutput> {
  const ref = newHexId();
  const url = build.remote === 'client-session' ? '' : build.remote || `http://buildkit-session/${ref}`;
  const asked = create(SolveRequestSchema, {
    ref,
    session: build.session || ref,
    frontend: 'dockerfile.v0',
    frontendAttrs: attributesOf(build, url, buildKit.hostGateway),
    entitlements: build.network === 'host' ? ['network.host'] : [],
    exporters: [{ type: engineExporter, attrs: { name: build.tags.join() } }],
  });
  const left = new AbortController();
  const running = AbortSignal.any([signal, left.signal]);
  const lines = new PassThrough({ objectMode: true });

  const run = async (): Promise<void> => {
    // A client that is behind misses some of the pull's progress.
    using connection = await buildKit.connect((line) => void (lines.writableNeedDrain || lines.write(line)));
    const { session } = connection;
    const own = { 'x-docker-expose-session-uuid': ref, 'x-docker-expose-session-grpc-method': health };
    if (build.session === '')
      buildKit
        .attach(session, own, running, (call) => answerForClient(call, build))
        .catch((error: Error) => lines.destroy(error));
    const report = async (): Promise<void> => {
      const shown = new Set<string>();
      for await (const message of request(session, { ':path': `${control}Status` }, textMessage(ref), running)) {
        const stream = build.isPlain ? plainText(message, shown) : undefined;
        const line = stream === undefined ? { id: 'moby.buildkit.trace', aux: message.toString('base64') } : { stream };
        if (stream !== '' && !lines.write(line)) await once(lines, 'drain', { signal: running });
      }
    };
    // The output of a failed step comes before its error.
    const [solved] = await Promise.allSettled([buildKit.solve(session, asked, running), report()]);
    if (solved.status === 'rejected') throw solved.reason;
    lines.write({ id: 'moby.image.id', aux: { ID: solved.value.exporterResponse['containerimage.digest'] } });
  };

  async function* pieces(): AsyncGenerator<Uint8Array> {
    for await (const piece of context.iterator({ destroyOnReturn: false })) yield bytesMessage(piece);
  }
  buildKit.uploads.set(`/${ref}`, (call) => answer(call, pieces()));
  const done = run().finally(() => lines.end());
  // It is awaited below, unless the client has left.
  done.catch(() => {});
  try {
    yield* lines;
    await done;
  } finally {
    buildKit.uploads.delete(`/${ref}`);
    left.abort();
  }
}
