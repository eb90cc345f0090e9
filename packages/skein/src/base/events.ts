/** One event of `docker events`, in the engine API's terms. */
export interface EngineEvent {
  /** `container`, `network`, `service`, `node`, `image`, `daemon`, … */
  readonly type: string;
  /** `create`, `start`, `die`, `connect`, … */
  readonly action: string;
  readonly actor: { readonly id: string; readonly attributes: Readonly<Record<string, string>> };
  readonly scope: 'local' | 'swarm';
  /** Nanoseconds since the epoch. */
  readonly timeNano: bigint;
}

/** Number of past events that a late subscriber can request with `since` (moby daemon/events: eventsLimit). */
const keptEvents = 256;
const millisecond = 1_000_000n;

/** Delivers the engine's events to all listeners and keeps the latest ones. Listeners must not throw. */
export class EventBus {
  readonly #listeners = new Set<(event: EngineEvent) => void>();
  readonly #past: EngineEvent[] = [];

  /** Publishes an event with the current time. */
  publish(event: Omit<EngineEvent, 'timeNano'>): void {
    const now = BigInt(Date.now()) * millisecond;
    const last = this.#past.at(-1)?.timeNano ?? 0n;
    // Clients resume after the time of the last event that they saw, so no two events share one.
    const stamped: EngineEvent = { ...event, timeNano: last >= now && last < now + millisecond ? last + 1n : now };
    this.#past.push(stamped);
    if (this.#past.length > keptEvents) this.#past.shift();
    for (const listener of this.#listeners) listener(stamped);
  }

  /** @returns the kept events, oldest first. */
  past(): readonly EngineEvent[] {
    return this.#past;
  }

  /** Calls `listener` for each new event. @returns the function that unsubscribes it. */
  subscribe(listener: (event: EngineEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
