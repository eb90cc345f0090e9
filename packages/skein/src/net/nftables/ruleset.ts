/** Tells Skein's own changes of a namespace's nftables ruleset from those of other programs. */
import { type NetworkNamespace, type NftFamily, RulesetGeneration, watchRuleset } from '@skein/netlink';

/** The part that all users of a namespace share, so that it costs two descriptors at most. */
interface Shared {
  readonly generation: RulesetGeneration;
  readonly users: Set<Ruleset>;
  watch: Disposable | undefined;
  /** Each transaction up to this generation was Skein's own, or has been announced. */
  explained: number | undefined;
}

/** By the inode of the namespace. BOUNDED by this host's containers and networks. */
const namespaces = new Map<bigint, Shared>();
/** BOUNDED by the keepers of tables. */
const listeners = new Set<() => void>();

/** Calls `listener` when a table of this process may need a repair. @returns a function that stops the calls. */
export function onSuspicion(listener: () => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

/** Announces that a table may need a repair. */
export function raiseSuspicion(): void {
  for (const listener of listeners) listener();
}

/** One user's view of a ruleset. The namespace must stay open until it is disposed. */
export class Ruleset implements Disposable {
  readonly #namespace: NetworkNamespace;
  readonly #shared: Shared;
  /** The last generation in which this user's rules were correct. */
  #verified: number | undefined;

  constructor(namespace: NetworkNamespace) {
    this.#namespace = namespace;
    this.#shared = namespaces.get(namespace.inode) ?? {
      generation: RulesetGeneration.open(namespace),
      users: new Set(),
      watch: undefined,
      explained: undefined,
    };
    this.#shared.users.add(this);
    namespaces.set(namespace.inode, this.#shared);
  }

  /** Whether no other program has changed the ruleset since this user's rules were correct. */
  get isVerified(): boolean {
    return this.generation() === this.#verified;
  }

  generation(): number {
    return this.#open.generation.read();
  }

  hasTable(table: { readonly family: NftFamily; readonly name: string }): boolean {
    return this.#open.generation.hasTable(table);
  }

  tableHandle(table: { readonly family: NftFamily; readonly name: string }): bigint | undefined {
    return this.#open.generation.tableHandle(table);
  }

  /** Records that this user's rules were correct in a generation. Undefined means that they have to be read again. */
  verify(generation: number | undefined): void {
    this.#verified = generation;
  }

  /** Announces the changes of other programs from now on. Safe to repeat, which also replaces a socket that has failed. */
  watch(): void {
    const shared = this.#open;
    if (shared.watch !== undefined) return;
    shared.watch = watchRuleset(this.#namespace, {
      changed: () => {
        if (!isExplained(shared)) raiseSuspicion();
      },
      failed: () => {
        stopWatching(shared);
        raiseSuspicion();
      },
    });
    shared.explained = this.generation();
  }

  /**
   * Runs one of Skein's transactions. All rules that were correct before it stay so.
   * @returns the new generation, or undefined if this was not the only transaction.
   */
  transact(transaction: () => void): number | undefined {
    const before = this.generation();
    transaction();
    const after = this.generation();
    if (after !== before + 1) return undefined;
    if (this.#shared.explained === before) this.#shared.explained = after;
    for (const user of this.#shared.users) if (user.#verified === before) user.#verified = after;
    return after;
  }

  [Symbol.dispose](): void {
    const shared = this.#shared;
    if (!shared.users.delete(this) || shared.users.size > 0) return;
    namespaces.delete(this.#namespace.inode);
    stopWatching(shared);
    shared.generation[Symbol.dispose]();
  }

  get #open(): Shared {
    if (!this.#shared.users.has(this)) throw new TypeError('the ruleset is closed');
    return this.#shared;
  }
}

function stopWatching(shared: Shared): void {
  shared.watch?.[Symbol.dispose]();
  shared.watch = undefined;
}

/** @returns whether nothing is left to announce. The caller announces the rest. */
function isExplained(shared: Shared): boolean {
  const { explained } = shared;
  try {
    shared.explained = shared.generation.read();
  } catch {
    // The repair meets the same error, and logs it.
    return false;
  }
  return shared.explained === explained;
}
