/**
 * Keeps the store's records in line with the plugins, which own their volumes. A record stays while its plugin is silent
 * or away, so that no local volume takes its name.
 */
import * as z from 'zod';
import { errorText, KeyedQueue, SkeinError } from '../../../base/index.ts';
import { type Scope, timeoutsMs, type VolumeDriver } from '../plugins/driver.ts';
import { isNameOf, type VolumeDrivers } from '../plugins/drivers.ts';
import type { PluginState, Volume, VolumeRequest } from '../types.ts';
import { DeadMount, within } from '../user-paths/index.ts';
import { volumeNameForm } from './volume-driver.ts';

export const ownerShape = z.object({
  Name: z.string(),
  Scope: z.enum(['local', 'global']),
  Options: z.record(z.string(), z.string()).nullish(),
});
export type Owner = z.infer<typeof ownerShape>;

export interface Records {
  list(): Promise<Volume[]>;
  read(name: string): Promise<Volume | undefined>;
  /** @returns the volume of this name, which may be an earlier one. */
  add(
    name: string,
    owner: Owner,
    details: { labels?: Volume['Labels']; createdAt?: string | undefined },
  ): Promise<Volume>;
  /** Forgets a volume that no container uses. */
  drop(name: string): Promise<void>;
}

export class PluginVolumes {
  readonly #drivers: VolumeDrivers;
  readonly #records: Records;
  /** By plugin. A list must not undo a change that has overtaken it. */
  readonly #turns = new KeyedQueue();
  readonly #listing = new WeakMap<VolumeDriver, { since: number; ended: Promise<void> }>();
  readonly #listed = new WeakSet<VolumeDriver>();

  constructor(drivers: VolumeDrivers, records: Records) {
    this.#drivers = drivers;
    this.#records = records;
  }

  /** Creates a volume, unless its plugin has it. @throws SkeinError NotFound for an unknown plugin, DeadMount. */
  async create({ name, driver: plugin, labels, options }: VolumeRequest): Promise<{ volume: Volume; isNew: boolean }> {
    const driver = this.#drivers.find(plugin);
    const known = await this.#records.read(name);
    if (known) requireDriver(known, plugin);
    // Its mount waits for the plugin.
    if (known && !driver) return { volume: known, isNew: false };
    if (!driver) {
      const remedy = 'install and enable it, or use the driver "local"';
      throw new SkeinError(
        'NotFound',
        `create ${name}: error looking up volume plugin ${plugin}: plugin "${plugin}" not found: ${remedy}`,
      );
    }
    return await this.#turns.run(driver.name, async () => {
      const found = await driver.get(name);
      if (!found) await driver.create(name, options).catch(prefixed(`create ${name}`));
      const owner = {
        Name: driver.name,
        Scope: await driver.activate(),
        Options: found || Object.keys(options).length === 0 ? null : options,
      };
      const volume = await this.#records.add(name, owner, { labels, createdAt: found?.CreatedAt });
      return { volume: requireDriver(volume, plugin), isNew: !found };
    });
  }

  /** @param forget removes the record, after it has called its argument. @throws DeadMount, or the plugin's error. */
  async remove({ Name, Driver }: Volume, forget: (remove: () => Promise<void>) => Promise<void>): Promise<void> {
    await this.#turns.run(Driver, () =>
      forget(async () => {
        const driver = this.#drivers.require(Driver);
        await driver.remove(Name).catch(async (error: unknown) => {
          // Another node may have removed it.
          if (error instanceof DeadMount || (await driver.list()).some((each) => each.Name === Name))
            prefixed(`remove ${Name}`)(error);
        });
      }),
    );
  }

  /** @returns what the plugin says about a volume. @throws DeadMount. */
  async statusOf({ Name, Driver }: Volume): Promise<unknown> {
    const attempt = {
      name: `plugin ${Driver}`,
      since: performance.now(),
      ended: this.#drivers.require(Driver).get(Name),
    };
    return (await within(timeoutsMs.question, attempt))?.Status;
  }

  /** Asks all plugins for their volumes. @returns why the list may be incomplete. */
  async refresh(): Promise<string[]> {
    const lists = this.#drivers.all().map((driver) =>
      this.#list(driver).then(
        () => [],
        (error: unknown) => (driver.isOther ? [] : errorText(error)),
      ),
    );
    return (await Promise.all(lists)).flat();
  }

  /**
   * Asks the plugins that may have a volume without a record: other hosts create global ones.
   * @throws DeadMount if such a plugin is silent.
   */
  async lookUp(): Promise<void> {
    const drivers = this.#drivers.all();
    if (drivers.length === 0) return;
    const scopes = await this.#scopes();
    const asking = drivers.map(async (driver) => {
      const isGlobal = (): boolean => (driver.scope ?? scopes.get(driver.name)) === 'global';
      if (!isGlobal() && (this.#listed.has(driver) || driver.fault || driver.isOther)) return;
      await this.#list(driver).catch((error: unknown) => {
        if (isGlobal())
          throw error instanceof DeadMount ? error : new DeadMount(`plugin ${driver.name}`, errorText(error));
      });
    });
    await Promise.all(asking);
  }

  /** Asks each plugin whether it works. Also names the missing plugins of volumes. */
  async states(patienceMs: number): Promise<PluginState[]> {
    const scopes = await this.#scopes();
    const present = this.#drivers.all().map(async (driver): Promise<PluginState> => {
      const { name } = driver;
      const ended = driver.probe().then(() => (this.#listed.has(driver) ? undefined : this.#sync(driver).ended));
      const fault = await within(patienceMs, { name: `plugin ${name}`, since: performance.now(), ended }).then(
        () => undefined,
        errorText,
      );
      const scope = driver.isOther ? undefined : (driver.scope ?? scopes.get(name));
      return {
        name,
        scope,
        fault: driver.isOther ? undefined : fault,
        isMissing: false,
        isFaulty: driver.fault !== undefined,
      };
    });
    const states = await Promise.all(present);
    const missing = [...scopes].filter(([name]) => !states.some((each) => each.name === name));
    return [...states, ...missing.map(([name, scope]) => ({ name, scope, isMissing: true, isFaulty: true }))];
  }

  async #scopes(): Promise<Map<string, Scope>> {
    const volumes = (await this.#records.list()).filter(({ Driver }) => Driver !== 'local');
    return new Map(volumes.map(({ Driver, Scope }) => [Driver, Scope === 'global' ? Scope : 'local']));
  }

  /** Callers of a plugin that has long been silent do not wait. */
  #list(driver: VolumeDriver): Promise<void> {
    return within(timeoutsMs.question, { name: `plugin ${driver.name}`, ...this.#sync(driver) });
  }

  #sync(driver: VolumeDriver): { since: number; ended: Promise<void> } {
    const sync = async (): Promise<void> => {
      const listed = new Map((await driver.list()).map(({ Name, CreatedAt }) => [Name, CreatedAt]));
      const owner = { Name: driver.name, Scope: await driver.activate() };
      for (const { Name, Driver } of await this.#records.list())
        if (!listed.delete(Name) && Driver === driver.name) await this.#records.drop(Name);
      for (const [name, createdAt] of listed)
        if (volumeNameForm.test(name)) await this.#records.add(name, owner, { createdAt });
      this.#listed.add(driver);
    };
    const running = this.#listing.get(driver) ?? {
      since: performance.now(),
      ended: this.#turns.run(driver.name, sync).finally(() => this.#listing.delete(driver)),
    };
    this.#listing.set(driver, running);
    return running;
  }
}

/** @param driver '' stands for any. @throws SkeinError Conflict in Docker's words. */
export function requireDriver(volume: Volume, driver: string): Volume {
  const { Name, Driver } = volume;
  if (driver === '' || isNameOf(driver, Driver)) return volume;
  throw new SkeinError(
    'Conflict',
    `create ${Name}: driver '${Driver}' already has volume '${Name}': volume name must be unique`,
  );
}

const prefixed =
  (prefix: string) =>
  (cause: unknown): never => {
    throw cause instanceof DeadMount ? cause : new SkeinError('Unknown', `${prefix}: ${errorText(cause)}`, { cause });
  };
