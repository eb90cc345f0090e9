import { once, setMaxListeners } from 'node:events';
import type { Duplex } from 'node:stream';
import { leaderTimeoutMs, noLeader, type Replication } from '../../../replication/index.ts';

/** Knows who leads the swarm: this manager, with its services of type `S`, or another one. */
export class LeaderWatch<S> implements Disposable {
  readonly #replication: Replication;
  readonly #nodeId: string;
  readonly #changes = new EventTarget();
  readonly #unwatch: () => void;
  #services: S | undefined;

  constructor(replication: Replication, nodeId: string) {
    this.#replication = replication;
    this.#nodeId = nodeId;
    // Without a leader, the calls of all nodes wait here.
    setMaxListeners(0, this.#changes);
    this.#unwatch = replication.watch(() => this.#notify());
  }

  /** This manager's services while it leads. */
  get services(): S | undefined {
    return this.#services;
  }

  set services(services: S | undefined) {
    this.#services = services;
    this.#notify();
  }

  /** @returns who leads now; undefined if nobody does, or nobody knows. */
  now(): { readonly services: S } | { readonly nodeId: string } | undefined {
    if (this.#services !== undefined) return { services: this.#services };
    const { state, leaderId } = this.#replication;
    return state === 'following' && leaderId !== undefined && leaderId !== this.#nodeId
      ? { nodeId: leaderId }
      : undefined;
  }

  /** Waits until somebody leads. @throws RpcError with Docker's message if `signal` aborts first. */
  async find(signal: AbortSignal): Promise<{ readonly services: S } | { readonly nodeId: string }> {
    for (;;) {
      const found = signal.aborted ? undefined : this.now();
      if (found !== undefined) return found;
      if (signal.aborted) throw noLeader();
      await once(this.#changes, 'change', { signal }).catch(() => {});
    }
  }

  /**
   * Opens a connection to the leader. The attempt or the connection ends when another manager leads, or when nobody has led for
   * `patienceMs`: the host may be gone, which TCP notices after minutes.
   */
  async connect<Connection extends Duplex>(
    nodeId: string,
    signal: AbortSignal,
    open: (signal: AbortSignal) => Promise<Connection>,
    patienceMs = leaderTimeoutMs,
  ): Promise<Connection> {
    const ended = new AbortController();
    const replaced = this.#whileLeads(nodeId, patienceMs, ended.signal).then(() => ended.abort());
    try {
      const connection = await open(AbortSignal.any([signal, ended.signal]));
      connection.once('close', () => ended.abort());
      void replaced.then(() => connection.destroy());
      return connection;
    } catch (error) {
      ended.abort();
      throw error;
    }
  }

  /** Resolves when another manager leads than `nodeId`, when nobody has led for `patienceMs`, or when `signal` aborts. */
  async #whileLeads(nodeId: string, patienceMs: number, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const changed = once(this.#changes, 'change', { signal }).catch(() => {});
      const patience = AbortSignal.any([signal, AbortSignal.timeout(patienceMs)]);
      const found = await this.find(patience).catch(() => undefined);
      if (found === undefined || !('nodeId' in found) || found.nodeId !== nodeId) return;
      await changed;
    }
  }

  /** Calls `listener` whenever the leader may have changed. */
  onChange(listener: () => void): void {
    this.#changes.addEventListener('change', listener);
  }

  [Symbol.dispose](): void {
    this.#unwatch();
    this.#services = undefined;
  }

  #notify(): void {
    this.#changes.dispatchEvent(new Event('change'));
  }
}
