/** Remembers which image came from which sources. That outlasts the cache, which Skein empties when the disk fills. */
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import * as z from 'zod';
import { type Logger, SerialQueue } from '../../base/index.ts';
import {
  DamagedState,
  damagedSuffix,
  json,
  readStored,
  removeDurably,
  renameDurably,
  writeDurably,
} from '../../base/state/index.ts';

const maximumResults = 2_000;
/** The oldest first. */
const shape = z.array(z.looseObject({ fingerprint: z.string(), image: z.string() }));

export class BuildResults {
  readonly #path: string;
  readonly #logger: Logger;
  readonly #writes = new SerialQueue('the results of builds');

  constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#logger = logger;
  }

  /** @returns the ID of an image, which may have been removed since. */
  find(fingerprint: string): string | undefined {
    return this.#read().find((result) => result.fingerprint === fingerprint)?.image;
  }

  note(fingerprint: string, image: string): Promise<void> {
    return this.#writes.run(async () => {
      const others = this.#read().filter((result) => result.fingerprint !== fingerprint);
      await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 });
      await writeDurably(this.#path, JSON.stringify([...others, { fingerprint, image }].slice(-maximumResults)));
    });
  }

  forget(): Promise<void> {
    return this.#writes.run(async () => removeDurably(this.#path));
  }

  #read(): z.infer<typeof shape> {
    try {
      return readStored(this.#path, json(shape), 'nothing is needed: deployments build their images again') ?? [];
    } catch (error) {
      if (!(error instanceof DamagedState)) throw error;
      renameDurably(this.#path, this.#path + damagedSuffix);
      this.#logger.warn({ err: error }, 'set the damaged results of builds aside');
      return [];
    }
  }
}
