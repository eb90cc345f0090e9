/** The settings of a running daemon. SIGHUP reads the configuration file again, as with dockerd. */
import { type EventBus, errorText, type Logger, SerialQueue } from '../base/index.ts';
import type { ContainerDefaults } from '../runtime/container/index.ts';
import { type ConfigurationSource, reloadSettings, type Settings } from './configuration/index.ts';
import { checkSettings, containerDefaults } from './translate.ts';

export interface LiveSettingsOptions {
  readonly source: ConfigurationSource;
  /** Checked settings. */
  readonly settings: Settings;
  readonly events: EventBus;
  readonly logger: Logger;
  /** For the event. */
  readonly engine: { readonly id: string; readonly name: string };
}

type Apply = (settings: Settings) => void | Promise<void>;

export class LiveSettings implements Disposable {
  readonly #options: LiveSettingsOptions;
  readonly #reload = (): void => this.reload();
  readonly #followers = new Set<Apply>();
  readonly #queue = new SerialQueue('the reloaded settings');
  #current: Settings;
  /** Kept, because their files may disappear later. */
  #defaults: ContainerDefaults;

  constructor(options: LiveSettingsOptions) {
    this.#options = options;
    this.#current = options.settings;
    this.#defaults = containerDefaults(options.settings);
    process.on('SIGHUP', this.#reload);
  }

  get current(): Settings {
    return this.#current;
  }

  get defaults(): ContainerDefaults {
    return this.#defaults;
  }

  /** For a part that does not read `current` each time. Calls `apply` now, and after each reload. */
  async follow(apply: Apply): Promise<Disposable> {
    await this.#queue.run(async () => {
      await apply(this.#current);
      this.#followers.add(apply);
    });
    return { [Symbol.dispose]: () => void this.#followers.delete(apply) };
  }

  /** An invalid file changes nothing. */
  reload(): void {
    const { source, events, logger, engine } = this.#options;
    try {
      const { settings, needRestart } = reloadSettings(source, this.#current);
      checkSettings(settings);
      this.#defaults = containerDefaults(settings);
      this.#current = settings;
      for (const apply of this.#followers)
        this.#queue
          .run(async () => apply(this.#current))
          .catch((error: unknown) => logger.error({ error: errorText(error) }, 'cannot apply the reloaded settings'));
      logger.info('configuration reloaded');
      if (needRestart.length > 0) logger.warn({ keys: needRestart }, 'these settings need a restart of the daemon');
    } catch (error) {
      logger.error({ error: errorText(error) }, 'cannot reload the configuration; the previous one stays in use');
      return;
    }
    const attributes = { name: engine.name };
    events.publish({ type: 'daemon', action: 'reload', actor: { id: engine.id, attributes }, scope: 'local' });
  }

  [Symbol.dispose](): void {
    process.off('SIGHUP', this.#reload);
  }
}
