import { fileWarning, type Warn } from '../../base/input/files.ts';
import { Expansion } from './expansion.ts';
import { deprecatedOptions, explained, unsupportedOptions } from './options.ts';

export interface LoadOptions {
  /** Turns on everything that would change a stack which `docker stack deploy` accepts. */
  readonly compose?: boolean;
  readonly envFiles?: readonly string[];
  readonly profiles?: readonly string[];
  /** Takes precedence over the project's `name`. */
  readonly stack?: string | undefined;
  readonly skipInterpolation?: boolean;
}

/** The caller's inputs to the loader, apart from files. */
export interface Surroundings {
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Reads the file `-`. */
  readonly readInput: () => Promise<Buffer>;
  readonly warn: Warn;
}

/** One run of the loader: its options, and the parts of the files that it has left out. */
export class Reading {
  readonly surroundings: Surroundings;
  readonly options: LoadOptions;
  readonly compose: boolean;
  readonly expansion = new Expansion();
  /** Compose refuses these. One error names them all. */
  readonly mistakes = new Set<string>();
  readonly #warned = new Set<string>();
  readonly #withheld = new Set<string>();
  readonly #ignored = new Set<string>();

  constructor(surroundings: Surroundings, options: LoadOptions) {
    this.surroundings = surroundings;
    this.options = options;
    this.compose = options.compose ?? false;
  }

  /** Gives each warning once, although `extends` reads a service many times. */
  warn(subject: string, message: string): void {
    const key = `${subject}: ${message}`;
    if (!this.#warned.has(key)) this.surroundings.warn(fileWarning(subject, message));
    this.#warned.add(key);
  }

  /** Notes a mistake that Compose refuses, and that the loader can read past. */
  refuse(subject: string, message: string): void {
    this.mistakes.add(`${subject}: ${message}`);
  }

  /** Notes something that only takes effect with `--compose`. */
  withhold(what: string): void {
    this.#withheld.add(what);
  }

  /** Notes an option that `docker stack deploy` reports as ignored. */
  ignore(option: string): void {
    this.#ignored.add(option);
  }

  /** Passes the notes on as warnings. */
  report(): void {
    const { warn } = this.surroundings;
    const unsupported = unsupportedOptions.filter((option) => this.#ignored.has(option)).sort();
    const deprecated = Object.keys(deprecatedOptions).filter((option) => this.#ignored.has(option));
    if (unsupported.length > 0) warn(`Ignoring unsupported options: ${unsupported.join(', ')}\n`);
    if (this.#ignored.has('build'))
      warn('WARNING: a service with "build" runs its "image", so push that first. To build it here, use --compose');
    if (deprecated.length > 0) warn(`Ignoring deprecated options:\n\n${explained(deprecated, deprecatedOptions)}\n`);
    if (this.#withheld.size > 0)
      warn(`WARNING: use --compose to apply these as well: ${[...this.#withheld].sort().join(', ')}`);
  }
}
