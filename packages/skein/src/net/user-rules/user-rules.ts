/** Follows the rules of other programs on this host. */
import { legacyTablesDigest, type NetworkNamespace } from '@skein/netlink';
import { errorText, everyTick, type Logger } from '../../base/index.ts';
import { Ruleset, TableWatch } from '../nftables/index.ts';
import { readFirewall } from './read.ts';
import type { Firewall } from './rule.ts';

/** The kernel does not report changes of iptables-legacy. */
const pollMs = 1_000;
/** Rules that could not be read are tried again after this time. */
const retryMs = 10_000;
/** A firewall that changes all the time gets a tenth of the daemon's time: a reading is followed by nine times its duration. */
const pauseFactor = 9;

interface Reading {
  readonly firewall: Firewall;
  readonly legacy: string;
  readonly time: number;
}

export class UserRules implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #logger: Logger;
  readonly #ruleset: Ruleset;
  readonly #parts = new DisposableStack();
  /** BOUNDED by the components that publish ports. */
  readonly #listeners = new Set<() => void>();
  /** Undefined if nobody has asked since the last change. So a host without published ports reads nothing. */
  #reading: Reading | undefined;
  #pausesUntil = 0;

  constructor(host: NetworkNamespace, logger: Logger) {
    this.#host = host;
    this.#logger = logger;
    this.#ruleset = this.#parts.use(new Ruleset(host));
    const repair = (): boolean => {
      this.#check();
      return false;
    };
    this.#parts.use(new TableWatch(logger)).keep({ repair }, 'of other programs');
    this.#parts.use(everyTick(pollMs, repair));
  }

  /** @returns the same object until the rules change. */
  current(): Firewall {
    if (this.#reading === undefined) return this.#read();
    if (!this.#isStale(this.#reading)) return this.#reading.firewall;
    // The other users still have the former rules.
    queueMicrotask(() => this.announce());
    return this.#read();
  }

  /** Calls `listener` when answers from `current` may be outdated. @returns a function that ends this. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Calls the listeners. Their answers also depend on the host's links and addresses. */
  announce(): void {
    for (const listener of this.#listeners) {
      try {
        listener();
      } catch (error) {
        this.#logger.error({ error: errorText(error) }, "cannot follow a change of the host's firewall");
      }
    }
  }

  [Symbol.dispose](): void {
    this.#listeners.clear();
    this.#parts.dispose();
  }

  #check(): void {
    if (this.#reading === undefined || performance.now() < this.#pausesUntil || !this.#isStale(this.#reading)) return;
    this.#reading = undefined;
    this.announce();
  }

  #isStale({ firewall, legacy, time }: Reading): boolean {
    if (firewall.unread.length > 0 && performance.now() > time + retryMs) return true;
    return !this.#ruleset.isVerified || this.#legacyDigest() !== legacy;
  }

  #read(): Firewall {
    const start = performance.now();
    this.#ruleset.watch();
    // Both come first, so that the next check notices changes during the reading.
    this.#ruleset.verify(this.#ruleset.generation());
    const legacy = this.#legacyDigest();
    const firewall = readFirewall(this.#host);
    const time = performance.now();
    this.#reading = { firewall, legacy, time };
    this.#pausesUntil = time + pauseFactor * (time - start);
    return firewall;
  }

  /** An error counts as a change, and the reading reports it if it lasts. */
  #legacyDigest(): string {
    try {
      return legacyTablesDigest(this.#host, 'ipv4') + legacyTablesDigest(this.#host, 'ipv6');
    } catch (error) {
      return errorText(error);
    }
  }
}
