/** Asks the managers about the services, before this node removes or creates something. */
import * as z from 'zod';
import { errorText, hasCode, SkeinError, unlessAborted, withTimeout } from '../base/index.ts';
import type { SwarmNode } from '../swarm/node/index.ts';
import type { NodeQueries } from '../swarm/rpc/index.ts';

const answerTimeoutMs = 10_000;

export interface NeedsOptions {
  readonly queries: Pick<NodeQueries, 'ask' | 'answer' | 'nodes'>;
  readonly swarm: Pick<SwarmNode, 'control' | 'status' | 'managerGroup'>;
}

type Request = Parameters<NodeQueries['ask']>[2];

/** `isUnknown`: the managers run dockerd, or a release without this question. */
type Outcome<Answer> =
  { readonly answer: Answer | undefined } | { readonly reason: string; readonly isUnknown: boolean };

/** @returns no answer outside of a swarm. */
export async function firstAnswer<Answer>(
  { swarm, queries }: NeedsOptions,
  question: string,
  request: Request,
  shape: z.ZodType<Answer>,
  signal: AbortSignal,
  timeoutMs = answerTimeoutMs,
): Promise<Outcome<Answer>> {
  const { localNodeState, mayBeManager, controlAvailable, nodeId, remoteManagers, error } = swarm.status();
  if (localNodeState === 'inactive' && !mayBeManager) return { answer: undefined };
  const managers = controlAvailable ? [nodeId] : remoteManagers.map((manager) => manager.nodeId).filter(Boolean);
  let [reason, isUnknown] = [error || 'this node knows no manager', false];
  for (const manager of managers) {
    const limit = withTimeout(signal, timeoutMs);
    try {
      return { answer: shape.parse(await unlessAborted(queries.ask(manager, question, request, limit), limit)) };
    } catch (failure) {
      signal.throwIfAborted();
      reason = errorText(failure);
      // A manager that the gossip has not found gives the same error. dockerd tells the gossip no ID.
      const isFound = queries.nodes().some((node) => node.nodeId === manager || !node.answers);
      isUnknown ||= isFound && hasCode(failure, 'Unimplemented');
    }
  }
  return { reason, isUnknown };
}

/** @returns whether a service needs something. @throws SkeinError Unavailable if no manager knows. */
export async function askManagers(
  options: NeedsOptions,
  question: string,
  request: Request,
  what: 'images' | 'volumes',
  signal: AbortSignal,
): Promise<boolean> {
  const outcome = await firstAnswer(options, question, request, z.boolean(), signal);
  if ('answer' in outcome) return outcome.answer ?? false;
  throw new SkeinError('Unavailable', `no manager has said which ${what} the services need: ${outcome.reason}`);
}
