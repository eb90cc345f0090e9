/** The audit log: a line for each change, and for each request that reaches into a container or takes keys. */
import { isObject } from '../json.ts';
import { flagParameter } from '../parameters.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { addressedName } from './audit-names.ts';
import type { Role } from './roles.ts';
import { keyOf } from './rules.ts';

const takesData = /^GET \/(swarm\/unlockkey|skein\/(swarm\/backup|archives\/:id)|containers\/:id\/(archive|export))$/;
const changesNothing = /^POST \/(.*\/(wait|resize)|skein\/(doctor|trace|volumes\/check))$/;

/** The answer to `GET /swarm` has the join tokens, unless the client declines them. */
function isAudited(route: Route, call: Call): boolean {
  const key = keyOf(route);
  if (key === 'GET /swarm') return flagParameter(call, 'tokens', true);
  return takesData.test(key) || (route.method !== 'GET' && route.method !== 'HEAD' && !changesNothing.test(key));
}

export interface Auditee {
  /** The socket, or the name in the client's certificate. */
  readonly via: string;
  readonly role?: Role | undefined;
  /** Another node has got the request first, and audits it. */
  readonly isNode?: boolean;
}

/** Collects one request's line. */
export class Audit {
  /** The request's JSON, if it was read. Only its name is logged. */
  body: unknown;
  readonly #engine: Engine;
  readonly #route: Route;
  readonly #call: Call;
  readonly #client: Auditee;
  readonly #isWanted: boolean;
  #addressed: string | undefined;

  constructor(engine: Engine, route: Route, call: Call, client: Auditee) {
    this.#engine = engine;
    this.#route = route;
    this.#call = call;
    this.#client = client;
    this.#isWanted = !client.isNode && isAudited(route, call);
  }

  /** Call it just before the handler. A follower is then up to date, and the object still exists. */
  findObject(): void {
    if (this.#isWanted) this.#addressed ??= addressedName(this.#engine, this.#route, this.#call);
  }

  /** @param result an HTTP status, or `begun` for a stream. */
  write(result: number | 'begun'): void {
    // Each connection of a limited client begins with this request. Only a refusal is news.
    if (!this.#isWanted || (this.#route.path.startsWith('/skein/access') && result === 204)) return;
    // A request that was refused or relayed has not reached the handler.
    this.findObject();
    const { body } = this;
    const { via, role } = this.#client;
    const given = (isObject(body) && typeof body.Name === 'string' ? body.Name : this.#call.query.get('name'))?.slice(
      0,
      200,
    );
    const object = this.#addressed?.slice(0, 200) ?? given;
    const newName = given && given !== object ? given : undefined;
    // The query stays out, because it may have the arguments of a build.
    const what = `${this.#route.method} ${this.#call.path}`;
    this.#engine.logger.info(
      { who: role?.Name ?? via, role: role?.Role ?? 'all', what, object, newName, result },
      'audit',
    );
  }
}

export function resultOf(reply: Reply): number | 'begun' {
  if (reply.kind === 'forwarded') return reply.response.statusCode ?? 502;
  return 'status' in reply ? reply.status : 'begun';
}
