import { createReadStream } from 'node:fs';
import { access, mkdir, mkdtemp, readdir, readFile, realpath, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { basename, join, normalize } from 'node:path';
import { Readable } from 'node:stream';
import { errorText, ifCode, invalid, type Logger, SerialQueue, shortId } from '../../base/index.ts';
import { readRecipe } from '../../base/input/files.ts';
import type { ContainerNetwork } from '../../net/sandbox/index.ts';
import { decompressed, hostAppArmor, padded, type RegistrySettings } from '../container/index.ts';
import type { ContainerRuntime } from '../container/types.ts';
import { buildFlags } from './arguments.ts';
import { adaptDockerfile } from './dockerfile.ts';
import { removeIgnored } from './ignore.ts';
import { openStepNetwork } from './network.ts';
import { BindMounts } from './old-buildah.ts';
import { dockerLine, lacksHistory, useBuildKit } from './output.ts';
import { buildah, diskUsage, unpack } from './process.ts';
import { writeRegistries } from './registries.ts';
import { BuildResults } from './results.ts';
import { stepRuntime } from './step-runtime.ts';
import type { Builder, BuildOutput, BuildRequest, KeptCache } from './types.ts';

export interface BuilderOptions {
  /** buildah's storage, and contexts while they are built. */
  readonly directory: string;
  /** Parent of the steps' cgroups. */
  readonly cgroupParent: string;
  readonly runtime: ContainerRuntime;
  readonly network: ContainerNetwork;
  readonly registries: () => RegistrySettings;
  readonly logger: Logger;
}

const never = new AbortController().signal;
const workPrefix = 'build-';
/** Marks a cache that began with 0.3.0 or later. */
const cacheMark = 'cache-2';
const withoutHistory =
  '[Warning] A base image has no history, so the build starts again without a cache. To keep the cache, pull the image first, name it by its tag, and leave --pull out\n';
const ignoreName = '.dockerignore';
/** Of a Dockerfile, and of a list of ignored files. */
const maximumFileBytes = 1024 ** 2;

export class ImageBuilder implements Builder {
  readonly results: BuildResults;
  readonly #options: BuilderOptions;
  /** Settles when the remains of an earlier daemon's builds are gone. */
  #cleaned: Promise<void> | undefined;
  /** Number of running builds. */
  #builds = 0;
  /** Builds wait until the cache has been removed. */
  readonly #prunes = new SerialQueue('the build cache');

  constructor(options: BuilderOptions) {
    const { directory, logger } = options;
    this.#options = options;
    this.results = new BuildResults(join(directory, 'results.json'), logger);
  }

  async *#buildah(words: readonly string[], signal: AbortSignal, environment = {}): AsyncGenerator<string> {
    const { directory } = this.#options;
    const storage = [
      '--storage-driver',
      'overlay',
      '--root',
      join(directory, 'storage'),
      '--runroot',
      join(directory, 'run'),
    ];
    // Newer ones insist on finding netavark, which Debian only recommends. They never run it: Skein makes the networks.
    const helpers = (await isOld(signal)) ? undefined : join(directory, 'helpers');
    if (helpers) {
      await mkdir(helpers, { recursive: true });
      await symlink('/bin/false', join(helpers, 'netavark')).catch(ifCode('EEXIST'));
    }
    yield* buildah([...storage, ...words], signal, {
      ...environment,
      ...(helpers && { CONTAINERS_HELPER_BINARY_DIR: helpers }),
    });
  }

  async *build(context: Readable, request: BuildRequest, signal: AbortSignal): AsyncGenerator<BuildOutput> {
    this.#builds += 1;
    try {
      await this.#prunes.settled();
      yield* this.#build(context, request, signal);
    } finally {
      this.#builds -= 1;
    }
  }

  async *#build(context: Readable, request: BuildRequest, signal: AbortSignal): AsyncGenerator<BuildOutput> {
    const { directory, runtime } = this.#options;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    this.#cleaned ??= this.#removeRemains();
    await this.#cleaned;
    await this.#prunes.run(() => this.#dropEarlierCache());
    const work = await mkdtemp(join(directory, workPrefix));
    try {
      const source = join(work, 'context');
      await mkdir(source);
      await unpack(Readable.from(padded(decompressed(context))), source, signal);
      const id = yield* this.#run(work, source, request, signal);
      const archive = join(work, 'image.tar');
      for await (const _ of this.#buildah(['push', '--quiet', id, `docker-archive:${archive}`], signal));
      for await (const _ of runtime.images.load(createReadStream(archive), { signal }));
      // Before the ID, at which a client may leave.
      for (const tag of request.tags) await runtime.images.tag(id, tag);
      yield { aux: { ID: id } };
      yield { stream: `Successfully built ${shortId(id)}\n` };
      for (const tag of request.tags) {
        yield { stream: `Successfully tagged ${tag.includes(':', tag.lastIndexOf('/')) ? tag : `${tag}:latest`}\n` };
      }
    } finally {
      await rm(work, { recursive: true, force: true });
    }
  }

  /** Runs the Dockerfile. @returns the ID of the image in buildah's storage. */
  async *#run(
    work: string,
    source: string,
    request: BuildRequest,
    signal: AbortSignal,
  ): AsyncGenerator<BuildOutput, string> {
    const { runtime, network, cgroupParent } = this.#options;
    const text = await readDockerfile(source, request.dockerfile);
    const ownList = `${request.dockerfile || 'Dockerfile'}${ignoreName}`;
    const [general, own] = [await readIgnoreFile(source), await findFile(source, ownList)];
    if (own !== undefined && general !== '')
      yield {
        stream: `[Warning] ${ignoreName} applies as well as ${ownList}. To use only the latter, ${useBuildKit}\n`,
      };
    // The client has left out most files of the general list, so the Dockerfile's own cannot replace it.
    for (const list of [general, own === undefined ? '' : readRecipe(own, ownList)])
      await removeIgnored(source, list, signal);
    const binds = (await isOld(signal)) ? new BindMounts(source, signal) : undefined;
    // buildah would read the context's own files by other rules than Docker's.
    const noIgnored = join(work, 'ignore');
    await writeFile(noIgnored, '');
    // Under this name, because buildah passes files whose names end in `.in` to a preprocessor, which includes host files.
    const dockerfile = join(work, 'Dockerfile');
    await writeFile(
      dockerfile,
      await adaptDockerfile(text, { target: request.target, bind: binds?.adapt.bind(binds) }),
    );
    await using mirror = request.pull ? undefined : await runtime.images.openMirror();
    await using steps = await openStepNetwork(request.network, { network, runtime });
    const { credentials } = request;
    const registries = await writeRegistries(work, {
      mirror,
      settings: this.#options.registries(),
      credentials,
      dockerfile: text,
      values: Object.values(request.buildArguments).flatMap((value) => value ?? []),
    });
    const idFile = join(work, 'id');
    const profile = await hostAppArmor.profileFor();
    const words = (own: readonly string[]): string[] => [
      ...[...registries.global, 'build', ...registries.build, ...(binds?.flags ?? [])],
      // buildah runs the steps in this very cgroup. The parent has others, so that runc could not configure it.
      ...buildFlags({ ...request, cgroupParent: join(request.cgroupParent || cgroupParent, basename(work)) }),
      ...(profile ? ['--security-opt', `apparmor=${profile}`] : []),
      ...[...own, '--iidfile', idFile, '--ignorefile', noIgnored, '--file', dockerfile, source],
    ];
    const runc = stepRuntime({ keepsVolumes: binds !== undefined, allowsHostNetwork: steps.isHost });
    const environment = { ...registries.environment, ...runc.environment };
    const run = (...more: string[]) =>
      streamed(this.#buildah(words([...runc.flags, ...steps.flags, ...more]), signal, environment));
    try {
      yield* run();
    } catch (error) {
      // The mirror completes the history of this host's images. buildah gets others from their registry.
      if (!lacksHistory(error)) throw error;
      yield { stream: withoutHistory };
      yield* run('--omit-history', '--layers=false', '--no-cache');
    }
    return (await readFile(idFile, 'utf8')).trim();
  }

  async #removeRemains(): Promise<void> {
    const { directory, logger } = this.#options;
    try {
      for (const name of await readdir(directory))
        if (name.startsWith(workPrefix)) await rm(join(directory, name), { recursive: true, force: true });
      if (await hasStorage(directory))
        for await (const line of this.#buildah(['rm', '--all'], never))
          logger.debug({ line }, 'removed the container of an unfinished build');
    } catch (error) {
      logger.warn({ error: errorText(error) }, 'could not remove the remains of unfinished builds');
    }
  }

  /** The cache of 0.2.0 may have wrong layers. 0.4.0 and 0.5.0 have kept it in `earlier`. */
  async #dropEarlierCache(): Promise<void> {
    const { directory } = this.#options;
    const names = await readdir(directory);
    for (const name of ['earlier', ...(names.includes(cacheMark) ? [] : ['storage'])])
      await rm(join(directory, name), { recursive: true, force: true });
    if (!names.includes(cacheMark)) await writeFile(join(directory, cacheMark), '');
  }

  async size(): Promise<number> {
    const { directory } = this.#options;
    return (await hasStorage(directory)) ? await diskUsage(directory) : 0;
  }

  /** A running build may need any cached image, also between its steps, when no container uses the image. */
  async prune(keep: KeptCache = {}): Promise<number> {
    if (this.#builds > 0) {
      this.#options.logger.info({ builds: this.#builds }, 'kept the build cache: builds are running');
      return 0;
    }
    return await this.#prunes.run(() => this.#prune(keep));
  }

  async #prune({ since, bytes = 0 }: KeptCache): Promise<number> {
    const { directory, logger } = this.#options;
    if (!(await hasStorage(directory))) return 0;
    const before = await diskUsage(directory);
    await this.#dropEarlierCache();
    const fits = async (): Promise<boolean> => bytes > 0 && (await diskUsage(directory)) <= bytes;
    const remove = async (...what: string[]): Promise<void> => {
      for await (const line of this.#buildah(['rmi', ...what], never)) logger.debug({ line }, 'removed a cached image');
    };
    for (const { id, createdMs } of since !== undefined || bytes > 0 ? await this.#lastImages() : []) {
      if ((since !== undefined && createdMs >= since) || (await fits())) break;
      await remove('--force', id);
    }
    if (since === undefined && !(await fits())) await remove('--all', '--force');
    return Math.max(0, before - (await diskUsage(directory)));
  }

  /** @returns the last image of each build, the oldest first. Its removal takes the steps along that no other build shares. */
  async #lastImages(): Promise<{ id: string; createdMs: number }[]> {
    const format = ['--no-trunc', '--format', 'result {{.ID}} {{.Name}} {{.CreatedAtRaw.UnixMilli}}'];
    const results: { id: string; createdMs: number }[] = [];
    for await (const line of this.#buildah(['images', ...format], never)) {
      // Images with a name are the bases of builds.
      const [, id, created] = /^result +sha256:(\w+) +<none> +(\d+) *$/.exec(line) ?? [];
      if (id !== undefined) results.push({ id, createdMs: Number(created) });
    }
    return results.sort((left, right) => left.createdMs - right.createdMs);
  }
}

async function* streamed(lines: AsyncIterable<string>): AsyncGenerator<BuildOutput> {
  for await (const line of lines) yield { stream: `${dockerLine(line)}\n` };
}

function hasStorage(directory: string): Promise<boolean> {
  return access(join(directory, 'storage')).then(
    () => true,
    () => false,
  );
}

/** Asks each time, because the package may be upgraded while the daemon runs. @returns whether buildah is older than 1.39. */
async function isOld(signal: AbortSignal): Promise<boolean> {
  let text = '';
  for await (const line of buildah(['--version'], signal)) text += line;
  return Number(/version 1\.(\d+)/.exec(text)?.[1]) < 39;
}

/** @throws SkeinError InvalidArgument in Docker's words if the context has no such file. */
export async function readDockerfile(source: string, name: string): Promise<string> {
  const isDefault = ['', 'Dockerfile'].includes(name);
  const path =
    (await findFile(source, name || 'Dockerfile')) ?? (isDefault ? await findFile(source, 'dockerfile') : undefined);
  if (path === undefined) throw invalid(`Cannot locate specified Dockerfile: ${name || 'Dockerfile'}`);
  return readRecipe(path, name || 'Dockerfile');
}

/** @returns the text of `.dockerignore`; '' without one. @throws SkeinError InvalidArgument if it is not a regular file. */
export async function readIgnoreFile(source: string): Promise<string> {
  if (!(await readdir(source)).includes(ignoreName)) return '';
  const path = await findFile(source, ignoreName);
  if (path === undefined) throw invalid(`${ignoreName} is not a file of the build context`);
  return readRecipe(path, ignoreName);
}

/**
 * Follows links within the context only. Others could lead to this host's files and devices.
 * @returns the path of a regular file; undefined for anything else. @throws SkeinError InvalidArgument if it is too large.
 */
async function findFile(source: string, name: string): Promise<string | undefined> {
  const path = await realpath(join(source, normalize(`/${name}`))).catch(() => undefined);
  if (!path?.startsWith(`${await realpath(source)}/`)) return undefined;
  const file = await stat(path);
  if (file.size > maximumFileBytes) throw invalid(`${name} has more than ${maximumFileBytes} bytes`);
  return file.isFile() ? path : undefined;
}
