/** Asks the managers whether a service needs something that this node is about to remove. */
import * as z from 'zod';
import { errorText, SkeinError, unlessAborted, withTimeout } from '../base/index.ts';
import type { SwarmNode } from '../swarm/node/index.ts';
import type { NodeQueries } from '../swarm/rpc/index.ts';

const answerTimeoutMs = 10_000;

export interface NeedsOptions {
  readonly queries: Pick<NodeQueries, 'ask' | 'answer'>;
  readonly swarm: Pick<SwarmNode, 'control' | 'status' | 'managerGroup'>;
}

/** @returns false outside of a swarm. @throws SkeinError Unavailable if no manager knows. */
export async function askManagers(
  { swarm, queries }: NeedsOptions,
  question: string,
  request: Parameters<NodeQueries['ask']>[2],
  what: 'images' | 'volumes',
  signal: AbortSignal,
): Promise<boolean> {
  const { localNodeState, mayBeManager, controlAvailable, nodeId, remoteManagers, error } = swarm.status();
  if (localNodeState === 'inactive' && !mayBeManager) return false;
  const managers = controlAvailable ? [nodeId] : remoteManagers.map((manager) => manager.nodeId).filter(Boolean);
  let reason = error || 'this node knows no manager';
  for (const manager of managers) {
    const limit = withTimeout(signal, answerTimeoutMs);
    try {
      return z.boolean().parse(await unlessAborted(queries.ask(manager, question, request, limit), limit));
    } catch (failure) {
      signal.throwIfAborted();
      reason = errorText(failure);
    }
  }
  throw new SkeinError('Unavailable', `no manager has said which ${what} the services need: ${reason}`);
}
