import { type Clock, newObjectId, RpcError, rpcInvalid, type Timer } from '../../../base/index.ts';
import {
  gracePeriods,
  heartbeatEpsilonMs,
  heartbeatGroup,
  overloadPeriods,
  registrationLimit,
  restartGracePeriods,
  stallMs,
} from '../model/sessions.ts';

/** A node's connection to the manager. */
export interface Connection {
  /** The address at which the gossip knows the node. */
  readonly address: string;
  /** Whether the node's daemon answers on this connection in time. Never rejects. */
  ping(): Promise<boolean>;
}

/** A node that has a session with this manager. */
export interface RegisteredNode extends Connection {
  readonly nodeId: string;
  readonly sessionId: string;
  /** Aborts when the session ends: replaced, expired, node removed, or manager stopped. */
  readonly ended: AbortSignal;
  /** Whether the leader was overloaded at the node's last heartbeat, or when it missed them. */
  readonly isPatient: boolean;
}

interface Entry extends RegisteredNode {
  readonly controller: AbortController;
  address: string;
  ping: () => Promise<boolean>;
  isPatient: boolean;
  expiry: Timer | undefined;
  /** Time of the last missed heartbeat in ms since the epoch, which also passes while the host is suspended. */
  expiresAt: number;
  /** Missed periods that end the session. */
  periods: number;
  /** Its heartbeats are due this long after each multiple of the period. */
  readonly offsetMs: number;
  windowStart: number;
  registrations: number;
}

export interface SessionTableOptions {
  readonly clock: Clock;
  /** The cluster's heartbeat period in milliseconds, read for each heartbeat. */
  readonly heartbeatPeriodMs: () => number;
  readonly isOverloaded: () => boolean;
  /** Called after a session without heartbeats was removed. */
  readonly expired: (nodeId: string) => void;
}

/** The registered nodes and their time limits. BOUNDED by the number of nodes: one entry per node. */
export class SessionTable {
  readonly #entries = new Map<string, Entry>();
  readonly #options: SessionTableOptions;

  constructor(options: SessionTableOptions) {
    this.#options = options;
  }

  /**
   * Opens a session and ends the node's previous one.
   * @throws RpcError Unavailable if the node registers too often.
   */
  register(nodeId: string, { address, ping }: Connection): RegisteredNode {
    const now = this.#options.clock.elapsed();
    const previous = this.#entries.get(nodeId);
    const sameWindow = previous !== undefined && now - previous.windowStart <= registrationLimit.periodMs;
    const registrations = sameWindow ? previous.registrations + 1 : 1;
    if (registrations > registrationLimit.count) {
      throw new RpcError('Unavailable', `node ${nodeId} exceeded rate limit count of registrations`);
    }
    if (previous !== undefined) this.#end(previous);
    const controller = new AbortController();
    const entry: Entry = {
      nodeId,
      address,
      ping,
      sessionId: newObjectId(),
      controller,
      ended: controller.signal,
      isPatient: this.#options.isOverloaded(),
      expiry: undefined,
      expiresAt: 0,
      periods: gracePeriods,
      offsetMs: previous?.offsetMs ?? Math.floor(this.#entries.size / heartbeatGroup.nodes) * heartbeatGroup.apartMs,
      windowStart: sameWindow ? previous.windowStart : now,
      registrations,
    };
    this.#entries.set(nodeId, entry);
    this.#arm(entry, this.#options.heartbeatPeriodMs());
    return entry;
  }

  /**
   * Finds the session of a call. A node that calls is alive, so each call counts as a heartbeat.
   * @throws RpcError NotFound `node not registered`, InvalidArgument `session invalid`.
   */
  get(nodeId: string, sessionId: string): RegisteredNode {
    const entry = this.#entry(nodeId, sessionId);
    this.#arm(entry, this.#options.heartbeatPeriodMs());
    return entry;
  }

  /**
   * Resumes a session over another connection. That counts as a heartbeat, too: on a slow machine, the next one takes
   * seconds to follow.
   * @returns undefined if the node has no such session.
   */
  resume(nodeId: string, sessionId: string, { address, ping }: Connection): RegisteredNode | undefined {
    const entry = this.#entries.get(nodeId);
    if (entry?.sessionId !== sessionId) return undefined;
    entry.isPatient = this.#options.isOverloaded();
    this.#arm(entry, this.#options.heartbeatPeriodMs());
    return Object.assign(entry, { address, ping });
  }

  all(): RegisteredNode[] {
    return [...this.#entries.values()];
  }

  /** Records a heartbeat. @returns the milliseconds until the next one is due. */
  heartbeat(nodeId: string, sessionId: string): { dueMs: number; isPatient: boolean } {
    const entry = this.#entry(nodeId, sessionId);
    const periodMs = this.#options.heartbeatPeriodMs();
    entry.isPatient = this.#options.isOverloaded();
    this.#arm(entry, periodMs);
    const shortestMs = Math.min(heartbeatEpsilonMs, periodMs / 2);
    const earliest = this.#options.clock.date() + shortestMs;
    const dueMs = shortestMs + periodMs - ((earliest + periodMs - (entry.offsetMs % periodMs)) % periodMs);
    return { dueMs, isPatient: entry.isPatient };
  }

  /** Gives the session a longer grace period, for as long as it lasts. */
  expectRestart(nodeId: string, sessionId: string): void {
    this.#entry(nodeId, sessionId).periods = restartGracePeriods;
  }

  /** @returns milliseconds until the node's heartbeats count as missed; 0 without a session. */
  graceMs(nodeId: string): number {
    const { clock, heartbeatPeriodMs } = this.#options;
    const rest = (this.#entries.get(nodeId)?.expiresAt ?? 0) - clock.date();
    // Somebody may have set the clock back.
    return Math.min(Math.max(0, rest), heartbeatPeriodMs() * gracePeriods);
  }

  /** Ends the node's session, if there is one. */
  end(nodeId: string): void {
    const entry = this.#entries.get(nodeId);
    if (entry === undefined) return;
    this.#entries.delete(nodeId);
    this.#end(entry);
  }

  /** Ends all sessions. @returns the IDs of their nodes. */
  endAll(): string[] {
    const nodeIds = [...this.#entries.keys()];
    for (const nodeId of nodeIds) this.end(nodeId);
    return nodeIds;
  }

  #entry(nodeId: string, sessionId: string): Entry {
    const entry = this.#entries.get(nodeId);
    if (entry === undefined) throw new RpcError('NotFound', 'node not registered');
    if (entry.sessionId !== sessionId) throw rpcInvalid('session invalid');
    return entry;
  }

  #end(entry: Entry): void {
    this.#options.clock.clearTimeout(entry.expiry);
    entry.controller.abort();
  }

  #arm(entry: Entry, periodMs: number): void {
    const { clock, isOverloaded, expired } = this.#options;
    clock.clearTimeout(entry.expiry);
    const graceMs = periodMs * Math.max(entry.periods, entry.isPatient ? overloadPeriods.grace : 0);
    entry.expiresAt = clock.date() + graceMs;
    /** A timer that is late shows that this manager stood still. */
    const after = (ms: number, action: () => void): void => {
      const dueAt = clock.date() + ms;
      entry.expiry = clock.setTimeout(
        () => (clock.date() - dueAt > stallMs ? this.#arm(entry, periodMs) : action()),
        ms,
      );
    };
    const expire = (): void => {
      if (!entry.isPatient && isOverloaded()) {
        entry.isPatient = true;
        this.#arm(entry, periodMs);
        return;
      }
      this.end(entry.nodeId);
      expired(entry.nodeId);
    };
    // A single timer would miss a standstill that ends just as the grace does.
    after(graceMs - periodMs, () => after(periodMs, expire));
  }
}
