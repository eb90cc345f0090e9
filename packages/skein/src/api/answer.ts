/** Takes a request from its route to its reply: the client's role, other nodes, the leader, and the audit log. */
import { SkeinError } from '../base/index.ts';
import { Audit, type Claim, confirm, type Role, type Rule, resultOf, ruleFor } from './access/index.ts';
import { httpStatus } from './errors.ts';
import { answerAsManager, type OriginalRequest } from './leader.ts';
import { relayed } from './relay.ts';
import type { Call, Engine, Handler, Reply, Route } from './types.ts';

export interface Client {
  /** For the audit log. */
  readonly via: string;
  readonly role?: Role | undefined;
  /** Set if the swarm can take the role away. */
  readonly claim?: Claim;
  /** @throws SkeinError for a request that this way to the daemon does not serve. */
  readonly check?: ((route: Route, call: Call) => void) | undefined;
  /** Another node has got the request first, and audits it. */
  readonly isNode?: boolean;
}

export async function answer(
  engine: Engine,
  route: Route,
  given: Call,
  original: OriginalRequest,
  client: Client,
): Promise<Reply> {
  const { role, claim, isNode } = client;
  const audit = new Audit(engine, route, given, client);
  const json = async (): Promise<unknown> => {
    audit.body = await given.json();
    return audit.body;
  };
  const call = { ...given, json };
  try {
    client.check?.(route, call);
    // A worker would have to ask over the network. Its connections end with their next review.
    if (role && claim && engine.swarm.status().controlAvailable) await confirm(engine, { claim, role });
    const rule = role ? ruleFor(engine, role, route) : {};
    const remote = isNode ? undefined : await relayed(engine, route, call, original.url, role);
    const reply =
      remote ?? reduced(await answerAsManager(engine.swarm, checked(route.handler, rule, audit), call, original), rule);
    audit.write(resultOf(reply));
    return reply;
  } catch (error) {
    audit.write(httpStatus(error));
    throw error;
  }
}

const checked =
  (handler: Handler, { check }: Rule, audit: Audit): Handler =>
  async (call) => {
    audit.findObject();
    if (check) await check(call);
    return await handler(call);
  };

function reduced(reply: Reply, { view }: Rule): Reply {
  if (view === undefined) return reply;
  if (reply.kind === 'json') return { ...reply, value: view(reply.value) };
  if (reply.kind === 'forwarded') reply.response.destroy();
  throw new SkeinError('Unavailable', "this manager cannot reduce the leader's answer to the client's role: ask again");
}
