/**
 * Mounts the volumes of plugins. A plugin mounts a volume once for all containers of this host, and its directory is then
 * bound to the volume's own. A note beside that directory outlives a crash, so no mount is forgotten.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as z from 'zod';
import { Backoff, errorText, newHexId, paces, SkeinError, waitUntil } from '../../../base/index.ts';
import { json, readStored, removeDurably, writeDurably } from '../../../base/state/index.ts';
import { volumePath } from '../oci/mounts.ts';
import { timeoutsMs, type VolumeDriver } from '../plugins/driver.ts';
import type { VolumeDrivers } from '../plugins/drivers.ts';
import {
  type Attempt,
  DeadMount,
  ifDeadMount,
  mountPatienceMs,
  reach,
  runForMount,
  storageOf,
  within,
} from '../user-paths/index.ts';
import { isMountPoint, unmount } from './mounts.ts';

const noteShape = z.object({ ID: z.string(), Path: z.string().optional() });
/** After a boot, a plugin that runs by itself may start later than the daemon. dockerd waits as long. */
const arrivalMs = 15_000;
/** The end of a container waits this long for its plugin. The unmount goes on afterwards. */
const releaseMs = 10_000;

/** A volume that is mounted, or still has to be unmounted. */
interface Use {
  readonly driver: string;
  readonly holders: Set<string>;
  readonly backoff: Backoff;
  turn?: Attempt | undefined;
  /** Of the last turn. A holder hears of it once. */
  failure?: unknown;
  retry?: NodeJS.Timeout;
}

export class PluginMounts {
  readonly #directory: string;
  readonly #drivers: VolumeDrivers;
  /** BOUNDED by the volumes. */
  readonly #uses = new Map<string, Use>();

  constructor(directory: string, drivers: VolumeDrivers) {
    this.#directory = directory;
    this.#drivers = drivers;
  }

  holders = (name: string): string[] => [...(this.#uses.get(name)?.holders ?? [])];

  /** Also true while an unmount is due. */
  isMounted = (name: string): boolean => this.#uses.has(name);

  /** Call `mount` next. */
  claim(name: string, driver: string, users: readonly string[]): Use {
    const use = this.#uses.get(name) ?? { driver, holders: new Set(), backoff: new Backoff(paces.persistent) };
    // Only a failed mount concerns a holder.
    if (use.holders.size === 0) use.failure = undefined;
    for (const user of users) use.holders.add(user);
    this.#uses.set(name, use);
    return use;
  }

  /** @throws DeadMount, or the plugin's error. */
  async mount(name: string, patienceMs = arrivalMs + timeoutsMs.long): Promise<void> {
    const use = this.#uses.get(name);
    if (!use) return;
    if (use.failure === undefined) await within(patienceMs, this.#turn(name, use));
    const { failure } = use;
    use.failure = undefined;
    if (failure !== undefined) throw failure;
  }

  async release(user: string): Promise<void> {
    const unused = [...this.#uses].filter(([, { holders }]) => holders.delete(user) && holders.size === 0);
    await Promise.all(unused.map(([name, use]) => within(releaseMs, this.#turn(name, use)).catch(ifDeadMount)));
  }

  /** @throws SkeinError Unavailable while the plugin has not unmounted a volume that no container holds. */
  requireReleased(name: string): void {
    const use = this.#uses.get(name);
    if (!use || use.holders.size > 0) return;
    const why = use.failure === undefined ? '' : `: ${errorText(use.failure)}`;
    throw new SkeinError('Unavailable', `waiting for plugin ${use.driver} to unmount volume ${name}${why}`);
  }

  /** @returns why a plugin has failed to unmount one of its volumes, if it has. */
  failureOf(plugin: string): string | undefined {
    const [name, use] =
      [...this.#uses].find(([, each]) => each.driver === plugin && each.holders.size === 0 && each.failure) ?? [];
    return use && `volume ${name} is still mounted: ${errorText(use.failure)}`;
  }

  /** Takes over what an earlier daemon has mounted. Waits for no plugin. */
  adopt(name: string, driver: string, users: readonly string[]): void {
    if (!existsSync(this.#notePath(name))) return;
    const use = this.claim(name, driver, users);
    if (users.length === 0) this.#turn(name, use);
  }

  /** @returns the running turn, or a new one. It ends when the volume is as its holders want it, or with `failure` set. */
  #turn(name: string, use: Use): Attempt {
    use.turn ??= {
      name: `the mount of volume ${name} by plugin ${use.driver}`,
      since: performance.now(),
      ended: this.#reconcile(name, use),
    };
    return use.turn;
  }

  async #reconcile(name: string, use: Use): Promise<void> {
    const isWanted = (): boolean => use.holders.size > 0;
    clearTimeout(use.retry);
    let [mounts, failure]: [boolean, unknown] = [false, undefined];
    do {
      mounts = isWanted();
      failure = await (mounts ? this.#attach(name, use) : this.#detach(name, use)).catch((error: unknown) => error);
    } while (mounts !== isWanted());
    Object.assign(use, { failure, turn: undefined });
    if (mounts) return;
    if (failure === undefined) this.#uses.delete(name);
    else use.retry = setTimeout(() => this.#turn(name, use), use.backoff.next()).unref();
  }

  async #attach(name: string, use: Use): Promise<void> {
    const place = volumePath(this.#directory, name);
    // A plugin that restarts breaks its FUSE mounts. Other containers keep the broken one, as with dockerd.
    const works = (): Promise<boolean> =>
      this.#reach(place).then(
        () => true,
        (error: unknown) => (error instanceof DeadMount && error.isBroken ? false : Promise.reject(error)),
      );
    if ((await isMountPoint(place)) && (await works())) return;
    await this.#detach(name, use);
    const driver = await this.#driver(use, arrivalMs);
    await driver.activate();
    const ID = newHexId();
    await writeDurably(this.#notePath(name), JSON.stringify({ ID }));
    const Path = await driver.mount(name, ID);
    await writeDurably(this.#notePath(name), JSON.stringify({ ID, Path }));
    // As a slave, it does not take the plugin's own mounts along when it is unmounted.
    const { code, errors } = await runForMount('mount', ['--rbind', '--make-rslave', Path, place], mountPatienceMs);
    if (code === null) throw new DeadMount(`the path ${Path} of plugin ${driver.name}`);
    if (code !== 0)
      throw new SkeinError('Unknown', `plugin ${driver.name} has not mounted volume ${name}: ${errors.split('\n')[0]}`);
    await this.#reach(place);
  }

  async #detach(name: string, use: Use): Promise<void> {
    await unmount(volumePath(this.#directory, name));
    const note = readStored(this.#notePath(name), json(noteShape), 'unmount the volume, and remove this file');
    if (!note) return;
    try {
      await (await this.#driver(use, 0)).unmount(name, note.ID);
    } catch (error) {
      // A plugin that has restarted or ended may have forgotten the mount. One that hangs may still write.
      const hangs = error instanceof DeadMount && !error.isBroken;
      if (hangs || (note.Path !== undefined && (await isMountPoint(note.Path)))) throw error;
    }
    removeDurably(this.#notePath(name));
  }

  async #driver({ driver: name }: Use, patienceMs: number): Promise<VolumeDriver> {
    await waitUntil(() => this.#drivers.find(name) !== undefined, patienceMs, 500);
    return this.#drivers.require(name);
  }

  async #reach(place: string): Promise<void> {
    await reach((await storageOf(place)).needed);
  }

  #notePath(name: string): string {
    return join(dirname(volumePath(this.#directory, name)), 'mount.json');
  }
}
