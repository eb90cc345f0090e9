/** Volume plugins. */

import type { PullProgress } from '../../images/types.ts';
import type { RegistryAuth } from '../../registry/types.ts';
import type { Plugin, Privilege } from '../plugins/config.ts';

export type { Plugin };

/** A plugin in a registry. */
export interface PluginSource {
  readonly remote: string;
  readonly auth?: RegistryAuth | undefined;
  readonly signal: AbortSignal;
}
export type Granted = readonly Omit<Privilege, 'Description'>[];

/** The managed plugins. A `reference` is a name, or the start of an ID. */
export interface Plugins {
  /** Records that cannot be read. Their files stay as they are. */
  readonly damages: readonly string[];
  list(): Plugin[];
  /** @throws SkeinError NotFound. */
  inspect(reference: string): Plugin;
  privileges(source: PluginSource): Promise<Privilege[]>;
  /** @param name of `nameOf`. */
  install(source: PluginSource, name: string, granted: Granted): AsyncGenerator<PullProgress>;
  create(name: string, archive: AsyncIterable<Uint8Array>): Promise<void>;
  upgrade(reference: string, source: PluginSource, granted: Granted): AsyncGenerator<PullProgress>;
  set(reference: string, words: readonly string[]): Promise<void>;
  /** Returns once the plugin answers. @param seconds the timeout of its calls; 0 for Docker's. */
  enable(reference: string, seconds: number): Promise<void>;
  disable(reference: string, options: { force: boolean }): Promise<void>;
  remove(reference: string, options: { force: boolean }): Promise<void>;
}

/** Only the runtime starts and stops the plugins. */
export interface OwnedPlugins extends Plugins {
  /** Reads the records, and begins to start the enabled plugins. Calls to them wait for that. */
  adopt(): Promise<void>;
  /** Ends the processes. The next daemon starts the enabled ones again. */
  stopAll(): Promise<void>;
}

export interface PluginState {
  readonly name: string;
  /** Undefined if it is not known to be a volume plugin. */
  readonly scope: 'local' | 'global' | undefined;
  /** Why it has not answered just now. */
  readonly fault?: string | undefined;
  /** A call to it has failed, and none has worked since. A slow answer does not count. */
  readonly isFaulty: boolean;
  /** It has volumes here, but is disabled, or has no socket. */
  readonly isMissing: boolean;
}
