/**
 * Requests about the cluster on a swarm with several managers. Every manager answers reads. If a handler has to write and
 * another manager leads, the same request goes to the leader's engine, and its answer to the client.
 */
import { type IncomingMessage, request as sendRequest } from 'node:http';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode, RpcError, SkeinError, withTimeout } from '../base/index.ts';
import { retryMs } from '../base/time/retry.ts';
import { leaderTimeoutMs, NotLeader, noLeader } from '../swarm/manager/index.ts';
import type { ManagerGroup, SwarmNode } from '../swarm/node/types.ts';
import { type Role, roleShape } from './access/roles.ts';
import type { RequestBody } from './body.ts';
import type { Call, Handler, Reply } from './types.ts';

/** Marks an answer of a manager that does not lead, and has changed nothing. */
const notLeader = 'skein-not-leader';

/** Has the role of the client whose request a manager passes on, as JSON. */
const roleHeader = 'skein-role';

export function forwardedRole({ [roleHeader]: text }: Call['headers']): Role | undefined {
  return typeof text === 'string' ? roleShape.parse(JSON.parse(decodeURIComponent(text))) : undefined;
}

/** Names the client of a request that a manager passes on. */
export const whoHeader = 'skein-who';

/** Requests that only concern the cluster. The leader accepts no others from managers. */
const clusterPath =
  /^\/(swarm|swarm\/(update|unlockkey)|(nodes|services|tasks|secrets|configs)(\/.*)?|networks\/(?!prune$)[^/]+|skein\/(networks\/.*|nodes\/.*|volumes(\/.*)?|grants(\/revoke)?|https(\/(renew|settings))?|rebalance|webhook(\/test)?|stacks\/check|swarm\/(network|remote-containers)))$/;
/** These also have answers without a leader: a host has networks of its own. */
const mixedPath = /^\/networks(\/.*)?$/;

/** The request as it came in. */
export interface OriginalRequest {
  readonly url: string;
  readonly body: Pick<RequestBody, 'bytes'>;
}

/** @throws SkeinError PermissionDenied for what is none of the other managers' business. */
export function checkForwarded({ path }: Call): void {
  if (!clusterPath.test(path))
    throw new SkeinError('PermissionDenied', `${path} is not a request that managers pass on to the leader`);
}

/** @returns the header that marks a NotLeader error. */
export function notLeaderHeader(error: unknown): Record<string, string> {
  return error instanceof NotLeader ? { [notLeader]: 'true' } : {};
}

/**
 * Answers a request with current data, once everything that it changed is safe.
 * @throws RpcError with Docker's messages if there is no leader, or if it lost its leadership meanwhile.
 */
export async function answerAsManager(
  swarm: SwarmNode,
  handler: Handler,
  call: Call,
  original: OriginalRequest,
): Promise<Reply> {
  const isMixed = mixedPath.test(call.path);
  const group = isMixed || clusterPath.test(call.path) ? swarm.managerGroup() : undefined;
  if (group === undefined) return handler(call);
  let patience: AbortSignal | undefined;
  for (;;) {
    const failure = await group.current(call.signal, { isOptional: isMixed }).then(
      () => undefined,
      (error: unknown) => ({ error }),
    );
    // This node may have been demoted meanwhile.
    if (swarm.managerGroup() !== group) return answerAsManager(swarm, handler, call, original);
    if (failure && !isMixed) throw failure.error;
    const reply = await answerHere(group, handler, call);
    if (reply !== undefined) return reply;
    if (call.isForwarded) throw new NotLeader();
    // It begins here, so that a slow read does not use it up.
    patience ??= withTimeout(call.signal, leaderTimeoutMs);
    const who = encodeURIComponent(call.who());
    const role = call.role && { [roleHeader]: encodeURIComponent(JSON.stringify(call.role)) };
    const headers = { ...call.headers, [whoHeader]: who, ...role };
    const response = await askLeader(group, { ...call, headers }, original, patience);
    if (response !== undefined) return { kind: 'forwarded', response };
  }
}

/** @returns undefined if only the leader can answer. */
async function answerHere(group: ManagerGroup, handler: Handler, call: Call): Promise<Reply | undefined> {
  const since = group.losses;
  try {
    const reply = await handler(call);
    await settle(group, since);
    return reply;
  } catch (error) {
    if (error instanceof NotLeader) return undefined;
    // An error may depend on changes as well.
    await settle(group, since);
    throw error;
  }
}

async function settle(group: ManagerGroup, since: number): Promise<void> {
  try {
    await group.settled(since);
  } catch (error) {
    throw lostLeadership(error);
  }
}

/** swarmkit raft.go: ErrLostLeadership. Whether the change took place is unknown. */
const lostLeadership = (cause: unknown): RpcError =>
  new RpcError('Unknown', 'raft: failed to process the request: node lost leader status', { cause });

/**
 * Sends a request to the leader. It is sent again only if the first one had no effect.
 * @returns undefined if this manager leads by now.
 */
export async function askLeader(
  group: ManagerGroup,
  call: Pick<Call, 'method' | 'headers' | 'signal'>,
  { url, body }: OriginalRequest,
  patience: AbortSignal,
): Promise<IncomingMessage | undefined> {
  const bytes = await body.bytes();
  let refusal: unknown;
  while (!patience.aborted) {
    let connection: Duplex | undefined;
    try {
      connection = await group.connectLeader(patience);
    } catch (error) {
      call.signal.throwIfAborted();
      if (error instanceof RpcError) throw refusal ?? error;
      // A leader that was just upgraded still has its former description.
      if (hasCode(error, 'FailedPrecondition')) refusal = error;
      await sleep(retryMs.immediate);
      continue;
    }
    if (connection === undefined) return undefined;
    try {
      const response = await send(connection, call, url, bytes);
      if (response.headers[notLeader] === undefined) return response;
      response.destroy();
    } catch (error) {
      call.signal.throwIfAborted();
      if (call.method !== 'GET') throw lostLeadership(error);
    }
    await sleep(retryMs.immediate);
  }
  call.signal.throwIfAborted();
  throw refusal ?? noLeader();
}

function send(
  connection: Duplex,
  { method, headers, signal }: Pick<Call, 'method' | 'headers' | 'signal'>,
  url: string,
  body: Buffer,
): Promise<IncomingMessage> {
  const { connection: _c, 'transfer-encoding': _t, upgrade: _u, expect: _e, ...kept } = headers;
  return new Promise((resolve, reject) => {
    const request = sendRequest({
      createConnection: () => connection,
      method,
      path: url,
      headers: { ...kept, host: 'leader', 'content-length': body.length },
      signal,
    });
    request.once('response', resolve);
    request.once('error', reject);
    request.end(body);
  });
}
