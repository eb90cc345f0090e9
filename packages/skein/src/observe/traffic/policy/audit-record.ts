/** The connections that this host has audited, for `skein policy suggest`. They outlast the daemon. */
import * as z from 'zod';
import { errorText, type Logger } from '../../../base/index.ts';
import { type Attempt, auditedIn, isInternet, portProtocols, type RuleSet } from '../../../base/policy/index.ts';
import { DamagedState, json, readStored, removeDurably, writeDurablySync } from '../../../base/state/index.ts';

/** A week and a day, so that the record includes a weekly job. */
const keptMs = 8 * 24 * 3_600_000;
/** The limit for one client keeps a port scan from filling the record. */
const limits = { all: 10_000, ofClient: 1_000 } as const;
/** A new connection is saved soon. The time at which a known one was last seen can wait. */
const saveDelayMs = { news: 5_000, times: 3_600_000 } as const;

const member = z.object({ name: z.string(), stack: z.string(), standalone: z.boolean() });
const atPort = z.object({ protocol: z.enum([...portProtocols, 'icmp', 'other']), port: z.number() });
const attemptShape = z.union([
  atPort.extend({ networkId: z.string(), client: member, server: member }),
  atPort.extend({ service: z.string(), address: z.string(), isHost: z.boolean() }),
]);
const storedShape = z.object({
  since: z.record(z.string(), z.number()),
  fullAt: z.number(),
  seen: z.array(z.object({ key: z.string(), attempt: attemptShape, last: z.number() })),
});

/** A node's record for some services and networks. Times are in ms since the epoch. */
export const auditShape = z.object({
  /** By `Audited.key`: since when this node has audited it. */
  since: z.record(z.string(), z.number()),
  /** When a connection last did not fit into the record; 0 for never. */
  fullAt: z.number(),
  attempts: z.array(attemptShape),
});
export type Audit = z.infer<typeof auditShape>;

export class AuditRecord {
  readonly #file: string;
  readonly #logger: Logger;
  /** BOUNDED by `limits`. */
  readonly #seen = new Map<string, { attempt: Attempt; last: number }>();
  #since = new Map<string, number>();
  #fullAt = 0;
  #saveAt = Number.POSITIVE_INFINITY;

  constructor(file: string, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
    try {
      const stored = readStored(file, json(storedShape), 'audit again');
      for (const { key, attempt, last } of stored?.seen ?? []) this.#seen.set(key, { attempt, last });
      this.#since = new Map(Object.entries(stored?.since ?? {}));
      this.#fullAt = stored?.fullAt ?? 0;
    } catch (error) {
      if (!(error instanceof DamagedState)) throw error;
      logger.warn({ error: errorText(error) }, 'the record of audited connections begins again');
    }
  }

  /** Adds the attempts of the last seconds, and notes which audits have begun or ended. */
  add(rules: RuleSet, attempts: readonly Attempt[], now: number): void {
    const since = new Map(auditedIn(rules).map(({ key }) => [key, this.#since.get(key) ?? now]));
    if (since.size !== this.#since.size || since.keys().some((key) => !this.#since.has(key)))
      this.#saveBy(now + saveDelayMs.news);
    this.#since = since;
    for (const [key, { last }] of this.#seen) {
      if (now - last <= keptMs) continue;
      this.#seen.delete(key);
      // If the clock was only ahead, the record must not claim the period that it has forgotten.
      for (const [audited, time] of since) since.set(audited, Math.max(time, last));
      this.#saveBy(now + saveDelayMs.times);
    }
    this.#insert(rules, attempts, now);
    if (now >= this.#saveAt) this.save(now);
  }

  #insert(rules: RuleSet, attempts: readonly Attempt[], now: number): void {
    if (attempts.length === 0) return;
    const counts = new Map<string, number>();
    const count = (client: string) => counts.set(client, (counts.get(client) ?? 0) + 1);
    for (const { attempt } of this.#seen.values()) count(clientOf(attempt));
    for (const attempt of attempts) {
      const [key, client] = [keyOf(rules, attempt), clientOf(attempt)];
      const isNew = !this.#seen.has(key);
      const fits = !isNew || (this.#seen.size < limits.all && (counts.get(client) ?? 0) < limits.ofClient);
      const isNews = fits ? isNew : now - this.#fullAt > keptMs;
      this.#saveBy(now + (isNews ? saveDelayMs.news : saveDelayMs.times));
      if (!fits) this.#fullAt = now;
      else this.#seen.set(key, { attempt: attemptShape.parse(attempt), last: now });
      if (fits && isNew) count(client);
    }
  }

  /** @param keys see `Audited.key`. */
  about(keys: readonly string[], now: number): Audit {
    const wanted = new Set(keys);
    const concerns = (attempt: Attempt) =>
      'client' in attempt
        ? wanted.has(attempt.server.name) || wanted.has(attempt.networkId)
        : wanted.has(attempt.service);
    const since = [...this.#since].filter(([key]) => wanted.has(key));
    return {
      since: Object.fromEntries(since.map(([key, time]) => [key, Math.max(time, now - keptMs)])),
      fullAt: now - this.#fullAt > keptMs ? 0 : this.#fullAt,
      attempts: [...this.#seen.values()].map(({ attempt }) => attempt).filter(concerns),
    };
  }

  /** Forgets everything, because the host has left the swarm. */
  clear(): void {
    this.#seen.clear();
    this.#since.clear();
    this.#fullAt = 0;
    this.#saveAt = Number.POSITIVE_INFINITY;
    removeDurably(this.#file);
  }

  /** Writes the file if something has changed. */
  save(now: number): void {
    if (this.#saveAt === Number.POSITIVE_INFINITY) return;
    const seen = [...this.#seen].map(([key, entry]) => ({ key, ...entry }));
    try {
      writeDurablySync(
        this.#file,
        JSON.stringify({ since: Object.fromEntries(this.#since), fullAt: this.#fullAt, seen }),
      );
      this.#saveAt = Number.POSITIVE_INFINITY;
    } catch (error) {
      this.#saveAt = now + saveDelayMs.times;
      this.#logger.warn({ error: errorText(error) }, 'could not save the record of audited connections');
    }
  }

  #saveBy(time: number): void {
    this.#saveAt = Math.min(this.#saveAt, time);
  }
}

const clientOf = (attempt: Attempt): string => ('client' in attempt ? attempt.client.name : attempt.service);

/** One address stands for the whole internet, as in the suggested label. */
function keyOf(rules: RuleSet, attempt: Attempt): string {
  const server =
    'client' in attempt
      ? `${attempt.networkId}/${attempt.server.name}`
      : attempt.isHost
        ? 'host'
        : isInternet(rules, attempt.address)
          ? 'internet'
          : attempt.address;
  return `${clientOf(attempt)} ${server} ${attempt.protocol} ${attempt.port}`;
}
