/**
 * Allows each node one call of a kind. A new call ends the one before it, which a lost connection may have left behind.
 * BOUNDED by the number of nodes.
 */
export class LatestCalls {
  readonly #calls = new Map<string, AbortController>();

  /** @returns a signal that aborts when the node begins another call. Disposing it ends the registration. */
  begin(nodeId: string): Disposable & { readonly replaced: AbortSignal } {
    const controller = new AbortController();
    this.#calls.get(nodeId)?.abort();
    this.#calls.set(nodeId, controller);
    return {
      replaced: controller.signal,
      [Symbol.dispose]: () => {
        if (this.#calls.get(nodeId) === controller) this.#calls.delete(nodeId);
      },
    };
  }
}
