/** Questions that only the leader answers. Workers do not know which manager leads, so they ask all at once. */
import { errorText, SkeinError, unlessAborted, withTimeout } from '../../base/index.ts';
import type { SwarmNode } from '../../swarm/node/index.ts';
import type { Caller, JsonValue, NodeQueries } from '../../swarm/rpc/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';

/** A pull waits for the answer, and can do without it. */
const answerTimeoutMs = 2_000;

export interface LeaderOptions {
  readonly queries: Pick<NodeQueries, 'ask' | 'answer' | 'nodes'>;
  readonly swarm: Pick<SwarmNode, 'control' | 'status' | 'managerGroup'>;
}

export function answerAsLeader(
  { queries, swarm }: LeaderOptions,
  question: string,
  answer: (tx: ReadTransaction, request: JsonValue, caller: Caller) => JsonValue,
): void {
  queries.answer(question, async (request, caller) =>
    swarm.control().store.view((tx) => {
      if (tx.get('node', swarm.status().nodeId)?.managerStatus?.leader) return answer(tx, request, caller);
      throw new SkeinError('Unavailable', 'this manager does not lead');
    }),
  );
}

/** @throws SkeinError Unavailable if no leader answers in time. */
export async function askLeader(
  { queries, swarm }: LeaderOptions,
  question: string,
  request: JsonValue,
  signal: AbortSignal,
): Promise<JsonValue> {
  const { nodeId: own, controlAvailable, remoteManagers } = swarm.status();
  const alive = new Set(queries.nodes().flatMap(({ nodeId, alive, answers }) => (alive && answers ? nodeId : [])));
  const others = remoteManagers.map(({ nodeId }) => nodeId).filter((nodeId) => alive.has(nodeId));
  const limit = withTimeout(signal, answerTimeoutMs);
  const ask = (nodeId: string) => unlessAborted(queries.ask(nodeId, question, request, limit), limit);
  try {
    return await Promise.any([...(controlAvailable ? [own] : []), ...others].map(ask));
  } catch (cause) {
    signal.throwIfAborted();
    const reasons = cause instanceof AggregateError ? cause.errors.map((each) => errorText(each)) : [];
    throw new SkeinError('Unavailable', ['no leader has answered', ...reasons].join('; '), { cause });
  }
}
