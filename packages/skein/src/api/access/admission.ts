/** Asks the swarm whether a limited connection may begin, and ends those that may no longer go on. */
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { errorText, hasCode, SkeinError, withTimeout } from '../../base/index.ts';
import { retryMs } from '../../base/time/retry.ts';
import type { Engine } from '../types.ts';
import { judge, type Verdict, verdictShape } from './grants.ts';
import { type Admission, type Claim, claimShape } from './roles.ts';

/** A worker sends a claim, and a manager its verdict. */
const grantChannel = 'grant';
const verdictFrame = 1;
const reviewMs = 1_000;
const managerMs = 5_000;
/** docker tries three times before it shows the reason of a refusal. */
const admissionMs = 8_000;
/** An open connection outlasts an election, or the restart of the only manager. */
const confirmationMs = 20_000;

export function serveGrants(engine: Engine): void {
  engine.nodes.channels.serve(grantChannel, async (request, _caller, channel) =>
    channel.sendJson(verdictFrame, await judgeHere(engine, claimShape.parse(request), channel.closed)),
  );
}

/** @throws SkeinError PermissionDenied, or Unavailable if the swarm does not answer. */
export async function admit(engine: Engine, claim: Claim, waitMs = admissionMs): Promise<Admission> {
  // A request's own signal also aborts if the client only closes its side, as netcat does, and still awaits the answer.
  const verdict = await askSwarm(engine, claim, AbortSignal.timeout(waitMs)).catch((cause: unknown) => {
    const reason = `the swarm cannot say whether ${claim.name} still has access, so try later or on another manager`;
    throw new SkeinError('Unavailable', `${reason}: ${errorText(cause)}`, { cause });
  });
  if ('refusal' in verdict) throw new SkeinError('PermissionDenied', verdict.refusal);
  return { claim, role: verdict.role };
}

/** @throws SkeinError as `admit`, also if the role is another one by now. */
export async function confirm(engine: Engine, { claim, role }: Admission): Promise<void> {
  if (!isDeepStrictEqual((await admit(engine, claim, confirmationMs)).role, role))
    throw new SkeinError('PermissionDenied', `the role of ${role.Name} has changed: connect again`);
}

async function judgeHere({ swarm }: Engine, claim: Claim, signal: AbortSignal): Promise<Verdict> {
  await swarm
    .managerGroup()
    ?.current(signal)
    .catch((cause: unknown) => {
      throw signal.aborted
        ? new SkeinError('Unavailable', 'the managers have no majority or no leader', { cause })
        : cause;
    });
  return judge(swarm.control().grants(), claim);
}

async function askSwarm(engine: Engine, claim: Claim, signal: AbortSignal): Promise<Verdict> {
  let problem = '';
  // A worker waits for a manager that restarts, and for its own gossip after a start.
  for (; !signal.aborted; await sleep(retryMs.prompt, undefined, { ref: false })) {
    const { controlAvailable, localNodeState, remoteManagers, error } = engine.swarm.status();
    if (controlAvailable) return await judgeHere(engine, claim, signal);
    if (localNodeState === 'locked') throw new SkeinError('Unavailable', error);
    if (localNodeState === 'inactive' && error === '')
      return claim.role && !claim.key ? { role: claim.role } : { refusal: 'this host is not part of a swarm' };
    const reasons: string[] = [];
    for (const manager of remoteManagers) {
      try {
        const verdict = await askManager(engine, manager, claim, withTimeout(signal, managerMs));
        if (verdict) return verdict;
      } catch (failure) {
        reasons.push(`${manager.address}: ${errorText(failure)}`);
      }
    }
    if (remoteManagers.length > 0 && reasons.length === 0)
      return claim.role ? { role: claim.role } : { refusal: 'the managers run dockerd, which keeps no grants' };
    if (!signal.aborted || problem === '') problem = reasons.join('; ') || error || 'this node knows no manager';
  }
  throw new SkeinError('Unavailable', problem);
}

/** @returns undefined if the manager keeps no grants, because it is a dockerd. */
async function askManager(
  { nodes: { channels } }: Engine,
  { nodeId, address }: { nodeId: string; address: string },
  claim: Claim,
  signal: AbortSignal,
): Promise<Verdict | undefined> {
  const host = address.replace(/^\[?(.*?)\]?:\d+$/, '$1');
  if (channels.nodes().some((node) => node.address === host && node.alive && !node.answers && !node.isKept))
    return undefined;
  try {
    using channel = await channels.open(nodeId, grantChannel, JSON.parse(JSON.stringify(claim)), signal);
    return await channel.expectJson(verdictFrame, verdictShape);
  } catch (error) {
    if (hasCode(error, 'Unimplemented')) return undefined;
    throw error;
  }
}

/** The open connections. Those of one client share their questions to the swarm. */
export class Admitted {
  readonly #engine: Engine;
  /** By admission. BOUNDED by the API's connections. */
  readonly #groups = new Map<string, Set<Duplex>>();

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  add(connection: Duplex, admission: Admission): void {
    if (connection.destroyed) return;
    const id = JSON.stringify(admission);
    const known = this.#groups.get(id);
    const group = known ?? new Set();
    this.#groups.set(id, group.add(connection));
    connection.once('close', () => group.delete(connection));
    if (!known) void this.#review(id, admission, group);
  }

  async #review(id: string, admission: Admission, group: ReadonlySet<Duplex>): Promise<void> {
    try {
      for (;;) {
        await sleep(reviewMs, undefined, { ref: false });
        if (group.size === 0) return;
        await confirm(this.#engine, admission);
      }
    } catch (error) {
      const fields = { who: admission.role.Name, connections: group.size, reason: errorText(error) };
      this.#engine.logger.info(fields, 'closing the connections of a limited client');
      for (const connection of group) connection.destroy();
    } finally {
      this.#groups.delete(id);
    }
  }
}
