import { CommandError } from '../../../base/command-error.ts';

export const defaultDetachKeys = 'ctrl-p,ctrl-q';

/** The code of an ASCII control character is that of the letter without its upper bits. */
const controlMask = 0x1f;

/** Parses keys in docker's notation: letters, or `ctrl-` with a letter or one of `@ ^ [ , _`. @returns their bytes. */
export function parseDetachKeys(text: string): number[] {
  return text.split(/,(?!$)/).map((key) => {
    if ([...key].length === 1) return key.charCodeAt(0);
    const control = /^ctrl-([a-zA-Z@^[\\\],_])$/.exec(key)?.[1];
    if (!control) throw new CommandError(`Unknown character: '${key}'`);
    return control.toUpperCase().charCodeAt(0) & controlMask;
  });
}

/** Detects the detach keys in the input. Holds back input that may be part of them. */
export class DetachWatcher {
  readonly #keys: readonly number[];
  /** Number of consecutive keys seen so far. */
  #seen = 0;

  constructor(keys: string) {
    this.#keys = parseDetachKeys(keys || defaultDetachKeys);
  }

  /** @returns the input to pass on, and whether the key sequence is complete. */
  feed(chunk: Uint8Array): { forward: Uint8Array; detach: boolean } {
    const forward: number[] = [];
    for (const byte of chunk) {
      if (byte !== this.#keys[this.#seen]) {
        forward.push(...this.#keys.slice(0, this.#seen));
        this.#seen = 0;
      }
      if (byte !== this.#keys[this.#seen]) {
        forward.push(byte);
        continue;
      }
      this.#seen++;
      if (this.#seen === this.#keys.length) return { forward: Uint8Array.from(forward), detach: true };
    }
    return { forward: Uint8Array.from(forward), detach: false };
  }
}
