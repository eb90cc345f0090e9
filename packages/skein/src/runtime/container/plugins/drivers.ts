/** The volume plugins of this host that can be called: the enabled managed ones, and those that run by themselves. */
import { DeadMount } from '../user-paths/index.ts';
import { discover, dockerDirectories, type PluginDirectories } from './discovery.ts';
import { type Endpoint, VolumeDriver } from './driver.ts';

export class VolumeDrivers {
  readonly #managed: () => ReadonlyMap<string, Endpoint>;
  readonly #directories: PluginDirectories;
  /** By name. BOUNDED by the plugins. */
  #known = new Map<string, VolumeDriver>();

  constructor(managed: () => ReadonlyMap<string, Endpoint> = () => new Map(), directories = dockerDirectories) {
    this.#managed = managed;
    this.#directories = directories;
  }

  /** Asks no plugin. */
  all(): VolumeDriver[] {
    const present = [...this.#managed(), ...discover(this.#directories)].map(([name, endpoint]) => {
      const known = this.#known.get(name);
      return known?.endpoint.place === endpoint.place ? known : new VolumeDriver(name, endpoint);
    });
    this.#known = new Map(present.map((driver) => [driver.name, driver]));
    return present;
  }

  /** @param name may lack the tag `latest`. */
  find(name: string): VolumeDriver | undefined {
    return this.all().find((driver) => isNameOf(name, driver.name));
  }

  /** For the plugin of an existing volume. @throws DeadMount. */
  require(name: string): VolumeDriver {
    const driver = this.find(name);
    if (!driver) throw new DeadMount(`plugin ${name}`, 'it is disabled, or not installed');
    return driver;
  }
}

export const isNameOf = (given: string, plugin: string): boolean => [given, `${given}:latest`].includes(plugin);
