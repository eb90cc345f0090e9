/** Follows the replies to clients outside of the cluster. Probes of other nodes cannot, because they have other addresses. */
import { errorText } from '../../base/index.ts';
import type { JsonValue } from '../../swarm/rpc/types.ts';
import { explainReply, stepText } from '../causes/replies.ts';
import type { ReplyWay } from '../model/client-facts.ts';
import type { Cause, Hop, TracedTask } from '../model/trace.ts';
import type { TracedHost, TracedNode } from './host.ts';
import { type ReplyRequest, replyQuestion } from './questions.ts';
import { here, ok } from './wording.ts';

/** The node may capture for 2 s. */
const answerTimeoutMs = 5_000;

type Way = ReplyWay & { readonly attempts?: number };
/** Without a way, no client fails, or the node does not publish the port. */
export type Replies = { readonly way?: Way | undefined; readonly error?: string };

/** @returns a client that fails on this host, or else the way to the given one. */
export async function repliesOn({ clients }: TracedHost, { port, client }: ReplyRequest): Promise<Replies> {
  const failing = (await clients?.failing())?.find(
    (each) => each.port === port && each.client === (client ?? each.client),
  );
  return { way: failing ?? (client === undefined ? undefined : clients?.wayTo(client, port)) };
}

export async function askReplies(
  host: TracedHost,
  node: TracedNode,
  request: ReplyRequest,
  signal: AbortSignal,
): Promise<Replies> {
  if (node.isThis) return repliesOn(host, request);
  if (node.nodeId === undefined) return { error: 'it runs dockerd' };
  try {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(answerTimeoutMs)]);
    return (await host.queries.ask(node.nodeId, replyQuestion, request as JsonValue, limited)) as Replies;
  } catch (error) {
    signal.throwIfAborted();
    return { error: errorText(error) };
  }
}

/** @returns the result of the probes, unless they pass while real clients fail. */
export function withRealClients(probed: TracedTask, node: TracedNode, { way, error }: Replies): TracedTask {
  if (way?.fault !== undefined) return { ...probed, ...verdictOf(node, way) };
  const isUnchecked = error !== undefined && node.nodeId !== undefined && probed.state === 'ok';
  return isUnchecked ? { ...probed, problem: `replies to its real clients were not checked: ${error}` } : probed;
}

/** @returns undefined if the node does not publish the port. */
export function tracedReply(node: TracedNode, port: number, { way, error }: Replies): TracedTask | undefined {
  const { hostname, address } = node;
  const common = {
    name: `${hostname}:${port}`,
    node: hostname,
    address,
    path: 'outside',
    replyUs: null,
    fullSizeUs: null,
  } as const;
  if (error !== undefined) return { ...common, state: 'ok', problem: `${hostname} was not asked: ${error}` };
  return way && { ...common, ...verdictOf(node, way) };
}

function verdictOf({ hostname }: TracedNode, way: Way): Pick<TracedTask, 'state' | 'problem' | 'cause'> {
  const { client, steps, fault, attempts } = way;
  const last = steps.at(-1);
  const hops = steps.map((step): Hop => (fault && step === last ? here : ok)(hostname, step.place, stepText(step)));
  if (fault === undefined || last === undefined) return { state: 'ok', problem: '', cause: { hops } };
  const { because, possible, remedy: fix } = explainReply(way, last, hostname);
  const cause: Cause = { hops, because, possible, fix };
  const problem =
    attempts === undefined ? `${client} would get no reply` : `${attempts} attempts of ${client} got no reply`;
  return { state: 'failed', problem, cause };
}
