/** Finds out why a task does not answer: both hosts watch while the probe is repeated. */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '../../base/index.ts';
import type { Cause, Evidence, Family, Protocol, Side } from '../model/trace.ts';
import { type Destination, peersOn, shortName } from './directory.ts';
import type { TracedHost } from './host.ts';
import { observe } from './observe.ts';
import { anyPort, type Prober, type Question } from './prober.ts';
import { watchQuestion } from './questions.ts';
import { explain } from './verdict.ts';

/** The other host watches for this long. It needs some of the time to begin. */
export const watchMs = 900;
/** When the probe is repeated, counted from the question to the other host. */
const repeatAfterMs = [150, 350, 600];
/** A busy or distant host begins to watch later. So the probe goes on until it has answered, several times in each watch. */
const lateRepeatMs = 200;
const repeatTimeoutMs = 20;
/** Time for the last packets to arrive. */
const settleMs = 100;
/** After a longer pause between two probes, a whole watch may have passed without one. */
const longestPauseMs = watchMs - settleMs;
const maximumWatches = 3;
/** Where a packet counts as lost only because the other end has not seen it. */
const betweenWatches = ['underlay', 'bridge'];
const maximumNeighbours = 4;
const neighbourTimeoutMs = 1_000;
const questionTimeoutMs = 4_000;

export interface Failure {
  readonly source: { readonly name: string; readonly address: string };
  readonly task: Destination;
  readonly family: Family;
  readonly port: number;
  readonly protocol: Protocol;
  readonly problem: Evidence['problem'];
  readonly largest: number;
  readonly answersPing?: boolean | undefined;
  /** The probe that is not answered. */
  readonly question: Question;
  /** False if the tables are enough. */
  readonly watches: boolean;
}

export function diagnose(host: TracedHost, prober: Prober, failure: Failure, signal: AbortSignal): Promise<Cause> {
  return untilConclusive(host.hostname, () => watchBothEnds(host, prober, failure, signal));
}

export interface Suspicion {
  readonly cause: Cause;
  /** A host may have seen nothing only because this one sent nothing. */
  readonly isDoubtful: boolean;
}

/** If every watch leaves a doubt, the cause says how far the packets were seen, and blames nobody. */
export async function untilConclusive(hostname: string, watch: () => Promise<Suspicion>): Promise<Cause> {
  let last = await watch();
  for (let watches = 1; last.isDoubtful && watches < maximumWatches; watches++) last = await watch();
  if (!last.isDoubtful) return last.cause;
  return {
    hops: last.cause.hops,
    because: `${hostname} is too busy to send probes steadily, so the other hosts may only have missed them`,
    fix: `run the trace again when ${hostname} has less load`,
  };
}

async function watchBothEnds(
  host: TracedHost,
  prober: Prober,
  failure: Failure,
  signal: AbortSignal,
): Promise<Suspicion> {
  const { source, task, family, port, protocol, problem, largest, question, watches, answersPing } = failure;
  const node = host.nodeOf(task.owner);
  const target = { name: shortName(task.name), address: task.addresses[family], node: node.hostname };
  const common = {
    networkId: task.networkId,
    target: target.address,
    port,
    protocol,
    marks: prober.marks.base,
    milliseconds: watches ? watchMs : 0,
  };
  const ask = () => askOtherEnd(host, node.nodeId, { ...common, own: target.address, other: source.address }, signal);
  const request = { ...common, own: source.address, other: target.address };
  let watched: Watched<OtherEnd> | undefined;
  const near = await observe(host, request, target.address, async () => {
    watched = await repeat(prober, [question], ask, signal);
  });
  const { far, farProblem, isSilent } = watched?.answer ?? (await ask());
  const neighboursReply =
    far === null && problem !== 'no listener'
      ? await askNeighbours(host, prober, task.networkId, target.address)
      : undefined;
  const sides = { near, far, farProblem, neighboursReply, answersPing };
  const cause = explain({ protocol, port, source, target, problem, largest, ...sides });
  const isUnseen = isSilent && betweenWatches.includes(cause.hops.at(-1)?.place ?? '');
  return { cause, isDoubtful: isUnseen && watched?.hasPaused === true };
}

/** Finds out whether other endpoints behind the same VTEP answer, such as the load balancer of a dockerd. */
async function askNeighbours(
  host: TracedHost,
  prober: Prober,
  networkId: string,
  address: string,
): Promise<boolean | undefined> {
  const peers = peersOn(host.records, networkId);
  const vtep = peers.find(({ addresses }) => addresses.includes(address))?.vtep;
  const others = peers.filter((peer) => peer.vtep === vtep && !peer.addresses.includes(address));
  const questions = others.slice(0, maximumNeighbours).map(({ addresses: [to = ''] }): Question => {
    return { kind: 'ack', address: to, port: anyPort };
  });
  if (questions.length === 0) return undefined;
  return (await prober.ask(questions, neighbourTimeoutMs)).some(({ kind }) => kind === 'reset');
}

interface Watched<T> {
  readonly answer: T;
  /** The others may have watched while this host sent no probe. */
  readonly hasPaused: boolean;
}

/** Repeats the questions while other hosts watch. @param watch asks them, and resolves when they have ended. */
export async function repeat<T>(
  prober: Pick<Prober, 'ask'>,
  questions: readonly Question[],
  watch: () => Promise<T>,
  signal: AbortSignal,
): Promise<Watched<T>> {
  const begin = performance.now();
  const watched = watch();
  let last = begin;
  let hasPaused = false;
  const isOverdue = (): boolean => hasPaused || performance.now() - last > longestPauseMs;
  const probe = (): Promise<unknown> => {
    const before = performance.now();
    const replies = prober.ask(questions, repeatTimeoutMs);
    hasPaused = isOverdue();
    last = before;
    return replies;
  };
  for (const after of repeatAfterMs) {
    await sleep(Math.max(0, begin + after - performance.now()), undefined, { signal });
    await probe();
  }
  for (const late = Symbol(); ; await probe()) {
    await sleep(settleMs, undefined, { signal });
    if ((await Promise.race([watched, sleep(lateRepeatMs, late)])) !== late) break;
  }
  return { answer: await watched, hasPaused: isOverdue() };
}

interface OtherEnd {
  readonly far: Side | null;
  readonly farProblem: string;
  /** It was asked, and reported no packet. A pause of this host may be the reason, also for a missing answer. */
  readonly isSilent: boolean;
}

/** Asks the host of the other end what it sees. Never rejects, so that the caller can wait for something else first. */
export async function askOtherEnd(
  host: TracedHost,
  nodeId: string | undefined,
  request: Record<string, string | number>,
  signal: AbortSignal,
): Promise<OtherEnd> {
  if (nodeId === undefined) return { far: null, farProblem: 'it runs dockerd, which cannot be asked', isSilent: false };
  try {
    const limit = AbortSignal.any([signal, AbortSignal.timeout(questionTimeoutMs)]);
    const far = (await host.queries.ask(nodeId, watchQuestion, request, limit)) as unknown as Side;
    return { far, farProblem: '', isSilent: far.seen.length === 0 };
  } catch (error) {
    return { far: null, farProblem: errorText(error), isSilent: true };
  }
}
