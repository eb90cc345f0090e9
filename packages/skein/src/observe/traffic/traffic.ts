/** The traffic of the cluster: the counters of all nodes, put together. */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, SkeinError } from '../../base/index.ts';
import type { JsonValue, NodeQueries, QueriedNode } from '../../swarm/rpc/types.ts';
import type { TrafficFacts } from '../model/facts.ts';
import type { Party } from './endpoints.ts';
import { flowsOf } from './flows.ts';
import { type Window as Counted, type CountedWay, steadyTime } from './history.ts';
import type { LocalTraffic } from './local-traffic.ts';
import { isWanted, summed } from './policy/denials.ts';
import type { Verdicts } from './policy/verdicts.ts';
import { troubleIn } from './trouble.ts';
import type { Denial, FlowOptions, FlowsReport } from './types.ts';

const question = 'flows';
const answerTimeoutMs = 4_000;
/** The doctor waits as long for the facts of a host. A distant one may need that after a lost packet. */
const troubleTimeoutMs = 8_000;
/** Interval between two reports for a follower. */
const followMs = 2_000;
/** The doctor's windows. They consist of whole readings, so the short one covers up to `longestRecentMs`. */
const troubleSeconds = { minute: 60, recent: 10 } as const;
const longestRecentMs = 20_000;

/** An interval of a node's history: the last seconds, or since the end of an earlier answer. */
type WindowRequest = { readonly seconds: number } | { readonly since: number };

type Window = Counted & { readonly denials?: readonly Denial[] };

export interface TrafficOptions {
  readonly verdicts?: Pick<Verdicts, 'window'>;
  readonly local: Pick<LocalTraffic, 'window' | 'unavailable'>;
  readonly queries: NodeQueries;
  /** This host. */
  readonly node: () => { readonly id: string; readonly hostname: string; readonly manager: boolean };
  /** `<network ID> <address>` → endpoint, as a manager knows it. */
  readonly names: () => ReadonlyMap<string, Party>;
  /** IDs of the tasks that should run. Undefined on a worker. */
  readonly currentTasks?: () => readonly string[] | undefined;
}

interface Answers {
  /** By node ID. */
  readonly windows: ReadonlyMap<string, Window>;
  readonly missing: FlowsReport['missing'];
  /** Living nodes with Skein that have not answered, or that see no failures. */
  readonly uncounted: FlowsReport['missing'];
}

export class Traffic {
  readonly #options: TrafficOptions;

  constructor(options: TrafficOptions) {
    this.#options = options;
    options.queries.answer(question, async (request, { manager }) => {
      if (!manager) throw new SkeinError('PermissionDenied', 'only managers may ask for the traffic of a host');
      return this.#own(request as WindowRequest) satisfies JsonValue;
    });
  }

  /** @returns the flows of the last seconds: of the cluster on a manager, of this host on a worker. */
  async report(seconds: number, options: FlowOptions, signal: AbortSignal): Promise<FlowsReport> {
    return this.#reportOn(await this.#ask(() => ({ seconds }), signal), options);
  }

  /** @returns the traffic that may not be healthy, and the nodes that should have counted but could not. */
  async trouble(signal: AbortSignal): Promise<{ traffic: TrafficFacts[]; uncounted: FlowsReport['missing'] }> {
    const ask = (seconds: number): Promise<Answers> => this.#ask(() => ({ seconds }), signal, troubleTimeoutMs);
    const [minute, recent] = await Promise.all([ask(troubleSeconds.minute), ask(troubleSeconds.recent)]);
    const waysOf = ({ windows }: Answers) => this.#named([...windows.values()].flatMap(({ ways }) => ways));
    const isComplete =
      minute.missing.length + minute.uncounted.length === 0 &&
      minute.windows.values().every(({ from, until }) => until - from >= longestRecentMs);
    const uncounted = new Map([...minute.uncounted, ...recent.uncounted].map((each) => [each.node, each]));
    return { traffic: troubleIn(waysOf(minute), waysOf(recent), isComplete), uncounted: [...uncounted.values()] };
  }

  /** Yields every two seconds what has happened since the last time. Ends when `signal` aborts. */
  async *follow(options: FlowOptions, signal: AbortSignal): AsyncGenerator<FlowsReport> {
    const seen = new Map<string, number>();
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      const answers = await this.#ask((nodeId) => {
        const since = seen.get(nodeId);
        return since === undefined ? { seconds: 0 } : { since };
      }, signal);
      for (const [nodeId, { until }] of answers.windows) seen.set(nodeId, until);
      if (!isFirst) yield this.#reportOn(answers, options);
      await sleep(followMs, undefined, { signal }).catch(() => {});
    }
  }

  #own(request: WindowRequest): Window {
    const { local, verdicts } = this.#options;
    if (local.unavailable !== '') throw new SkeinError('Unavailable', local.unavailable);
    const since = 'since' in request ? request.since : steadyTime() - request.seconds * 1000;
    const window = local.window(since);
    // A follower asks for the rest next time.
    const denials = verdicts?.window(since, 'since' in request ? window.until : Number.POSITIVE_INFINITY) ?? [];
    return { ...window, ...(denials.length > 0 && { denials }) };
  }

  async #ask(
    request: (nodeId: string) => WindowRequest,
    signal: AbortSignal,
    timeoutMs = answerTimeoutMs,
  ): Promise<Answers> {
    const { queries, node } = this.#options;
    const { id, hostname, manager } = node();
    const others = queries.nodes().filter(({ nodeId }) => nodeId !== id);
    const windows = new Map<string, Window>();
    const missing: { node: string; reason: string }[] = [];
    const uncounted: typeof missing = [];
    const askOne = async (nodeId: string, name: string, ask: () => Promise<Window>, counts = true): Promise<void> => {
      try {
        const window = await ask();
        windows.set(nodeId, window);
        if (window.blind) uncounted.push({ node: name, reason: window.blind });
      } catch (error) {
        signal.throwIfAborted();
        missing.push({ node: name, reason: errorText(error) });
        if (counts) uncounted.push({ node: name, reason: errorText(error) });
      }
    };
    await Promise.all([
      askOne(id, hostname, async () => this.#own(request(id))),
      ...(manager ? others : []).map((other) => {
        const ask = async (): Promise<Window> => {
          refuseSilent(other);
          const limited = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
          return (await queries.ask(other.nodeId, question, request(other.nodeId), limited)) as unknown as Window;
        };
        return askOne(other.nodeId, other.hostname || other.address, ask, other.alive && other.answers);
      }),
    ]);
    if (!manager && others.length > 0)
      missing.push({ node: 'the other nodes', reason: 'only managers may ask for their counters' });
    return { windows, missing, uncounted };
  }

  #reportOn({ windows, missing }: Answers, options: FlowOptions): FlowsReport {
    const all = [...windows.values()];
    const ways = this.#named(all.flatMap((window) => window.ways));
    const milliseconds = Math.max(0, ...all.map(({ from, until }) => until - from));
    const sum = (name: 'bytes' | 'packets'): number => all.reduce((total, { other }) => total + other[name], 0);
    const denials = summed(all.flatMap((window) => window.denials ?? []).filter((each) => isWanted(each, options)));
    return {
      seconds: Math.round(milliseconds / 100) / 10,
      flows: flowsOf(ways, options, options.by === 'task' ? this.#options.currentTasks?.() : undefined),
      other: { bytes: sum('bytes'), packets: sum('packets') },
      missing,
      ...(denials.length > 0 && { denials }),
    };
  }

  /** Looks up the addresses that only managers know, such as those of tasks that are not healthy yet. */
  #named(ways: readonly CountedWay[]): readonly CountedWay[] {
    if (ways.every(({ way }) => way.destination.name !== '' && way.source.name !== '')) return ways;
    const names = this.#options.names();
    const find = (networkId: string, party: Party): Party =>
      party.name !== '' ? party : (names.get(`${networkId} ${party.address}`) ?? party);
    return ways.map(({ way, counts }) => {
      const [source, destination] = [find(way.networkId, way.source), find(way.networkId, way.destination)];
      return { way: { ...way, source, destination }, counts };
    });
  }
}

/** @throws SkeinError if the node cannot answer. */
function refuseSilent({ answers, alive }: QueriedNode): void {
  if (!alive) throw new SkeinError('Unavailable', 'it does not answer');
  if (!answers) throw new SkeinError('Unavailable', 'it runs dockerd, which does not count');
}
