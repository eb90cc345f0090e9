/** The leader's loop that orders and renews certificates (docs/adr/0034-https.md). */
import { create } from '@bufbuild/protobuf';
import { delay, errorText, unlessAborted } from '../../../../base/index.ts';
import {
  type NameRecord,
  type NameRecord_Order,
  NameRecord_OrderSchema,
  type Task,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, StoreEvent } from '../../../store/index.ts';
import { Earliest, type LoopContext, type LoopTask } from '../../model/loop.ts';
import { isServing } from '../../model/tasks.ts';
import { readCertificate } from './certificate.ts';
import { findProxy, isProxyTask } from './proxy.ts';
import {
  accountKeyOf,
  changeRecord,
  deleteRecords,
  isRecordEvent,
  newKey,
  recordedNames,
  recordOf,
} from './records.ts';
import { failureAfter, keptUntil, nextOrderAt, type Setback } from './schedule.ts';
import { type Settings, settingsOf } from './settings.ts';
import { claimsOf, namesOf } from './sites.ts';
import { type Authority, type HttpProxies, type OpenAuthority, Refusal } from './types.ts';

const ordersAtOnce = 8;
/** For one round of orders. An order that takes longer is continued in a later one. */
const roundMs = 120_000;
const polls = { firstMs: 250, longestMs: 3_000 } as const;
/** Timers do not follow the clock when it is set, or when the host sleeps. */
const longestSleepMs = 3_600_000;
/** After a round whose results could not be stored. */
const unstoredPauseMs = 60_000;
/** A clock that is far ahead would find each new certificate due. Let's Encrypt issues five for a name in a week. */
const wrongClockPauseMs = 2 * 24 * 3_600_000;

export interface IssuerOptions extends LoopContext {
  readonly httpProxies?: (() => HttpProxies) | undefined;
  readonly openAuthority?: OpenAuthority;
}

/** A swarm without the label never loads the library. */
const openAcme: OpenAuthority = async (...request) => (await import('./authority.ts')).openAuthority(...request);

export class Issuer implements LoopTask, AsyncDisposable {
  readonly name = 'certificates';
  readonly #options: IssuerOptions;
  readonly #closing = new AbortController();
  #round: Promise<void> | undefined;
  #pausedUntil = 0;

  constructor(options: IssuerOptions) {
    this.#options = options;
  }

  notice(events: readonly StoreEvent[]): boolean {
    return events.some(
      (event) =>
        event.table === 'service' ||
        event.table === 'cluster' ||
        isRecordEvent(event) ||
        (event.table === 'task' && isProxyTask(event.object as Task)),
    );
  }

  run(): number | undefined {
    const { store, clock } = this.#options;
    const now = clock.date();
    if (this.#round !== undefined) return now + polls.longestMs;
    if (now < this.#pausedUntil) return this.#pausedUntil;
    const next = new Earliest();
    const isDue = (at: number): boolean => {
      next.add(Math.min(at, now + longestSleepMs));
      return at <= now;
    };
    const { due, unused } = store.view((tx) => {
      const [settings, names] = [settingsOf(tx), orderedNames(tx)];
      return {
        // Without a proxy, nobody would answer the challenges.
        due: hasProxy(tx) ? [...names].filter((name) => isDue(nextOrderAt(recordOf(tx, name), settings))) : [],
        unused: recordedNames(tx).filter((name) => !names.has(name) && isDue(keptUntil(recordOf(tx, name)))),
      };
    });
    // Each deletion leads to another run.
    if (unused.length > 0) store.update((tx) => deleteRecords(tx, unused.slice(0, 500)));
    if (due.length > 0)
      this.#round = this.#runRound(due.slice(0, ordersAtOnce)).finally(() => {
        this.#round = undefined;
      });
    return next.time;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#round;
  }

  /** Never rejects. */
  async #runRound(names: readonly string[]): Promise<void> {
    const { store, clock, logger, httpProxies, openAuthority = openAcme } = this.#options;
    const [settings, accountKey] = store.view((tx) => [settingsOf(tx), accountKeyOf(tx)] as const);
    const ended = new AbortController();
    const timer = clock.setTimeout(() => ended.abort(new Error(`no result within ${roundMs / 1000} s`)), roundMs);
    const signal = AbortSignal.any([this.#closing.signal, ended.signal]);
    const opening = openAuthority({ settings, accountKey, proxies: httpProxies?.() }, signal);
    const attempts = names.map(async (name) => {
      try {
        await unlessAborted(
          opening.then((authority) => this.#order(name, authority, settings, signal)),
          signal,
        );
      } catch (error) {
        if (this.#closing.signal.aborted) return;
        this.#fail(name, settings, setbackOf(error, settings, clock.date()));
      }
    });
    for (const result of await Promise.allSettled(attempts)) {
      if (result.status === 'fulfilled') continue;
      logger.error({ err: result.reason }, 'could not store the result of an order for a certificate');
      this.#pausedUntil = clock.date() + unstoredPauseMs;
    }
    clock.clearTimeout(timer);
    ended.abort();
  }

  async #order(name: string, authority: Authority, settings: Settings, signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#options;
    const since = store.losses;
    const { order: begun } = store.view((tx) => recordOf(tx, name));
    const order =
      begun?.authority === settings.authority
        ? begun
        : create(NameRecord_OrderSchema, {
            authority: settings.authority,
            url: await authority.begin(name),
            key: newKey(),
          });
    signal.throwIfAborted();
    if (order !== begun) this.#change(name, { order });
    // The next leader has to know the order before it can yield a certificate.
    await store.settled(since);
    let isSubmitted = false;
    for (let pauseMs: number = polls.firstMs; ; pauseMs = Math.min(2 * pauseMs, polls.longestMs)) {
      signal.throwIfAborted();
      const { chain, invalid, submit } = await authority.advance(order);
      signal.throwIfAborted();
      if (chain !== undefined) return this.#keep(name, order, chain, settings);
      if (invalid !== undefined) return this.#fail(name, settings, failedValidation(name, invalid));
      if (submit && !isSubmitted) await submit();
      isSubmitted ||= submit !== undefined;
      await delay(clock, pauseMs, signal);
    }
  }

  #keep(name: string, { key, authority }: NameRecord_Order, chain: string, settings: Settings): void {
    const { store, clock, logger } = this.#options;
    const certificate = readCertificate(`${chain}\n${key}`);
    if (typeof certificate === 'string' || !certificate.covers(name))
      throw new Refusal('the authority has sent a certificate for another key or name', true);
    this.#change(name, { key, chain, authority, order: undefined, failure: undefined, isRequested: false });
    const [until, now] = [new Date(certificate.until).toISOString(), clock.date()];
    logger.info({ name, until }, 'got a certificate');
    if (store.view((tx) => nextOrderAt(recordOf(tx, name), settings)) > now) return;
    const text = `the new certificate ends at ${until}, and is due already: check the clock of the leader`;
    const pauseMs = Math.min(wrongClockPauseMs, certificate.until - certificate.from);
    this.#fail(name, settings, { text, retryAfterMs: now + pauseMs });
  }

  #fail(name: string, settings: Settings, setback: Setback): void {
    const { store, clock, logger } = this.#options;
    logger.warn({ name, error: setback.text }, 'could not get a certificate');
    const failure = store.view((tx) => failureAfter(recordOf(tx, name), settings, setback, clock.date()));
    this.#change(name, { failure, isRequested: false, ...(setback.endsOrder && { order: undefined }) });
  }

  #change(name: string, change: Partial<NameRecord>): void {
    this.#options.store.update((tx) => changeRecord(tx, name, change));
  }
}

/** @returns the names without a certificate of their own. */
export const orderedNames = (tx: ReadTransaction): Set<string> =>
  new Set([...namesOf(claimsOf(tx))].flatMap(([name, own]) => (own ? [] : name)));

const hasProxy = (tx: ReadTransaction): boolean => {
  const proxy = findProxy(tx);
  return proxy !== undefined && tx.tasksByService(proxy.id).some(isServing);
};

const failedValidation = (name: string, why: string): Setback => ({
  text: `the authority could not reach ${name}: ${why}`,
  isValidation: true,
  endsOrder: true,
});

function setbackOf(error: unknown, { authority }: Settings, now: number): Setback {
  if (error instanceof Refusal)
    return {
      text: error.message,
      endsOrder: error.isFinal,
      ...(error.retryMs !== undefined && { retryAfterMs: now + error.retryMs }),
    };
  // `fetch` only says that it has failed.
  const cause = error instanceof TypeError && error.cause ? error.cause : error;
  const text = errorText(cause).replace(
    /; if the root CA .*/,
    '. If it has a root of its own, set --https-authority-root',
  );
  return { text: `the leader could not use the authority ${authority}: ${text}` };
}
