/**
 * The volumes of this host: one directory each, with a record. What a volume's driver options name is mounted while
 * containers that use it run.
 */

import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';
import { type EventBus, ifCode, KeyedQueue, newHexId, SkeinError } from '../../../base/index.ts';
import {
  DamagedState,
  isVacant,
  json,
  namesIn,
  readStored,
  removeDirectory,
  renameDurably,
  writeDurably,
} from '../../../base/state/index.ts';
import { identityShape, isRetired, type VolumeIdentity, type VolumeRemoval } from '../../../base/volume-identity.ts';
import { volumePath } from '../oci/mounts.ts';
import type { Volume, Volumes } from '../types.ts';
import { type Attempt, ifDeadMount, mountPatienceMs, reach, storageOf, within } from '../user-paths/index.ts';
import { ArrivalStore, stagedName } from './arrivals.ts';
import { isMountPoint, mountsBelow, unmount } from './mounts.ts';
import { noteRemoval, readRemovals } from './removals.ts';
import { checkDriver, checkVolumeName, mountVolume, volumeNameForm } from './volume-driver.ts';
import { sizeCall } from './volume-size.ts';

const recordFile = 'volume.json';
/** How long a size waits for a silent mount, in milliseconds. */
const sizePatienceMs = 10_000;
/** Label of volumes without a given name (moby volume/service: AnonymousLabel). */
export const anonymousLabel = 'com.docker.volume.anonymous';

/** Begins the name of a volume's directory until it is complete. No volume has such a name. */
const creatingPrefix = '.creating-';
const remedy = 'write {} to it, which keeps the data but not the labels and driver options';

const strings = z.record(z.string(), z.string()).nullish();
const recordShape = z.looseObject({
  CreatedAt: z.string().optional(),
  Arrival: z.string().optional(),
  /** It stays when the container that created it is removed. */
  IsKept: z.boolean().optional(),
  Identity: identityShape.optional(),
  Labels: strings,
  Options: strings,
});
type VolumeRecord = z.infer<typeof recordShape>;

export class VolumeStore implements Volumes {
  readonly arrivals: ArrivalStore;
  readonly #directory: string;
  readonly #events: EventBus;
  /** @returns the IDs of the containers that mount a volume. */
  readonly #usersOf: (name: string) => readonly string[];

  readonly #queue = new KeyedQueue();
  /** Mounted volumes with the containers that run with them. BOUNDED by the volumes. */
  readonly #holders = new Map<string, Set<string>>();
  /** Mounts that wait for their servers, and failed ones that no holder has heard of yet. BOUNDED by the volumes. */
  readonly #attempts = new Map<string, Attempt & { hasFailed?: true }>();
  readonly #listeners = new Set<(name: string) => void>();

  constructor(directory: string, events: EventBus, usersOf: (name: string) => readonly string[]) {
    this.arrivals = new ArrivalStore(directory);
    this.#directory = directory;
    this.#events = events;
    this.#usersOf = usersOf;
  }

  async create(request: {
    name: string;
    driver: string;
    labels: Record<string, string>;
    options: Record<string, string>;
  }): Promise<Volume> {
    const { driver, labels, options } = request;
    checkDriver(driver, options, request.name);
    const name = request.name || newHexId();
    checkVolumeName(name);
    return await this.#queue.run(name, async () => {
      const known = await this.#read(name);
      if (known) return known;
      const record: VolumeRecord = {
        CreatedAt: new Date().toISOString(),
        Labels: request.name ? labels : { ...labels, [anonymousLabel]: '' },
        Options: Object.keys(options).length > 0 ? options : null,
      };
      const creating = creatingPrefix + newHexId();
      try {
        await mkdir(volumePath(this.#directory, creating), { recursive: true, mode: 0o755 });
        await writeDurably(this.#recordPath(creating), JSON.stringify(record));
        renameDurably(join(this.#directory, creating), join(this.#directory, name));
      } catch (error) {
        await rm(join(this.#directory, creating), { recursive: true, force: true });
        throw error;
      }
      this.#publish('create', name);
      return await this.inspect(name);
    });
  }

  async keep(name: string, labels: Record<string, string>): Promise<void> {
    await this.#queue.run(name, async () => {
      await this.inspect(name);
      const { record, error } = this.#readRecord(name);
      if (error) throw error;
      const kept: VolumeRecord = { ...record, Labels: { ...record.Labels, ...labels }, IsKept: true };
      await writeDurably(this.#recordPath(name), JSON.stringify(kept));
    });
  }

  identityOf(name: string): VolumeIdentity | undefined {
    return volumeNameForm.test(name) ? this.#readRecord(name).record.Identity : undefined;
  }

  async identify(...[name, decide]: Parameters<Volumes['identify']>): Promise<void> {
    await this.#queue.run(name, async () => {
      const volume = await this.#read(name);
      const { record, error } = volume ? this.#readRecord(name) : {};
      // Volumes of earlier releases may have no record at all.
      if (error && existsSync(this.#recordPath(name))) throw error;
      const change = await decide(volume, record?.Identity);
      if (!volume || change === undefined || isDeepStrictEqual(change, record?.Identity)) return;
      if (change === 'set aside') return await this.#setAside(name);
      const changed: VolumeRecord = { CreatedAt: volume.CreatedAt, ...record, Identity: change };
      await writeDurably(this.#recordPath(name), JSON.stringify(changed));
    });
  }

  /** Under its new name, it is an ordinary volume. */
  async #setAside(name: string): Promise<void> {
    await this.#requireUnmounted(name);
    const { Identity: _, Arrival: __, ...record } = this.#readRecord(name).record;
    const aside = `${name.slice(0, 200)}.replaced-${newHexId().slice(0, 8)}`;
    renameDurably(join(this.#directory, name), join(this.#directory, aside));
    this.#publish('create', aside);
    await writeDurably(this.#recordPath(aside), JSON.stringify(record));
  }

  removals(): VolumeRemoval[] {
    return readRemovals(this.#directory);
  }

  async hasArrived(id: string, name: string): Promise<boolean> {
    return (await this.#read(name)) !== undefined && this.#readRecord(name).record.Arrival === id;
  }

  async install(...[id, name, { labels, createdAt, identity }, check]: Parameters<Volumes['install']>): Promise<void> {
    checkVolumeName(name);
    const [path, arrival] = [join(this.#directory, name), this.arrivals.path(id, name)];
    await this.#queue.run(name, async () => {
      const keepsEarlier = (await check()) === 'set aside';
      const record: VolumeRecord = {
        CreatedAt: createdAt,
        Labels: labels,
        Options: null,
        Arrival: id,
        Identity: identity,
      };
      await writeDurably(join(arrival, stagedName, recordFile), JSON.stringify(record));
      if (keepsEarlier) await this.#setAside(name);
      await this.#requireUnmounted(name);
      if (existsSync(path)) renameDurably(path, join(arrival, `replaced-${newHexId()}`));
      renameDurably(join(arrival, stagedName), path);
      this.#publish('create', name);
    });
  }

  /**
   * Mounts what the volume's options name, unless it is mounted, and waits until the volume answers.
   * @param user a container, until `release`. @throws DeadMount. The mount goes on, and a later call waits for it again.
   */
  async hold(name: string, user: string, patienceMs = mountPatienceMs): Promise<void> {
    for (const listener of this.#listeners) listener(name);
    const attempt = await this.#queue.run(name, async () => {
      const { Options, Mountpoint, Status } = await this.inspect(name);
      // The lost options may name a server, and the container would write to this disk instead.
      // Volumes of earlier releases may have no record at all.
      if (Status && existsSync(this.#recordPath(name))) throw new SkeinError('FailedPrecondition', Status.Error);
      const identity = this.identityOf(name);
      if (isRetired(identity))
        throw new SkeinError(
          'FailedPrecondition',
          `volume ${name} on this host is stale, because a copy on ${identity?.successor?.node} has replaced it: use that one. To look at the stale files, read ${Mountpoint}`,
        );
      if (Options === null) return undefined;
      this.#holders.set(name, new Set([...(this.#holders.get(name) ?? []), user]));
      if (!this.#attempts.has(name) && !(await isMountPoint(Mountpoint))) this.#beginMount(name, Options);
      return this.#attempts.get(name);
    });
    // Outside of the queue: other calls for this volume must not wait for its server.
    if (attempt)
      await within(patienceMs, attempt).finally(() => {
        if (attempt.hasFailed && this.#attempts.get(name) === attempt) this.#attempts.delete(name);
      });
    await reach((await storageOf(volumePath(this.#directory, name))).needed, patienceMs);
  }

  #beginMount(name: string, options: Record<string, string>): void {
    const { ended, ...rest } = mountVolume(name, volumePath(this.#directory, name), options);
    const settle = (change: () => void): Promise<void> =>
      this.#queue.run(name, async () => {
        change();
        // Its holders may have given up.
        await this.#unmountUnused(name);
      });
    const attempt: Attempt & { hasFailed?: true } = {
      ...rest,
      ended: ended.then(
        () => settle(() => this.#attempts.delete(name)),
        async (error: unknown) => {
          await settle(() => Object.assign(attempt, { hasFailed: true }));
          throw error;
        },
      ),
    };
    this.#attempts.set(name, attempt);
  }

  /** Unmounts the volumes that only this container held. Safe to repeat. */
  async release(user: string): Promise<void> {
    const held = [...this.#holders].filter(([, users]) => users.has(user));
    for (const [name] of held) {
      await this.#queue.run(name, async () => {
        this.#holders.get(name)?.delete(user);
        await this.#unmountUnused(name);
      });
    }
  }

  /** Adopts the mounts of an earlier daemon. @param running containers with the names of their volumes. */
  async adopt(running: ReadonlyMap<string, readonly string[]>): Promise<void> {
    for (const name of namesIn(this.#directory).filter((each) => each.startsWith(creatingPrefix)))
      await rm(join(this.#directory, name), { recursive: true });
    await this.arrivals.discardTransient();
    for (const { Name, Options } of await this.list()) {
      if (isVacant(join(this.#directory, Name), recordFile)) await this.#delete(Name);
      if (Options === null) continue;
      const users = [...running].filter(([, names]) => names.includes(Name)).map(([id]) => id);
      await this.#queue.run(Name, async () => {
        this.#holders.set(Name, new Set(users));
        await this.#unmountUnused(Name);
      });
    }
  }

  async #unmountUnused(name: string): Promise<void> {
    if ((this.#holders.get(name)?.size ?? 0) > 0) return;
    this.#holders.delete(name);
    if (this.#attempts.get(name)?.hasFailed) this.#attempts.delete(name);
    if (this.#attempts.has(name)) return;
    await unmount(volumePath(this.#directory, name));
  }

  async inspect(name: string): Promise<Volume> {
    const volume = await this.#read(name);
    if (!volume) throw new SkeinError('NotFound', `get ${name}: no such volume`);
    return volume;
  }

  async list(): Promise<Volume[]> {
    const names = (await readdir(this.#directory).catch(ifAbsent)) ?? [];
    const volumes = await Promise.all(
      names.filter((name) => volumeNameForm.test(name)).map((name) => this.#read(name)),
    );
    return volumes.filter((volume) => volume !== undefined);
  }

  users(name: string): readonly string[] {
    // A task holds its volumes while it waits for them, before it has a container.
    return [...new Set([...this.#usersOf(name), ...(this.#holders.get(name) ?? [])])];
  }

  onUse(listener: (name: string) => void): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
  }

  async remove(name: string, { force }: { force: boolean }): Promise<void> {
    // In its turn, because a new container may take the volume while this call waits.
    await this.#queue.run(name, async () => {
      if (!(await this.#read(name))) {
        if (force) return;
        throw new SkeinError('NotFound', `get ${name}: no such volume`);
      }
      const users = this.users(name);
      if (users.length > 0) {
        throw new SkeinError('Conflict', `remove ${name}: volume is in use - [${users.join(', ')}]`);
      }
      const identity = this.identityOf(name);
      await this.#delete(name);
      this.#publish('destroy', name);
      // Afterwards, because the disk may have been full. No volume has the empty name.
      if (identity) await this.#queue.run('', () => noteRemoval(this.#directory, { ...identity, name }));
    });
  }

  /** Removes a volume, unless it is kept, or another container than this one uses it. Safe to repeat. */
  async discard(name: string, user: string): Promise<void> {
    await this.#queue.run(name, async () => {
      if (!(await this.#read(name)) || this.users(name).some((id) => id !== user)) return;
      if (this.#readRecord(name).record.IsKept) return;
      await this.#delete(name);
      this.#publish('destroy', name);
    });
  }

  async #delete(name: string): Promise<void> {
    // Without options, a mount is the user's.
    if (this.#readRecord(name).record.Options) await this.#unmountUnused(name);
    await this.#requireUnmounted(name);
    await removeDirectory(join(this.#directory, name), [recordFile]);
  }

  /** Deleting what is mounted would empty another directory or a server. */
  async #requireUnmounted(name: string): Promise<void> {
    if (this.#attempts.has(name))
      throw new SkeinError('Conflict', `remove ${name}: its mount still waits for the server: try again in a minute`);
    const [mounted] = await mountsBelow(join(this.#directory, name));
    if (mounted !== undefined)
      throw new SkeinError('Conflict', `remove ${name}: ${mounted} is a mount point: unmount it first`);
  }

  async size(name: string): Promise<number> {
    const path = volumePath(this.#directory, name);
    const options = { patienceMs: sizePatienceMs };
    return (await sizeCall.run(await storageOf(path, 'below'), [name, path], options).catch(ifDeadMount)) ?? -1;
  }

  async #read(name: string): Promise<Volume | undefined> {
    if (!volumeNameForm.test(name)) return undefined;
    const path = volumePath(this.#directory, name);
    // The path itself is not touched: it may be on a server that does not answer.
    const found = await stat(join(this.#directory, name)).catch(ifAbsent);
    if (!found?.isDirectory()) return undefined;
    const { record, error } = this.#readRecord(name);
    return {
      CreatedAt: record.CreatedAt ?? found.birthtime.toISOString(),
      Driver: 'local',
      Labels: record.Labels ?? null,
      Mountpoint: path,
      Name: name,
      Options: record.Options ?? null,
      Scope: 'local',
      ...(error && { Status: { Error: error.message } }),
    };
  }

  #readRecord(name: string): { record: VolumeRecord; error?: DamagedState } {
    const path = this.#recordPath(name);
    try {
      const record = readStored(path, json(recordShape), remedy);
      return record ? { record } : { record: {}, error: new DamagedState([{ path, problem: 'is missing', remedy }]) };
    } catch (error) {
      if (error instanceof DamagedState) return { record: {}, error };
      throw error;
    }
  }

  #recordPath(name: string): string {
    return join(this.#directory, name, recordFile);
  }

  #publish(action: string, name: string): void {
    this.#events.publish({
      type: 'volume',
      action,
      actor: { id: name, attributes: { driver: 'local' } },
      scope: 'local',
    });
  }
}

const ifAbsent = ifCode('ENOENT', 'ENOTDIR');
