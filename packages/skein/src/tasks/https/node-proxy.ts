/** Gives the proxy's containers on this node the leader's configuration. Without a leader or a daemon, they keep their last one. */
import {
  Backoff,
  type Clock,
  delay,
  errorText,
  type Logger,
  paces,
  SerialQueue,
  SkeinError,
  type Timer,
  withTimeout,
} from '../../base/index.ts';
import type { ProxyConfig } from '../../base/swarmkit/gen/dispatcher_pb.js';
import { excerptOf } from '../../base/text/excerpt.ts';
import type { MountSpec } from '../../runtime/container/types.ts';
import type { ProxyReport } from '../../swarm/rpc/index.ts';
import { type ProxyHost, proxyGraceSeconds } from '../executor/index.ts';
import type { RunCaddy } from './caddy.ts';
import { caddyfile, certificateFile, closingFile, mountPoint, type SnippetFiles } from './caddyfile.ts';
import { type ProxyFiles, pointerFile, snippetFile } from './files.ts';
import type { ReloadGate } from './reload-gate.ts';
import { treeOf } from './routes.ts';

/** For Caddy to open its admin socket. */
const startMs = 30_000;
const startPollMs = 200;

export interface NodeProxyOptions {
  readonly files: ProxyFiles;
  readonly run: RunCaddy;
  readonly gate: Pick<ReloadGate, 'around' | 'afterReload'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The state of one container. Two run at once during an update of the proxy, and may have different versions of Caddy. */
interface Loaded {
  /** It gets connections. */
  isServing: boolean;
  /** Empty until this daemon has loaded a configuration. */
  version: string;
  /** The Caddyfile with all snippets. Certificates and routes are not in it. */
  wanted: string;
  /** Its pointer and its tree. */
  routeFiles: readonly string[];
  accepted: ReadonlySet<string>;
  refusedSnippets: Readonly<Record<string, string>>;
  error: string;
}

export class NodeProxy implements ProxyHost, Disposable {
  readonly #options: NodeProxyOptions;
  readonly #queue = new SerialQueue('the HTTPS proxy');
  readonly #closing = new AbortController();
  /** By container ID. BOUNDED by the proxy's tasks on this node. */
  readonly #containers = new Map<string, Loaded>();
  readonly #backoff = new Backoff(paces.patient);
  #config: ProxyConfig | undefined;
  #timer: Timer | undefined;

  constructor(options: NodeProxyOptions) {
    this.#options = options;
  }

  receive(config: ProxyConfig): void {
    this.#config = config;
    this.#applyAfter(0);
  }

  mount(): MountSpec {
    this.#options.files.create();
    return { Type: 'bind', Source: this.#options.files.path, Target: mountPoint, ReadOnly: true };
  }

  async start(containerId: string, isRunning: () => boolean, stop: AbortSignal): Promise<void> {
    const patience = withTimeout(stop, startMs);
    const loaded = this.#stateOf(containerId);
    while (isRunning()) {
      await this.#queue.run(() => this.#apply(containerId, loaded));
      if (loaded.version !== '') return;
      if (patience.aborted && !stop.aborted)
        throw new SkeinError(
          'Unavailable',
          `Caddy took no configuration: ${loaded.error || 'the leader has sent none'}`,
        );
      await delay(this.#options.clock, startPollMs, stop);
    }
  }

  adopt(containerId: string): void {
    this.#stateOf(containerId).isServing = true;
    this.#applyAfter(0);
  }

  /** Caddy 2.11.2 exits without waiting for the requests that began before its last reload. The node's upgrade causes one. */
  async beforeStop(image: string, signal: AbortSignal): Promise<void> {
    if (image.startsWith('caddy:2.11.2-')) await this.#options.gate.afterReload(proxyGraceSeconds * 1000, signal);
  }

  async release(containerId: string): Promise<void> {
    this.#containers.delete(containerId);
    // The configuration stays in memory: the leader does not send it again for a successor.
    await this.#queue.run(() => (this.#containers.size === 0 ? this.#options.files.retain(new Set()) : undefined));
  }

  report(): Pick<ProxyReport, 'version' | 'error' | 'refusedSnippets'> {
    const all = [...this.#containers.values()];
    // A container that still starts has no connections.
    const serving = all.some(({ version }) => version !== '') ? all.filter(({ version }) => version !== '') : all;
    const versions = new Set(serving.map(({ version }) => version));
    return {
      version: versions.size === 1 ? (serving[0]?.version ?? '') : '',
      error: serving.find(({ error }) => error !== '')?.error ?? '',
      refusedSnippets: Object.assign({}, ...serving.map(({ refusedSnippets }) => refusedSnippets)),
    };
  }

  /** @returns Caddy's error, or '' if it accepts the snippet. @throws SkeinError Unavailable if no proxy runs here. */
  check(snippet: string): Promise<string> {
    return this.#queue.run(async () => {
      const [containerId] = [...this.#containers].findLast(([, { version }]) => version !== '') ?? [];
      if (containerId === undefined) throw new SkeinError('Unavailable', 'no proxy runs on this node');
      await this.#options.files.write(snippetFile(snippet), snippet);
      const text = caddyfile({ routes: [], thumbprint: '' }, new Map([['checked', snippetFile(snippet)]]));
      return excerptOf(await this.#validate(containerId, text), { configs: [snippet] });
    });
  }

  [Symbol.dispose](): void {
    this.#closing.abort();
    if (this.#timer) this.#options.clock.clearTimeout(this.#timer);
  }

  #stateOf(containerId: string): Loaded {
    const empty = {
      isServing: false,
      version: '',
      wanted: '',
      routeFiles: [],
      accepted: new Set<string>(),
      refusedSnippets: {},
      error: '',
    };
    const loaded = this.#containers.get(containerId) ?? empty;
    this.#containers.set(containerId, loaded);
    return loaded;
  }

  #applyAfter(pauseMs: number): void {
    const { clock, logger } = this.#options;
    if (this.#closing.signal.aborted) return;
    if (this.#timer) clock.clearTimeout(this.#timer);
    const applyAll = async (): Promise<void> => {
      for (const [containerId, loaded] of this.#containers) await this.#apply(containerId, loaded);
      const { error } = this.report();
      if (error === '') return this.#backoff.reset();
      logger.warn({ error }, 'the HTTPS proxy did not take its configuration; retrying');
      this.#applyAfter(this.#backoff.next());
    };
    this.#timer = clock.setTimeout(() => {
      this.#queue.run(applyAll).catch((err: unknown) => logger.error({ err }, 'could not configure the HTTPS proxy'));
    }, pauseMs);
  }

  /** Never rejects: `loaded` gets the error. */
  async #apply(containerId: string, loaded: Loaded): Promise<void> {
    const { files } = this.#options;
    const config = this.#config;
    if (config === undefined || !this.#containers.has(containerId)) return;
    if (loaded.version === config.version && loaded.error === '') return;
    try {
      const texts = new Map([
        ...Object.entries(config.certificates).map(([name, pem]) => [certificateFile(name), pem] as const),
        ...Object.values(config.snippets).map((text) => [snippetFile(text), text] as const),
      ]);
      files.create();
      for (const [file, text] of texts) await files.write(file, text);
      await this.#load(containerId, loaded, config);
      await files.retain(new Set(texts.keys()));
      Object.assign(loaded, { version: config.version, error: '' });
    } catch (error) {
      loaded.error = errorText(error);
    }
  }

  /** Loads the configuration without the snippets that Caddy refuses. */
  async #load(containerId: string, loaded: Loaded, config: ProxyConfig): Promise<void> {
    const all = new Map(Object.entries(config.snippets).map(([serviceId, text]) => [serviceId, snippetFile(text)]));
    const { files } = this.#options;
    const pointer = pointerFile(caddyfile(config, all));
    const wanted = caddyfile(config, all, pointer);
    const routeFiles = [pointer, await files.setRoutes(pointer, treeOf(config.routes))];
    if (wanted === loaded.wanted) loaded.routeFiles = routeFiles;
    await files.pruneRoutes([...routeFiles, ...[...this.#containers.values()].flatMap((each) => each.routeFiles)]);
    if (wanted === loaded.wanted) return;
    let refused = new Map<string, string>();
    let error = await this.#reload(containerId, loaded, wanted);
    if (error !== '' && all.size > 0) {
      refused = await this.#refusedSnippets(containerId, config, all, loaded.accepted);
      if (refused.size > 0)
        error = await this.#reload(containerId, loaded, caddyfile(config, closing(all, refused), pointer));
    }
    const quoted = (text: string): string => excerptOf(text, { configs: Object.values(config.snippets) });
    if (error !== '') throw new Error(`Caddy refuses the configuration: ${quoted(error)}`);
    const accepted = new Set([...all].flatMap(([serviceId, file]) => (refused.has(serviceId) ? [] : file)));
    const refusedSnippets = Object.fromEntries([...refused].map(([serviceId, text]) => [serviceId, quoted(text)]));
    Object.assign(loaded, { wanted, routeFiles, accepted, refusedSnippets });
  }

  /** Adds one snippet after the other. Those that were in use come first, so a conflict is the fault of the new one. */
  async #refusedSnippets(
    containerId: string,
    config: ProxyConfig,
    all: ReadonlyMap<string, string>,
    accepted: ReadonlySet<string>,
  ): Promise<Map<string, string>> {
    const inOrder = [...all].sort(([, a], [, b]) => Number(accepted.has(b)) - Number(accepted.has(a)));
    const closed = new Map(inOrder.map(([serviceId]) => [serviceId, '']));
    const validate = () => this.#validate(containerId, caddyfile(config, closing(all, closed)));
    // Then no snippet is at fault.
    if ((await validate()) !== '') return new Map();
    for (const [serviceId] of inOrder) {
      closed.delete(serviceId);
      const error = await validate();
      if (error !== '') closed.set(serviceId, error);
    }
    return closed;
  }

  async #reload(containerId: string, { isServing }: Loaded, text: string): Promise<string> {
    const { files, run, gate } = this.#options;
    const { signal } = this.#closing;
    const reload = () => run(containerId, 'reload', 'Caddyfile', signal);
    // Caddy ignores a configuration that it has already, as after a restart of the daemon.
    const isNew = await files.write('Caddyfile', text);
    try {
      if (!isServing || !isNew) return await reload();
      await files.write(closingFile, '');
      return await gate.around(containerId, reload, signal);
    } finally {
      await files.remove(closingFile);
    }
  }

  async #validate(containerId: string, text: string): Promise<string> {
    await this.#options.files.write('trial', text);
    return await this.#options.run(containerId, 'validate', 'trial', this.#closing.signal);
  }
}

const closing = (all: SnippetFiles, closed: ReadonlyMap<string, string>): SnippetFiles =>
  new Map([...all].map(([serviceId, file]) => [serviceId, closed.has(serviceId) ? undefined : file]));
