/** The managed plugins of this host. Each has a directory in dockerd's layout, so `skein migrate` only has to move it. */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import { errorText, ignoring, invalid, KeyedQueue, newHexId, SkeinError, shortId } from '../../../base/index.ts';
import {
  DamagedState,
  json,
  makeDirectoryDurably,
  namesIn,
  readStored,
  renameDurably,
  writeDurably,
} from '../../../base/state/index.ts';
import { RepositoryClient } from '../../registry/client.ts';
import { familiarReference, fullReference, parseReference, withDefaultTag } from '../../registry/references.ts';
import type { RegistrySettings } from '../../registry/settings.ts';
import type { Context } from '../context.ts';
import type { Granted, OwnedPlugins, PluginSource, PullProgress } from '../types.ts';
import { runForMount } from '../user-paths/index.ts';
import {
  defaultSettings,
  type Plugin,
  type PluginConfig,
  type Privilege,
  pluginShape,
  privilegesOf,
  requireGranted,
  upgraded,
  withSettings,
} from './config.ts';
import type { Endpoint } from './driver.ts';
import { download, readRemote, unpackContext } from './files.ts';
import { PluginProcess, type ProcessContext } from './process.ts';

const recordFile = 'config.json';
/** An upgrade is decided once this file exists. It becomes the record when `newRoot` is in place. */
const [upgradeFile, newRoot] = ['upgrade.json', 'rootfs-new'];
/** Begins the names of directories that are not a plugin yet, or no longer. */
const loosePrefix = '.loose-';
const flushMs = 600_000;

const recordShape = z.looseObject({ plugin: pluginShape, TimeoutSeconds: z.number().optional() });
type PluginRecord = z.infer<typeof recordShape>;

interface Entry {
  record: PluginRecord;
  readonly process: PluginProcess;
}

export interface ManagedOptions extends ProcessContext, Pick<Context, 'events'> {
  readonly directory: string;
  /** For sockets. Lost on reboot. */
  readonly runDirectory: string;
  readonly registries: () => RegistrySettings;
  /** @returns the volumes of a plugin, and whether a container has them mounted. */
  readonly volumesOf: (plugin: string) => Promise<{ name: string; isMounted: boolean }[]>;
  /** Is called after a plugin has started. @throws if it does not work. */
  readonly check: (plugin: string) => Promise<void>;
}

export class ManagedPlugins implements OwnedPlugins {
  readonly damages: string[] = [];
  readonly #options: ManagedOptions;
  /** By ID. */
  readonly #entries = new Map<string, Entry>();
  /** By name: those that run, or should. */
  readonly #endpoints = new Map<string, Endpoint>();
  /** By ID, and '' for new plugins. */
  readonly #changes = new KeyedQueue();

  constructor(options: ManagedOptions) {
    this.#options = options;
  }

  async adopt(): Promise<void> {
    const { directory, logger } = this.#options;
    for (const name of namesIn(directory)) {
      if (name.startsWith(loosePrefix)) await rm(join(directory, name), { recursive: true });
      if (!/^[0-9a-f]{64}$/.test(name)) continue;
      try {
        await this.#finishUpgrade(name);
        const record = readStored(join(directory, name, recordFile), json(recordShape), 'restore it from a backup');
        const entry = record && this.#add(record);
        if (entry?.record.plugin.Enabled) void this.#keep(entry);
        else await entry?.process.stop();
      } catch (error) {
        if (error instanceof DamagedState) this.damages.push(error.message);
        logger.error({ err: error, id: name }, 'could not adopt a plugin');
      }
    }
  }

  endpoints = (): ReadonlyMap<string, Endpoint> => this.#endpoints;

  list(): Plugin[] {
    return [...this.#entries.values()].map(({ record }) => record.plugin);
  }

  inspect(reference: string): Plugin {
    const all = this.list();
    const named = all.find(({ Name }) => [reference, nameIfValid(reference)].includes(Name));
    const [found, other] = named ? [named] : all.filter(({ Id }) => reference !== '' && Id.startsWith(reference));
    if (other) throw invalid(`multiple plugins found for "${reference}"`);
    if (!found) throw new SkeinError('NotFound', `plugin "${reference}" not found`);
    return found;
  }

  async privileges(source: PluginSource): Promise<Privilege[]> {
    await using client = this.#client(source);
    return privilegesOf((await readRemote(client, referenceOf(source))).config);
  }

  async *install(source: PluginSource, name: string, granted: Granted): AsyncGenerator<PullProgress> {
    this.#requireNew(name);
    await using loose = this.#looseDirectory();
    const config = yield* this.#download(source, granted, loose.path);
    await this.#register(loose.path, name, config, fullReference(referenceOf(source)));
    this.#options.events.publish(eventOf('pull', familiarReference(referenceOf(source)), name));
  }

  async create(name: string, archive: AsyncIterable<Uint8Array>): Promise<void> {
    this.#requireNew(name);
    await using context = this.#looseDirectory();
    await using loose = this.#looseDirectory();
    const config = await unpackContext(this.#options.containerd, archive, context.path);
    renameDurably(join(context.path, 'rootfs'), join(loose.path, 'rootfs'));
    this.#publish('create', await this.#register(loose.path, name, config, name));
  }

  async *upgrade(reference: string, source: PluginSource, granted: Granted): AsyncGenerator<PullProgress> {
    const requireDisabled = ({ Enabled, Name }: Plugin): void => {
      if (Enabled)
        throw new SkeinError('Conflict', `plugin must be disabled before upgrading: plugin ${Name} is enabled`);
    };
    requireDisabled(this.inspect(reference));
    await using loose = this.#looseDirectory();
    const config = yield* this.#download(source, granted, loose.path);
    await this.#change(reference, async (entry, { Id, Name }) => {
      requireDisabled(entry.record.plugin);
      const directory = join(this.#options.directory, Id);
      const PluginReference = fullReference(referenceOf(source));
      // The digests in a record of dockerd name the earlier files.
      const record = { plugin: { ...upgraded(entry.record.plugin, config), PluginReference } };
      await rm(join(directory, newRoot), { recursive: true, force: true });
      renameDurably(join(loose.path, 'rootfs'), join(directory, newRoot));
      await flush(directory);
      await writeDurably(join(directory, upgradeFile), JSON.stringify(record));
      await this.#finishUpgrade(Id);
      entry.record = record;
      this.#options.events.publish(eventOf('pull', familiarReference(referenceOf(source)), Name));
    });
  }

  async #finishUpgrade(id: string): Promise<void> {
    const at = (name: string): string => join(this.#options.directory, id, name);
    if (!existsSync(at(upgradeFile))) return await rm(at(newRoot), { recursive: true, force: true });
    if (existsSync(at(newRoot))) {
      await rm(at('rootfs'), { recursive: true, force: true });
      renameDurably(at(newRoot), at('rootfs'));
    }
    renameDurably(at(upgradeFile), at(recordFile));
  }

  set(reference: string, words: readonly string[]): Promise<void> {
    return this.#change(reference, async (entry, plugin) => {
      if (plugin.Enabled)
        throw new SkeinError('Conflict', 'cannot set on an active plugin, disable plugin before setting');
      await this.#save(entry, { plugin: withSettings(plugin, words) });
    });
  }

  enable(reference: string, seconds: number): Promise<void> {
    return this.#change(reference, async (entry, plugin) => {
      if (plugin.Enabled) throw new SkeinError('Conflict', `plugin already enabled: plugin ${plugin.Name} is enabled`);
      await this.#save(entry, { TimeoutSeconds: seconds || undefined });
      try {
        await this.#keep(entry);
        await this.#options.check(plugin.Name);
        await this.#save(entry, { plugin: { ...plugin, Enabled: true } });
      } catch (cause) {
        await this.#stop(entry);
        throw new SkeinError('Unknown', `cannot enable plugin ${plugin.Name}: ${errorText(cause)}`, { cause });
      }
      this.#publish('enable', plugin);
    });
  }

  disable(reference: string, { force }: { force: boolean }): Promise<void> {
    return this.#change(reference, async (entry, plugin) => {
      if (!plugin.Enabled)
        throw new SkeinError('Conflict', `plugin is already disabled: plugin ${plugin.Name} found but disabled`);
      const mounted = (await this.#options.volumesOf(plugin.Name)).filter(({ isMounted }) => isMounted);
      if (!force && mounted.length > 0) throw inUse(plugin, mounted, 'stop their containers');
      await this.#save(entry, { plugin: { ...plugin, Enabled: false } });
      await this.#stop(entry);
      this.#publish('disable', plugin);
    });
  }

  remove(reference: string, { force }: { force: boolean }): Promise<void> {
    return this.#change(reference, async (entry, plugin) => {
      // Some plugins keep the volumes' settings, or even their data, among their own files.
      const volumes = await this.#options.volumesOf(plugin.Name);
      if (!force && volumes.length > 0) throw inUse(plugin, volumes, 'remove them');
      if (!force && plugin.Enabled) throw new SkeinError('Conflict', `plugin ${plugin.Name} is enabled`);
      await this.#stop(entry);
      await using loose = this.#looseDirectory();
      renameDurably(join(this.#options.directory, plugin.Id), join(loose.path, 'removed'));
      this.#entries.delete(plugin.Id);
      this.#publish('remove', plugin);
    });
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.#entries.values()].map((entry) => this.#stop(entry)));
  }

  async #change(reference: string, change: (entry: Entry, plugin: Plugin) => Promise<void>): Promise<void> {
    const { Id } = this.inspect(reference);
    await this.#changes.run(Id, () => change(this.#entries.get(Id) as Entry, this.inspect(Id)));
  }

  #keep({ process, record: { plugin, TimeoutSeconds } }: Entry): Promise<void> {
    const started = process.keep(plugin);
    this.#endpoints.set(plugin.Name, process.endpoint(plugin, TimeoutSeconds && TimeoutSeconds * 1000));
    return started;
  }

  async #stop({ process, record }: Entry): Promise<void> {
    this.#endpoints.delete(record.plugin.Name);
    await process.stop();
  }

  async #save(entry: Entry, change: Partial<PluginRecord>): Promise<void> {
    const record = { ...entry.record, ...change };
    await writeDurably(join(this.#options.directory, record.plugin.Id, recordFile), JSON.stringify(record));
    entry.record = record;
  }

  #add(record: PluginRecord): Entry {
    const { directory, runDirectory } = this.#options;
    const { Id } = record.plugin;
    // The path of a socket has at most 107 bytes.
    const process = new PluginProcess(this.#options, Id, join(directory, Id), join(runDirectory, shortId(Id)));
    this.#entries.set(Id, { record, process });
    return this.#entries.get(Id) as Entry;
  }

  #register(loose: string, Name: string, Config: PluginConfig, PluginReference: string): Promise<Plugin> {
    return this.#changes.run('', async () => {
      this.#requireNew(Name);
      const Settings = defaultSettings(Config);
      const plugin = { Config, Enabled: false, Id: newHexId(), Name, PluginReference, Settings };
      await writeDurably(join(loose, recordFile), JSON.stringify({ plugin }));
      await flush(loose);
      renameDurably(loose, join(this.#options.directory, plugin.Id));
      return this.#add({ plugin }).record.plugin;
    });
  }

  async *#download(
    source: PluginSource,
    granted: Granted,
    directory: string,
  ): AsyncGenerator<PullProgress, PluginConfig> {
    await using client = this.#client(source);
    const remote = await readRemote(client, referenceOf(source));
    requireGranted(remote.config, granted);
    yield* download(this.#options.containerd, client, remote, join(directory, 'rootfs'));
    return remote.config;
  }

  #client(source: PluginSource): RepositoryClient {
    const { auth, signal } = source;
    return new RepositoryClient(referenceOf(source), {
      registries: this.#options.registries(),
      signal,
      ...(auth && { auth }),
    });
  }

  #looseDirectory(): AsyncDisposable & { path: string } {
    const path = join(this.#options.directory, loosePrefix + newHexId());
    makeDirectoryDurably(path);
    return { path, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) };
  }

  #requireNew(name: string): void {
    if (this.list().some(({ Name }) => Name === name)) throw invalid(`plugin ${name} already exists`);
  }

  #publish(action: string, { Id, Name }: Plugin): void {
    this.#options.events.publish(eventOf(action, Id, Name));
  }
}

const referenceOf = ({ remote }: Pick<PluginSource, 'remote'>) => withDefaultTag(parseReference(remote));

/** @returns a plugin's name on this host, which has a tag. @throws SkeinError InvalidArgument. */
export function nameOf(text: string): string {
  const { digest: _, ...reference } = parseReference(text);
  return familiarReference(withDefaultTag(reference));
}

const nameIfValid = (text: string): string | undefined => ignoring(['InvalidArgument'], () => nameOf(text));

const eventOf = (action: string, id: string, name: string) =>
  ({ type: 'plugin', action, actor: { id, attributes: { name } }, scope: 'local' }) as const;

function inUse({ Name }: Plugin, volumes: readonly { name: string }[], remedy: string): SkeinError {
  const names = volumes.slice(0, 5).map(({ name }) => name);
  return new SkeinError(
    'Conflict',
    `plugin ${Name} is in use by the volumes ${names.join(', ')}: ${remedy}, or use --force`,
  );
}

/** A record must not outlive a power cut that the plugin's files do not. */
async function flush(directory: string): Promise<void> {
  const { code, errors } = await runForMount('sync', ['--file-system', directory], flushMs);
  if (code !== 0) throw new SkeinError('Internal', `cannot write the plugin to the disk: ${errors.trim()}`);
}
