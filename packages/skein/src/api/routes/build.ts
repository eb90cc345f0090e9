/** /build: builds whose context is the request's body, with the classic builder or with BuildKit. */
import * as z from 'zod';
import { SkeinError } from '../../base/index.ts';
import type { BuildRequest } from '../../runtime/build/index.ts';
import { decodeRegistryConfig, parseReference } from '../../runtime/container/index.ts';
import { checkExtraHosts } from '../convert/container-checks.ts';
import { invalid, unsupportedError } from '../errors.ts';
import { parseFilters } from '../filters.ts';
import { flagParameter, numberParameter, pathParameter } from '../parameters.ts';
import { pruneFilters, untilOf } from '../prune.ts';
import { empty, get, json, post } from '../reply.ts';
import { decodeBody, decodeOwnBody, goInt, goString, goStruct } from '../schema.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { readSecrets } from './build-secrets.ts';
import { platformParameter, progress } from './images.ts';

/** Query parameters without an equivalent, with what to do instead. */
const unsupported: Readonly<Record<string, string>> = {
  remote: 'Skein does not fetch build contexts: clone the repository, and build its directory.',
  cachefrom: 'Skein does not support --cache-from: the layers of earlier builds are the cache.',
  outputs: 'Skein does not support --output: build the image, then use docker export.',
  securityopt: 'Skein does not support --security-opt for builds.',
};

const hash = '[0-9a-f]{64}';
export const resultBody = z.strictObject({
  Fingerprint: z.string().regex(new RegExp(`^${hash}$`)),
  Image: z.string().regex(new RegExp(`^sha256:${hash}$`)),
});

export function buildRoutes({ builder, buildKit, runtime }: Engine): Route[] {
  return [
    post('/build', (call) =>
      call.query.get('version') === '2' ? buildWithBuildKit(buildKit, call) : build(builder, call),
    ),
    post('/build/prune', async (call) => json({ CachesDeleted: null, SpaceReclaimed: await prune(builder, call) })),
    get('/skein/builds/:id', async (call) => {
      const fingerprint = pathParameter(call, 'id');
      const image = builder.results.find(fingerprint);
      if (image === undefined) throw new SkeinError('NotFound', `no build has the fingerprint ${fingerprint}`);
      return json({ Image: await runtime.images.find(image) });
    }),
    post('/skein/builds', async (call) => {
      const { Fingerprint, Image } = decodeOwnBody(resultBody, await call.json());
      await builder.results.note(Fingerprint, await runtime.images.find(Image));
      return empty();
    }),
  ];
}

/** They select BuildKit's records by properties that this cache does not have, so nothing matches. */
const recordFilters = ['description', 'id', 'immutable', 'inuse', 'mutable', 'parent', 'private', 'shared', 'type'];

/** @returns the freed bytes. */
async function prune(builder: Engine['builder'], call: Call): Promise<number> {
  // dockerd ignores the labels that `docker system prune` passes on.
  const filters = parseFilters(call.query.get('filters'), [...pruneFilters, 'unused-for', ...recordFilters]);
  const since = untilOf({ until: filters.until ?? filters['unused-for'] ?? [] });
  const sizes = ['keep-storage', 'reserved-space', 'max-used-space'].map((name) => numberParameter(call, name) ?? 0);
  if (recordFilters.some((name) => filters[name]?.length)) return 0;
  const bytes = Math.max(...sizes);
  // Users empty the cache to have everything built again.
  if (since === undefined && bytes === 0) await builder.results.forget();
  return await builder.prune({ since, bytes });
}

function build(builder: Engine['builder'], call: Call): Promise<Reply> {
  const request = buildRequest(call);
  const isQuiet = flagParameter(call, 'q');
  const lines = builder.build(call.body(), request, call.signal);
  return progress(isQuiet ? onlyId(lines) : lines);
}

/** @throws SkeinError Unimplemented if no BuildKit can be had. */
async function buildWithBuildKit(buildKit: Engine['buildKit'], call: Call): Promise<Reply> {
  const text = (name: string): string => call.query.get(name) ?? '';
  if (text('remote') === 'upload-request')
    throw unsupportedError('This client cannot send a context on standard input: use a directory, or docker buildx.');
  const [isQuiet, body] = [flagParameter(call, 'q'), call.body()];
  const request = {
    ...buildRequest(call, ['remote', 'cachefrom']),
    session: text('session'),
    remote: text('remote'),
    subdirectory: text('contextsubdir'),
    cacheFrom: parameter(call, 'cachefrom', z.array(z.string()).nullable()) ?? [],
    isPlain: isQuiet || text('progress') === 'plain',
    secrets: await readSecrets(body, numberParameter(call, 'secretbytes') ?? 0),
  };
  const lines = buildKit.build(body, request, call.signal);
  return await progress(isQuiet ? onlyId(lines) : lines).catch((error: unknown) => {
    throw error instanceof SkeinError && error.code === 'FailedPrecondition' ? unsupportedError(error.message) : error;
  });
}

/** Of the output that a quiet build shows if it fails, in characters. */
const keptOutput = 256 * 1024;

/** With `--quiet`, the ID is the only output, and comes when the image has its tags. A failure shows the output first. */
async function* onlyId(lines: ReturnType<Engine['builder' | 'buildKit']['build']>): AsyncGenerator<{ stream: string }> {
  let [id, output] = ['', ''];
  try {
    for await (const line of lines) {
      if ('stream' in line) output += line.stream;
      else if ('aux' in line && typeof line.aux === 'object') id = line.aux.ID;
      if (output.length > 2 * keptOutput) output = output.slice(-keptOutput);
    }
  } catch (error) {
    if (output !== '') yield { stream: output };
    throw error;
  }
  yield { stream: `${id}\n` };
}

const strings = z.record(z.string(), z.string()).nullable();
const optionalStrings = z.record(z.string(), z.string().nullable()).nullable();
const ulimits = z.array(goStruct({ Name: goString, Soft: goInt.default(0), Hard: goInt.default(0) })).nullable();

/** @throws SkeinError InvalidArgument, or Unimplemented for what buildah cannot do. */
function buildRequest(call: Call, handled: readonly string[] = []): BuildRequest {
  const text = (name: string): string => call.query.get(name) ?? '';
  const number = (name: string): number => numberParameter(call, name) ?? 0;
  for (const [name, sentence] of Object.entries(unsupported))
    if (!handled.includes(name) && !['', '[]', 'null'].includes(text(name))) throw unsupportedError(sentence);
  if (!['', 'default'].includes(text('isolation').toLowerCase()))
    throw invalid(`unsupported isolation: ${text('isolation')}`);
  const extraHosts = call.query.getAll('extrahosts').flatMap((hosts) => hosts.split(',').filter(Boolean));
  checkExtraHosts(extraHosts);
  const tags = call.query.getAll('t').filter(Boolean);
  if (tags.some((tag) => parseReference(tag).digest !== undefined)) throw invalid('build tag cannot contain a digest');
  return {
    tags,
    dockerfile: text('dockerfile'),
    target: text('target'),
    platform: platformParameter(call),
    buildArguments: parameter(call, 'buildargs', optionalStrings) ?? {},
    labels: parameter(call, 'labels', strings) ?? {},
    useCache: !flagParameter(call, 'nocache'),
    pull: flagParameter(call, 'pull'),
    squash: flagParameter(call, 'squash'),
    network: text('networkmode'),
    extraHosts,
    cgroupParent: text('cgroupparent'),
    memory: number('memory'),
    memorySwap: number('memswap'),
    shmSize: number('shmsize'),
    cpuShares: number('cpushares'),
    cpuPeriod: number('cpuperiod'),
    cpuQuota: number('cpuquota'),
    cpusetCpus: text('cpusetcpus'),
    cpusetMems: text('cpusetmems'),
    ulimits: parameter(call, 'ulimits', ulimits) ?? [],
    credentials: decodeRegistryConfig(call.headers['x-registry-config']),
  };
}

/** Parses a parameter that contains JSON. */
function parameter<T>(call: Call, name: string, schema: z.ZodType<T>): T | undefined {
  const text = call.query.get(name) ?? '';
  if (text === '') return undefined;
  try {
    return decodeBody(schema, JSON.parse(text), name);
  } catch (error) {
    throw invalid(`invalid ${name}: ${text}`, error);
  }
}
