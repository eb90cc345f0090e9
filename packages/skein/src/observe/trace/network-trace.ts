/** Probes the tasks on one network, from the source's own address there. */
import { NetworkNamespace } from '@skein/netlink';
import { errorText, invalid, SkeinError } from '../../base/index.ts';
import { plainAddresses } from '../../net/links/index.ts';
import type { OverlayContainer } from '../../net/overlay/types.ts';
import { ping } from '../facts/ping.ts';
import { learnedSize } from '../facts/probes.ts';
import type { TracedTask, TraceRequest } from '../model/trace.ts';
import { diagnose, type Failure } from './diagnose.ts';
import { type Destination, membersOn, shortName } from './directory.ts';
import type { TracedHost } from './host.ts';
import { ruleOnNetwork } from './policy.ts';
import { Prober, type Question, type Reply } from './prober.ts';
import { pathTo, readMtu } from './side.ts';
import { largestSize } from './sizes.ts';
import { waitsForPort } from './wording.ts';

/** Probes without an answer are repeated twice, because any packet may get lost. Distant hosts answer the last one, too. */
const replyWaitsMs = [300, 200, 700];
/** Failing tasks whose way is followed. The others usually fail for the same reason. */
const maximumDiagnoses = 4;

const wording = {
  none: '',
  'no reply': 'no reply',
  refused: 'refused the connection',
  'full size': 'small packets arrive, full-size packets do not',
  'no listener': 'no program listens',
} as const;

/** The source, on one of its networks. */
export interface NetworkSource {
  readonly container: OverlayContainer;
  readonly endpoint: OverlayContainer['endpoints'][number];
  readonly request: TraceRequest;
}

/** The probes to a task, and what came back. */
interface Attempt {
  readonly task: Destination;
  readonly mayPing: boolean;
  readonly small: Question;
  readonly full: Question;
  readonly smallReply: Reply;
  readonly fullReply: Reply;
}

/** A task, and the port for the probes that ask no program. */
interface Probed {
  readonly task: Destination;
  readonly probedPort: number;
  readonly mayPing: boolean;
}

const noReply: Reply = { kind: 'none', microseconds: null };

export async function traceNetwork(
  host: TracedHost,
  source: NetworkSource,
  tasks: readonly Destination[],
  signal: AbortSignal,
): Promise<TracedTask[]> {
  const { container, endpoint, request } = source;
  const networkId = endpoint.network.id;
  const members = membersOn(host.records, networkId);
  const ruled = tasks.map((task) => {
    const ends = { networkId, client: container.member, server: members.get(task.addresses.ipv4) };
    const ruleOn = (asked: Pick<TraceRequest, 'port' | 'protocol'>) =>
      ruleOnNetwork(host.rules?.(), host.hostname, ends, asked);
    // A denied or audited ping would appear as the program's own attempt.
    const { denied, note } = ruleOn({ ...request, port: 0 });
    return { task, mayPing: !denied && note === '' && request.family === 'ipv4', ...ruleOn(request) };
  });
  const probed = ruled.flatMap(({ task, denied, probedPort, mayPing }) =>
    denied || !probedPort ? [] : { task, probedPort, mayPing },
  );
  const results = await probeTasks(host, source, probed, signal);
  return ruled.map(({ task, denied, note }): TracedTask => {
    const result = results[probed.findIndex((each) => each.task === task)];
    if (result !== undefined) return { ...result, problem: result.problem || (result.state === 'ok' ? note : '') };
    return { ...describe(host, source, task), replyUs: null, fullSizeUs: null, state: 'ok', problem: note, ...denied };
  });
}

function describe(host: TracedHost, { container, endpoint, request }: NetworkSource, task: Destination) {
  const node = host.nodeOf(task.owner);
  const address = task.addresses[request.family];
  const path: TracedTask['path'] = node.isThis ? 'same host' : pathTo(host, container.containerId, endpoint, address);
  return { name: shortName(task.name), node: node.hostname, address, path };
}

async function probeTasks(
  host: TracedHost,
  source: NetworkSource,
  tasks: readonly Probed[],
  signal: AbortSignal,
): Promise<TracedTask[]> {
  using prober = openProber(source);
  const attempts = await attempt(prober, source, tasks);
  let diagnoses = 0;
  const mayDiagnose = (): boolean => diagnoses++ < maximumDiagnoses;
  // The prober closes at the end of this function. So all have to be finished, also if one fails.
  const judged = await Promise.allSettled(
    attempts.map((each) => judge(host, prober, source, each, mayDiagnose, signal)),
  );
  return judged.map((each) => {
    if (each.status === 'rejected') throw each.reason;
    return each.value;
  });
}

function addressOf({ container, endpoint, request }: NetworkSource): string {
  const address = plainAddresses(endpoint)[request.family === 'ipv4' ? 0 : 1];
  if (address !== undefined) return address;
  const text = `${shortName(container.containerName)} has no IPv6 address on network ${endpoint.network.name}`;
  throw invalid(text);
}

function openProber(source: NetworkSource): Prober {
  const { containerName, networkNamespace } = source.container;
  const { interfaceName } = source.endpoint;
  const address = addressOf(source);
  try {
    return new Prober({ networkNamespace, interfaceName, address });
  } catch (cause) {
    const text = `${shortName(containerName)} has lost ${interfaceName} or its address ${address}: ${errorText(cause)}`;
    throw new SkeinError('FailedPrecondition', text, { cause });
  }
}

/** Sends two probes to each task. */
async function attempt(prober: Prober, source: NetworkSource, tasks: readonly Probed[]): Promise<Attempt[]> {
  const { port, protocol, family } = source.request;
  const size = readMtu(source.container, source.endpoint.interfaceName);
  const questions = tasks.flatMap(({ task, probedPort }): Question[] => {
    const address = task.addresses[family];
    const asksProgram = protocol === 'tcp' && port !== 0;
    const small: Question = asksProgram ? { kind: 'syn', address, port } : { kind: 'ack', address, port: probedPort };
    return [small, { kind: 'ack', address, port: probedPort, size }];
  });
  using namespace = NetworkNamespace.open(source.container.networkNamespace);
  const replies = await prober.insist(questions, replyWaitsMs, (each) =>
    each.size ? { ...each, size: learnedSize(namespace, [each.address], size), usesPathMtu: true } : each,
  );
  const replyTo = (question: Question): Reply => replies[questions.indexOf(question)] ?? noReply;
  return tasks.flatMap(({ task, mayPing }, place): Attempt[] => {
    const [small, full] = questions.slice(2 * place);
    if (small === undefined || full === undefined) return [];
    return [{ task, mayPing, small, full, smallReply: replyTo(small), fullReply: replyTo(full) }];
  });
}

function problemOf({ smallReply, fullReply, small }: Attempt, { port, protocol }: TraceRequest): Failure['problem'] {
  if (smallReply.kind === 'none' || smallReply.kind === 'unsent') return 'no reply';
  if (small.kind === 'syn' && smallReply.kind === 'reset') return 'refused';
  if (fullReply.kind !== 'reset') return 'full size';
  return protocol === 'udp' && port !== 0 ? 'no listener' : 'none';
}

/** Describes the result, and finds out why something fails. */
async function judge(
  host: TracedHost,
  prober: Prober,
  source: NetworkSource,
  tried: Attempt,
  mayDiagnose: () => boolean,
  signal: AbortSignal,
): Promise<TracedTask> {
  const { container, request } = source;
  const { family, port, protocol, hops } = request;
  const { task, small, full } = tried;
  const problem = problemOf(tried, request);
  const traced: Omit<TracedTask, 'state' | 'problem'> = {
    ...describe(host, source, task),
    replyUs: tried.smallReply.microseconds,
    fullSizeUs: tried.fullReply.microseconds,
  };
  // For UDP, the path works, but the other host has to say whether a program listens.
  const isReached = problem === 'none' || problem === 'no listener';
  if ((problem === 'none' && !hops) || !mayDiagnose()) {
    const failed =
      task.warmsUp && problem === 'no reply' && tried.fullReply.kind === 'reset' ? waitsForPort : wording[problem];
    return { ...traced, state: isReached ? 'ok' : 'failed', problem: isReached ? '' : failed };
  }
  const isTooLarge = problem === 'full size';
  const answersPing = problem === 'no reply' && tried.mayPing ? await pingOf(container, small.address) : undefined;
  const failure: Failure = {
    answersPing,
    source: { name: shortName(container.containerName), address: addressOf(source) },
    task,
    family,
    port,
    protocol,
    problem,
    largest: isTooLarge ? await largestSize(prober, full, full.size ?? 0, tried.smallReply.microseconds ?? 0) : 0,
    question: isTooLarge ? full : small,
    watches: problem !== 'no listener' || hops,
  };
  const cause = await diagnose(host, prober, failure, signal);
  if (cause.waitsMs !== undefined) return { ...traced, state: 'failed', problem: waitsForPort, cause };
  if (!isReached || cause.hops.some(({ state }) => state === 'here'))
    return {
      ...traced,
      state: 'failed',
      problem: wording[problem],
      cause: { ...cause, tested: [...testedIn(tried, answersPing), ...(cause.tested ?? [])] },
    };
  const isUnknown = problem === 'no listener' && cause.because !== undefined;
  const note = isUnknown ? `cannot tell whether a program listens on UDP port ${port}` : '';
  return { ...traced, state: 'ok', problem: note, ...((hops || isUnknown) && { cause }) };
}

async function pingOf({ networkNamespace }: OverlayContainer, address: string): Promise<boolean> {
  using namespace = NetworkNamespace.open(networkNamespace);
  return (await ping(namespace, address, [0])).answered[0] === true;
}

/** @returns the results that tell something only together. */
function testedIn({ task, full, smallReply, fullReply }: Attempt, answersPing: boolean | undefined): string[] {
  const to = `to ${shortName(task.name)}`;
  if (answersPing !== undefined) return [`TCP ${to}: no answer; ping: ${answersPing ? 'answered' : 'no answer'}`];
  const isTooLarge = smallReply.kind !== 'none' && fullReply.kind === 'none';
  return isTooLarge ? [`small packets ${to}: answered; ${full.size} bytes: no answer`] : [];
}
