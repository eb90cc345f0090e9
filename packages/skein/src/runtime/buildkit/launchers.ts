/** The two ways in which Skein runs a BuildKit of its own: the host's `buildkitd`, and the official image. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getCACertificates } from 'node:tls';
import { evidenceText } from '../../base/containers/evidence.ts';
import { errorText, SkeinError } from '../../base/index.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import type { ResolvConf } from '../../net/discovery/index.ts';
import { defaultHostConfig, type RegistrySettings } from '../container/index.ts';
import type { ContainerRuntime, PullProgress } from '../container/types.ts';
import type { StandaloneContainers } from '../standalone/types.ts';
import { cniPaths } from './step-networks.ts';

export const defaultImage = 'moby/buildkit:v0.32.2';
/** The container is privileged, so its image must not change behind the tag. */
const defaultDigest = 'sha256:28a898719c18a33f4e8000685287fa36fd0dd9560c6440227d3a732d79bb41d8';
const containerName = 'skein_buildkit';
const ownLabel = skeinLabels.buildkit.key;
const stopSeconds = 10;
/** The end of the program's log that explains a failure, in characters. */
const keptLog = 2000;

export interface Launch {
  /** BuildKit's cache. */
  readonly state: string;
  /** Has the socket `buildkitd.sock` and the configuration `buildkitd.toml`. */
  readonly run: string;
  readonly registries: RegistrySettings;
}

export interface Program {
  /** Resolves with the end of the log when the program ends. */
  readonly ended: Promise<string>;
  /** Its `/proc`. */
  readonly processes: string;
  stop(): Promise<void>;
}

export interface Containers {
  readonly runtime: ContainerRuntime;
  readonly standalone: StandaloneContainers;
}

const flags = (state: string, run: string): string[] => [
  ...['--root', state, '--addr', `unix://${join(run, 'buildkitd.sock')}`, '--config', join(run, 'buildkitd.toml')],
  ...['--oci-worker=true', '--containerd-worker=false', '--allow-insecure-entitlement', 'network.host'],
];

const proxies = ({ httpProxy, httpsProxy, noProxy }: RegistrySettings): Record<string, string> => ({
  ...(httpProxy && { HTTP_PROXY: httpProxy }),
  ...(httpsProxy && { HTTPS_PROXY: httpsProxy }),
  ...(noProxy && { NO_PROXY: noProxy }),
});

/** @returns a buildkitd.toml with the daemon's mirrors, insecure registries and certificates, and the network of steps. */
export function configurationOf(
  { run, registries: { mirrors, insecure, certificateDirectories } }: Launch,
  { nameservers, search, options }: ResolvConf,
): string {
  const tables = new Map<string, Map<string, unknown>>();
  const set = (host: string, key: string, value: unknown): void =>
    void tables.set(host, (tables.get(host) ?? new Map()).set(key, value));
  const urls = mirrors.map((mirror) => new URL(mirror));
  if (urls.length > 0)
    set(
      'docker.io',
      'mirrors',
      urls.map(({ host, pathname }) => host + pathname.replace(/\/$/, '')),
    );
  for (const { host, protocol } of urls) if (protocol === 'http:') set(host, 'http', true);
  // BuildKit knows no subnets.
  for (const host of insecure.filter((each) => !each.includes('/')))
    for (const key of ['http', 'insecure']) set(host, key, true);
  for (const directory of certificateDirectories.filter(existsSync).toReversed())
    for (const host of readdirSync(directory)) set(host, 'tlsconfigdir', [join(directory, host)]);
  const sections = [
    ...[...tables].map(([host, keys]) => [`registry.${JSON.stringify(host)}`, Object.fromEntries(keys)] as const),
    ['worker.oci', { networkMode: 'cni', ...cniPaths(run) }],
    ['dns', { nameservers, searchDomains: search, options }],
  ] as const;
  const lines = sections.flatMap(([name, keys]) => [
    `[${name}]`,
    ...Object.entries(keys).map(([key, value]) => `${key} = ${JSON.stringify(value)}`),
  ]);
  return `${lines.join('\n')}\n`;
}

export function runProgram(path: string, { state, run, registries }: Launch): Program {
  // It ends with the daemon. Its steps must not inherit the daemon's protection from the OOM killer.
  const command = ['--pdeathsig', 'TERM', 'choom', '-n', '0', '--', path, ...flags(state, run)];
  const { NOTIFY_SOCKET: _, ...environment } = process.env;
  const child = spawn('setpriv', command, {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: { ...environment, ...proxies(registries) },
  });
  let log = '';
  child.stderr.on('data', (piece: Buffer) => {
    log = (log + piece.toString()).slice(-keptLog);
  });
  const ended = once(child, 'close').then(() => log, errorText);
  return {
    ended,
    processes: '/proc',
    stop: async () => {
      child.kill('SIGTERM');
      const timer = setTimeout(() => {
        child.kill('SIGKILL');
        child.stderr.destroy();
      }, stopSeconds * 1000);
      await ended;
      clearTimeout(timer);
    },
  };
}

/** Removes BuildKit's container, also that of an earlier daemon. */
export async function removeContainer({ runtime, standalone }: Containers): Promise<void> {
  for (const { Id, Name, Config } of await runtime.list()) {
    if (Name !== `/${containerName}` || Config.Labels?.[ownLabel] === undefined) continue;
    await standalone.stop(Id, { timeout: stopSeconds });
    await standalone.remove(Id, { force: true, volumes: true });
  }
}

/** @throws SkeinError FailedPrecondition with the ways to get a BuildKit, if the image cannot be pulled. */
export async function runContainer(
  image: string,
  { state, run, registries }: Launch,
  containers: Containers,
  { report, signal }: { readonly report: (line: PullProgress) => void; readonly signal: AbortSignal },
): Promise<Program> {
  const { runtime, standalone } = containers;
  if ((await runtime.images.exchange.describe(image)) === undefined) {
    try {
      const pinned = image === defaultImage ? image.replace(/:[^:]+$/, `@${defaultDigest}`) : image;
      for await (const line of runtime.images.pull(pinned, { signal })) report(line);
      if (pinned !== image) await runtime.images.tag(pinned, image);
    } catch (error) {
      const ways = `Load that image with docker load, install buildkitd, or set "buildkit-address" in daemon.json. DOCKER_BUILDKIT=0 builds without BuildKit`;
      throw new SkeinError(
        'FailedPrecondition',
        `there is no BuildKit: cannot pull ${image}: ${errorText(error)}. ${ways}`,
        { cause: error },
      );
    }
  }
  await removeContainer(containers);
  const inside = '/var/lib/buildkit';
  const certificates = registries.certificateDirectories.filter(existsSync).map((path) => `${path}:${path}:ro`);
  // The image has only the public authorities, but `FROM` should trust those that a pull trusts.
  const authorities = join(run, 'authorities');
  await mkdir(authorities, { recursive: true });
  await writeFile(join(authorities, 'host.pem'), getCACertificates('system').join('\n'));
  const environment = { ...proxies(registries), SSL_CERT_DIR: `/etc/ssl/certs:${authorities}` };
  const id = await standalone.create({
    name: containerName,
    config: {
      ...{ Hostname: '', User: '', Entrypoint: null, WorkingDir: '', Tty: false, OpenStdin: false },
      Image: image,
      Cmd: flags(inside, run),
      Env: Object.entries(environment).map((pair) => pair.join('=')),
      Labels: { [ownLabel]: 'true' },
    },
    hostConfig: {
      ...defaultHostConfig,
      Privileged: true,
      NetworkMode: 'host',
      Binds: [`${state}:${inside}`, `${run}:${run}`, ...certificates],
      LogConfig: { Type: 'json-file', Config: { 'max-size': '1m' } },
    },
    networks: new Map(),
  });
  const stop = (): Promise<void> => removeContainer(containers);
  const { State } = await standalone
    .start(id)
    .then(() => runtime.inspect(id))
    .catch(async (error: unknown) => {
      await stop();
      throw error;
    });
  const ended = runtime.wait(id, 'not-running').then(async ({ exitCode }) => {
    return `exit code ${exitCode}: ${evidenceText(await runtime.evidence(id, 'exit'))}`;
  });
  return { ended: ended.catch(errorText), processes: `/proc/${State.Pid}/root/proc`, stop };
}
