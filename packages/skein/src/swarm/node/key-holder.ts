import { isLocked, ManagerKeys, parseUnlockKey, removeKeys } from '../keys/index.ts';

/** The keys of this host's manager. They are opened once, by the first who needs them. */
export class KeyHolder {
  readonly #directory: string;
  #keys: ManagerKeys | undefined;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Whether the manager's files wait for `unlock`. */
  get isLocked(): boolean {
    return this.#keys === undefined && isLocked(this.#directory);
  }

  /** @throws SkeinError InvalidArgument for a malformed key, Unauthenticated for a wrong one. */
  unlock(key: string): void {
    this.#keys = ManagerKeys.open(this.#directory, parseUnlockKey(key));
  }

  /** Creates the first key if there is none. */
  open(): ManagerKeys {
    this.#keys ??= ManagerKeys.open(this.#directory);
    return this.#keys;
  }

  /** Deletes the keys of a node that is no longer a manager. */
  remove(): void {
    this.#keys = undefined;
    removeKeys(this.#directory);
  }
}
