import { warnerFor } from '../../base/input/files.ts';
import type { Context } from '../../cli/command/command.ts';
import type { LoadOptions } from '../../cli/commands/stack/flags.ts';
import { deprecatedOptions, explained, unsupportedOptions } from './options.ts';

/** One run of the loader: its options, and the parts of the files that it has left out. */
export class Reading {
  readonly context: Context;
  readonly options: LoadOptions;
  readonly compose: boolean;
  readonly #warned = new Set<string>();
  readonly #withheld = new Set<string>();
  readonly #ignored = new Set<string>();

  constructor(context: Context, options: LoadOptions) {
    this.context = context;
    this.options = options;
    this.compose = options.compose ?? false;
  }

  /** Prints each warning once, although `extends` reads a service many times. */
  warn(subject: string, message: string): void {
    const key = `${subject}: ${message}`;
    if (!this.#warned.has(key)) warnerFor(this.context, subject)(message);
    this.#warned.add(key);
  }

  /** Notes something that only takes effect with `--compose`. */
  withhold(what: string): void {
    this.#withheld.add(what);
  }

  /** Notes an option that `docker stack deploy` reports as ignored. */
  ignore(option: string): void {
    this.#ignored.add(option);
  }

  /** Prints the notes. */
  report(): void {
    const { err } = this.context;
    const unsupported = unsupportedOptions.filter((option) => this.#ignored.has(option)).sort();
    const deprecated = Object.keys(deprecatedOptions).filter((option) => this.#ignored.has(option));
    if (unsupported.length > 0) err.write(`Ignoring unsupported options: ${unsupported.join(', ')}\n\n`);
    if (deprecated.length > 0)
      err.write(`Ignoring deprecated options:\n\n${explained(deprecated, deprecatedOptions)}\n\n`);
    if (this.#withheld.size > 0)
      err.write(`WARNING: use --compose to apply these as well: ${[...this.#withheld].sort().join(', ')}\n`);
  }
}
