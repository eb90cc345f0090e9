/** Listeners by node, so that a commit only reaches the calls that it concerns. BOUNDED by the open calls. */
export class NodeListeners<L> {
  readonly #listeners = new Map<string, Set<L>>();

  /** @returns a function that removes the listener. */
  add(nodeId: string, listener: L): () => void {
    const listeners = this.#listeners.getOrInsert(nodeId, new Set()).add(listener);
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#listeners.delete(nodeId);
    };
  }

  of(nodeId: string): Iterable<L> {
    return this.#listeners.get(nodeId) ?? [];
  }

  *all(): Iterable<L> {
    for (const listeners of this.#listeners.values()) yield* listeners;
  }
}
