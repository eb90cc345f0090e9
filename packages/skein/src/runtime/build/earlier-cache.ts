/**
 * The cache of 0.2.0 and earlier releases. It may have wrong layers, so no new image is built on them. But only this cache
 * can tell that a build is unchanged, and so that the image that services already run is still the result.
 */
import { readFile } from 'node:fs/promises';
import { errorText, type Logger, SerialQueue, SkeinError } from '../../base/index.ts';

/** Runs buildah with this cache as its storage. */
type Buildah = (words: readonly string[], signal: AbortSignal, environment?: object) => AsyncIterable<string>;

export interface Replay {
  /** Those of the real build. Later flags override earlier ones. */
  readonly words: (overrides: readonly string[]) => string[];
  readonly environment: object;
  readonly idFile: string;
}

export interface EarlierBuild {
  readonly id: string;
  /** buildah's output. */
  readonly lines: readonly string[];
  /** A step ran while the image had volumes, and its changes there may be lost. */
  readonly isDoubtful: boolean;
}

const never = new AbortController().signal;

export class EarlierCache {
  readonly #buildah: Buildah;
  readonly #logger: Logger;
  readonly #replays = new SerialQueue('the build cache of an earlier release');

  constructor(buildah: Buildah, logger: Logger) {
    this.#buildah = buildah;
    this.#logger = logger;
  }

  /** Runs no step, and leaves nothing behind. @returns undefined unless the cache has the whole build. */
  find(replay: Replay, signal: AbortSignal): Promise<EarlierBuild | undefined> {
    return this.#replays.run(async () => {
      const before = await this.#images();
      if (before.size === 0) return undefined;
      try {
        // Most builds fail the first attempt, which copies no base image. The second one notices a newer base.
        const found =
          (await this.#replay(replay, 'never', before, signal)) &&
          (await this.#replay(replay, 'always', before, signal));
        return found && { ...found, isDoubtful: await this.#ranWithVolumes(found.lines, signal) };
      } finally {
        await this.#removeAllBut(before);
      }
    });
  }

  async #replay({ words, environment, idFile }: Replay, pull: string, known: ReadonlySet<string>, signal: AbortSignal) {
    // With this runtime, a `RUN` that is not in the cache ends the build.
    const overrides = ['--runtime', 'false', '--network', 'none', `--pull=${pull}`];
    try {
      const lines = await this.#run(words(overrides), signal, environment);
      const id = (await readFile(idFile, 'utf8')).trim();
      return known.has(id) ? { id, lines } : undefined;
    } catch (error) {
      if (signal.aborted || !(error instanceof SkeinError)) throw error;
      this.#logger.debug({ reason: errorText(error) }, 'the cache of an earlier release does not have a build');
      return undefined;
    }
  }

  async #run(...call: Parameters<Buildah>): Promise<string[]> {
    const lines: string[] = [];
    for await (const line of this.#buildah(...call)) lines.push(line);
    return lines;
  }

  async #ranWithVolumes(lines: readonly string[], signal: AbortSignal): Promise<boolean> {
    let isRun = false;
    for (const line of lines) {
      const [, step] = /^(?:\[\d+\/\d+\] )?STEP \S+ (\w+)/.exec(line) ?? [];
      if (step !== undefined) isRun = step.toUpperCase() === 'RUN';
      const [, id] = /^--> Using cache (\w+)/.exec(line) ?? [];
      if (!isRun || id === undefined) continue;
      const words = ['inspect', '--type', 'image', '--format', 'volumes {{len .OCIv1.Config.Volumes}}', id];
      if (!(await this.#run(words, signal)).includes('volumes 0')) return true;
    }
    return false;
  }

  /** @returns the IDs, also of the steps, the newest first. */
  async #images(): Promise<Set<string>> {
    const lines = await this.#run(['images', '--all', '--no-trunc', '--format', '{{.ID}}'], never);
    return new Set(lines.flatMap((line) => /^sha256:\w+/.exec(line) ?? []));
  }

  async #removeAllBut(kept: ReadonlySet<string>): Promise<void> {
    let present = await this.#images();
    for (const id of present.difference(kept)) {
      // The removal of an image takes its steps along.
      if (!present.has(id)) continue;
      await this.#run(['rmi', '--force', id.slice('sha256:'.length)], never);
      present = await this.#images();
    }
  }
}
