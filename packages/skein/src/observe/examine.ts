/** Asks all nodes for their facts, and reports what is wrong. */
import { setTimeout as sleep } from 'node:timers/promises';
import { quotesUnfiltered, withoutQuotation } from '../base/containers/evidence.ts';
import { errorText, hasCode, invalid, SkeinError, withTimeout } from '../base/index.ts';
import { isOutdatedVersion } from '../base/swarmkit/features.ts';
import type { Queries } from '../swarm/rpc/queries.ts';
import type { JsonValue, QueriedNode } from '../swarm/rpc/types.ts';
import { type Order, plannedExperiments } from './doctor/experiments.ts';
import {
  type CheckName,
  type ClusterFacts,
  type DoctorReport,
  factsVersion,
  type HostFacts,
  type HostRecords,
  isProblem,
  type NetworkRecord,
  type NodeFacts,
  preventsPass,
  reportOn,
  type Snapshot,
} from './doctor/index.ts';
import type { Experiment } from './model/connection-facts.ts';
import { experimentsQuestion } from './model/connection-facts.ts';
import type { HostCondition } from './model/host.ts';

const questions = { facts: 'facts', records: 'records', condition: 'condition' } as const;
/** Networks whose records are compared one by one. */
const maximumNetworks = 16;
/**
 * A finding counts only if a second look confirms it: tasks may just be starting, or moving. The second look begins this
 * long after the first has begun, and this long after it has ended. Lost packets let a look take up to two seconds.
 */
const confirmation = { afterBegin: 2_000, afterEnd: 700 } as const;
/** A further look decides about a finding that only the second one has. */
const maximumLooks = 3;
const answerTimeoutMs = 4_000;
/** The question and the host's probes take about eight round trips, and each lost packet of TCP adds a second or more. */
const factsTimeoutMs = 8_000;
/** This host collects the same facts as the others, but may take longer before it counts as hanging. */
const ownTimeoutMs = 30_000;
const leaderTimeoutMs = 4_000;
const experimentsTimeoutMs = 10_000;

export type CountedTraffic = Required<Pick<Snapshot, 'traffic' | 'uncounted'>>;

export interface DoctorOptions {
  readonly queries: Queries;
  /** Collects the facts of this host. @param reached addresses of nodes that it should try to reach. */
  readonly facts: (reached: readonly string[]) => Promise<HostFacts>;
  /** It needs less than the facts, so that it works on a host that is broken. */
  readonly condition: () => Promise<HostCondition>;
  /** The gossip records of a network. */
  readonly records: (networkId: string) => readonly NetworkRecord[];
  readonly node: () => NodeFacts;
  /** Undefined on a worker. */
  readonly cluster: () => ClusterFacts | undefined;
  /** The traffic that is not healthy. */
  readonly traffic: (signal: AbortSignal) => Promise<CountedTraffic>;
  /** Runs experiments on this host. */
  readonly experiments?: (request: JsonValue) => Promise<readonly Experiment[]>;
  /** Undefined on a worker, and in a swarm without the label skein.https. */
  readonly https?: (signal: AbortSignal) => Promise<Snapshot['https']>;
  /** Resolves when this manager has everything that the leader has. Resolves at once on a worker. */
  readonly current: (signal: AbortSignal) => Promise<void>;
}

export interface Examination {
  readonly report: DoctorReport;
  readonly snapshots: readonly Snapshot[];
}

/** A host has facts, or is silent. */
interface Answer {
  readonly facts?: HostFacts;
  readonly silent?: Snapshot['silent'][number];
}

const isUnfit = ({ problems }: HostCondition): boolean => problems.some(({ level }) => level === 'unfit');

export class Doctor {
  readonly #options: DoctorOptions;

  constructor(options: DoctorOptions) {
    this.#options = options;
    options.queries.answer(questions.records, async (request, caller) => {
      if (!Array.isArray(request)) throw invalid('name a list of networks');
      const networkIds = request.map(String);
      if (!networkIds.every((id) => caller.mayAskAbout(id)))
        throw new SkeinError('PermissionDenied', 'only nodes of a network may ask for its records');
      return networkIds.map((id) => options.records(id)) satisfies JsonValue;
    });
    options.queries.answer(questions.facts, async (request, caller) => {
      if (!caller.manager) throw new SkeinError('PermissionDenied', 'only managers may ask for the facts of a host');
      return (await options.facts(Array.isArray(request) ? request.map(String) : [])) satisfies JsonValue;
    });
    options.queries.answer(questions.condition, async (_request, caller) => {
      if (!caller.manager)
        throw new SkeinError('PermissionDenied', 'only managers may ask for the condition of a host');
      return (await options.condition()) satisfies JsonValue;
    });
  }

  /** @param experimentAgeMs results of experiments that are younger than this are used again. */
  async examine(checks: readonly CheckName[], signal: AbortSignal, experimentAgeMs = 0): Promise<Examination> {
    const begin = performance.now();
    const snapshots: Snapshot[] = [];
    for (;;) {
      const lookBegin = performance.now();
      const snapshot = await this.#lookAt(checks, signal);
      snapshots.push(snapshot);
      const report = reportOn(snapshots, checks);
      const { findings } = reportOn([snapshot], checks);
      const isSettled =
        snapshots.length === 1
          ? !findings.some(preventsPass)
          : report.findings.some(isProblem) || !findings.some(isProblem);
      if (isSettled || snapshots.length === maximumLooks) {
        const experiments = await this.#experiment(plannedExperiments(report.findings), experimentAgeMs, signal);
        if (experiments.length > 0) snapshots.splice(-1, 1, { ...snapshot, experiments });
        return { report: reportOn(snapshots, checks, Math.round(performance.now() - begin)), snapshots };
      }
      const pause = Math.max(lookBegin + confirmation.afterBegin - performance.now(), confirmation.afterEnd);
      await sleep(pause, undefined, { signal });
    }
  }

  async #experiment(
    plan: ReadonlyMap<string, readonly Order[]>,
    ageMs: number,
    signal: AbortSignal,
  ): Promise<Experiment[]> {
    const { queries, node, experiments } = this.#options;
    const results = [...plan].map(async ([nodeId, orders]): Promise<readonly Experiment[]> => {
      const request = { orders, ageMs };
      if (nodeId === node().id) return (await experiments?.(request)) ?? [];
      try {
        const limited = withTimeout(signal, experimentsTimeoutMs);
        return (await queries.ask(nodeId, experimentsQuestion, request, limited)) as Experiment[];
      } catch (error) {
        signal.throwIfAborted();
        const cause = { hops: [], tested: [`the client's host has run no trace: ${errorText(error)}`] };
        return orders.map(({ formerName: _, ...ends }) => ({ ...ends, problem: 'unknown', cause }));
      }
    });
    return (await Promise.all(results)).flat();
  }

  async #lookAt(checks: readonly CheckName[], signal: AbortSignal): Promise<Snapshot> {
    const [snapshot, noLeader, traffic, https] = await Promise.all([
      this.#look(signal),
      checks.includes('nodes') || checks.includes('services') ? this.#noLeader(signal) : undefined,
      checks.includes('traffic') ? this.#options.traffic(signal) : undefined,
      checks.includes('https') ? this.#options.https?.(signal) : undefined,
    ]);
    return { ...snapshot, noLeader, ...traffic, ...(https && { https }) };
  }

  async #noLeader(signal: AbortSignal): Promise<string | undefined> {
    const late = AbortSignal.timeout(leaderTimeoutMs);
    try {
      await this.#options.current(AbortSignal.any([signal, late]));
      return undefined;
    } catch (error) {
      signal.throwIfAborted();
      return error === late.reason ? `no leader has answered within ${leaderTimeoutMs / 1000} s` : errorText(error);
    }
  }

  /** @throws if the facts fail or hang, unless the host's condition explains that. */
  async #ownFacts(reached: readonly string[]): Promise<Answer> {
    const late = Promise.withResolvers<never>();
    const message = `this host has not collected its facts in ${ownTimeoutMs / 1000} s`;
    const timer = setTimeout(() => late.reject(new SkeinError('DeadlineExceeded', message)), ownTimeoutMs).unref();
    try {
      return { facts: await Promise.race([this.#options.facts(reached), late.promise]) };
    } catch (error) {
      const condition = await this.#options.condition();
      if (!isUnfit(condition)) throw error;
      const { id: nodeId, hostname, address } = this.#options.node();
      return { silent: { nodeId, hostname, address, alive: true, answers: true, reason: errorText(error), condition } };
    } finally {
      clearTimeout(timer);
    }
  }

  async #look(signal: AbortSignal): Promise<Snapshot> {
    const { queries, cluster } = this.#options;
    const known = cluster();
    const others = queries.nodes();
    const living = others.filter(({ alive }) => alive).map(({ address }) => address);
    const everywhere = [this.#options.node().address, ...living];
    // The facts of other hosts are only for managers.
    const asked = known === undefined ? [] : others;
    const answers = await Promise.all([
      this.#ownFacts(living),
      ...asked.map((node) => this.#ask(node, everywhere, signal)),
    ]);
    const hosts = answers.flatMap((answer) => answer.facts ?? []);
    const silent = answers.flatMap((answer) => answer.silent ?? []);
    const records = await this.#differentRecords(hosts, signal);
    return { version: factsVersion, node: this.#options.node(), hosts, silent, cluster: known, records };
  }

  /** Asks for the records of networks whose digests differ. */
  async #differentRecords(hosts: readonly HostFacts[], signal: AbortSignal): Promise<HostRecords[]> {
    const digests = new Map<string, Set<string>>();
    for (const { id, digest } of hosts.flatMap(({ networks }) => networks))
      digests.set(id, (digests.get(id) ?? new Set()).add(digest));
    const different = [...digests].filter(([, { size }]) => size > 1).map(([id]) => id);
    const compared = new Set(different.slice(0, maximumNetworks));
    const keyOf = ({ id, digest }: HostFacts['networks'][number]): string => `${id} ${digest}`;
    const asked = new Set<string>();
    const answers = new Map<string, readonly NetworkRecord[]>();
    await Promise.all(
      hosts.map(async ({ node, networks }) => {
        // Hosts with the same digest have the same records, so one of them is enough.
        const own = networks.filter((network) => compared.has(network.id) && !asked.has(keyOf(network)));
        for (const network of own) asked.add(keyOf(network));
        if (own.length === 0) return;
        const networkIds = own.map(({ id }) => id);
        try {
          const limited = AbortSignal.any([signal, AbortSignal.timeout(answerTimeoutMs)]);
          const records = await this.#options.queries.ask(node.id, questions.records, networkIds, limited);
          for (const [index, each] of (records as NetworkRecord[][]).entries())
            if (own[index] !== undefined) answers.set(keyOf(own[index]), each);
        } catch {
          signal.throwIfAborted();
          // The host has just answered. The next run tries again.
        }
      }),
    );
    return hosts.flatMap(({ node: { hostname }, networks }) =>
      networks.flatMap((network): HostRecords[] => {
        const records = answers.get(keyOf(network));
        return records === undefined ? [] : [{ networkId: network.id, hostname, records }];
      }),
    );
  }

  async #ask(node: QueriedNode, addresses: readonly string[], signal: AbortSignal): Promise<Answer> {
    const { nodeId, address, answers, alive } = node;
    const { networks: _, ...silent } = node;
    if (!answers) return { silent: { ...silent, reason: alive ? 'it runs dockerd' : 'gossip has lost it' } };
    const others = addresses.filter((each) => each !== address);
    try {
      const limited = AbortSignal.any([signal, AbortSignal.timeout(factsTimeoutMs)]);
      const facts = (await this.#options.queries.ask(nodeId, questions.facts, others, limited)) as HostFacts;
      if (isOutdatedVersion(facts.product))
        return { silent: { ...silent, reason: `it runs Skein ${facts.product}`, outdated: facts.product } };
      const relay = this.#options.queries.relayOf(nodeId);
      const shown = quotesUnfiltered(facts.product) ? withoutQuotations(facts) : facts;
      return { facts: { ...shown, clockOffsetMs: facts.time - Date.now(), ...(relay !== undefined && { relay }) } };
    } catch (error) {
      signal.throwIfAborted();
      const busy = error instanceof SkeinError && error.code === 'DeadlineExceeded';
      const hasAnswered = !busy && !hasCode(error, 'Unavailable');
      const condition = hasAnswered ? await this.#conditionOf(nodeId, signal) : undefined;
      return { silent: { ...silent, reason: errorText(error), busy, ...(condition && { condition }) } };
    }
  }

  /** @returns undefined unless it explains why the host's facts have failed. */
  async #conditionOf(nodeId: string, signal: AbortSignal): Promise<HostCondition | undefined> {
    try {
      const limited = withTimeout(signal, answerTimeoutMs);
      const condition = (await this.#options.queries.ask(nodeId, questions.condition, null, limited)) as HostCondition;
      return isUnfit(condition) ? condition : undefined;
    } catch {
      signal.throwIfAborted();
      // The error of the facts is reported anyway.
      return undefined;
    }
  }
}

function withoutQuotations(facts: HostFacts): HostFacts {
  const bare = <Fact extends { readonly evidence?: string }>(fact: Fact): Fact => ({
    ...fact,
    evidence: withoutQuotation(fact.evidence ?? ''),
  });
  const strains = facts.strains?.map((each) => (each.starting ? { ...each, starting: bare(each.starting) } : each));
  return { ...facts, failing: facts.failing?.map(bare) ?? [], strains: strains ?? [] };
}
