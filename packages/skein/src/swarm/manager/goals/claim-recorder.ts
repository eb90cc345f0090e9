import { hasFeature } from '../../../base/index.ts';
import type { Node, Service, Task, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, StoreEvent } from '../../store/index.ts';
import { byRecency, donorsOn, hasRun, mayHaveSlotVolumes, runs } from '../data/adoption.ts';
import {
  claimsIn,
  concernsData,
  isCurrent,
  isOrdered,
  isSettled,
  isUndecided,
  Kind,
  maximumClaims,
  writeClaims,
} from '../data/claims.ts';
import { successorOf } from '../data/corrections.ts';
import { mountedBy, shares, slotSpecOf } from '../data/data.ts';
import { relocated, strandedGuests } from '../data/followers.ts';
import { unheardNodes } from '../data/roll-call.ts';
import { withClaims } from '../data/starts.ts';
import { canBeAsked, type Survey } from '../data/survey.ts';
import type { LoopContext, LoopTask } from '../model/loop.ts';
import { isWanted } from '../model/tasks.ts';
import { replaceTasks } from './moves/stop.ts';

/** How often nodes are asked while a claim is unconfirmed, or a copy that a slot has left may be removed. */
const confirmMs = 5_000;

/** The loop that notes on which node each slot has used its volumes, and sends their guests after them. */
export class ClaimRecorder implements LoopTask {
  readonly name = 'claim recorder';
  readonly #context: LoopContext;
  readonly #survey: Survey | undefined;
  /** Tasks that have begun to run, oldest first. BOUNDED by the tasks. */
  #begun: Task[];
  /** Node ID → the time after which its answer confirms the claims. BOUNDED by the nodes. */
  readonly #unconfirmed = new Map<string, number>();
  /** A leader of an earlier release, or dockerd, has noted nothing. */
  #isCatchingUp = true;
  #seeksDonors = false;
  /** The claims when the guests were last compared with their hosts. */
  #followed: readonly VolumeClaim[] | undefined;
  /** Nodes whose disk may have changed unseen. BOUNDED by the nodes. */
  readonly #returned = new Set<string>();

  constructor(context: LoopContext, survey: Survey | undefined) {
    this.#context = context;
    this.#survey = survey;
    const tasks = context.store.view((tx) => tx.list('task').filter(hasRun));
    const slots = Map.groupBy(tasks.sort(byRecency), ({ serviceId, slot }) => `${serviceId}.${slot}`);
    this.#begun = [...slots.values()].flatMap((history) => history.slice(-1));
  }

  notice(events: readonly StoreEvent[]): boolean {
    for (const { table, action, object, previous } of events)
      if (table === 'task' && action === 'update' && hasRun(object as Task) && !hasRun(previous as Task))
        this.#begun.push(object as Task);
    this.#seeksDonors ||= events.some(mayReveal);
    for (const { object } of events.filter(hasReturned)) this.#returned.add(object.id);
    const hasClaims = events.some(concernsData);
    return this.#begun.length > 0 || this.#seeksDonors || this.#returned.size > 0 || hasClaims;
  }

  run(): number | undefined {
    const { store, clock, logger } = this.#context;
    const now = clock.elapsed();
    store.update((tx) => {
      let claims = claimsIn(tx).all;
      for (const task of this.#begun) {
        const slot = slotSpecOf(tx, task);
        if (mayHaveSlotVolumes(tx, task)) this.#unconfirmed.set(task.nodeId, now);
        if (!slot || mountedBy(tx, slot).length === 0) continue;
        claims = withClaims(tx, claims, slot, task, this.#isCatchingUp ? runs(task) : isWanted(task));
        this.#unconfirmed.set(task.nodeId, now);
      }
      for (const { id } of this.#seeksDonors ? tx.list('node') : [])
        if (donorsOn(tx, id).length > 0) this.#unconfirmed.set(id, now);
      const unseen = this.#isCatchingUp ? tx.list('node').map(({ id }) => id) : this.#returned;
      if (claims.length > 0) for (const id of unseen) this.#unconfirmed.set(id, now);
      if (claims.length > maximumClaims)
        logger.warn({ limit: maximumClaims }, 'too many volumes: some are not tracked');
      writeClaims(tx, claims);
      // An upgrade restarts no task.
      if (this.#followed)
        replaceTasks(tx, strandedGuests(tx, relocated(this.#followed, claimsIn(tx).all)), clock.date());
    });
    this.#followed = store.view(claimsIn).all;
    const hasNews = this.#begun.length > 0 || this.#seeksDonors || this.#returned.size > 0;
    this.#returned.clear();
    [this.#begun, this.#isCatchingUp, this.#seeksDonors] = [[], false, false];
    return this.#confirm(hasNews ? now : undefined) ? clock.date() + confirmMs : undefined;
  }

  /** @returns whether an answer is missing. */
  #confirm(newsAt: number | undefined): boolean {
    const survey = this.#survey;
    if (!survey) return false;
    return this.#context.store.view((tx) => {
      for (const [nodeId, since] of this.#unconfirmed) {
        const node = tx.get('node', nodeId);
        // An older question may be under way.
        if (node && canBeAsked(node) && since === newsAt) survey.refresh(nodeId);
        else if (!node || !canBeAsked(node) || 'inventory' in (survey.read(nodeId, since) ?? {}))
          this.#unconfirmed.delete(nodeId);
      }
      const unsettled = claimsIn(tx).all.flatMap((claim) => (isWatched(tx, claim) ? claim.nodeId : []));
      const watched = [...unsettled, ...unheardNodes(tx)].flatMap((id) => tx.get('node', id) ?? []);
      for (const { id } of new Set(watched.filter(canBeAsked)))
        survey.read(id, this.#context.clock.elapsed() - confirmMs / 2);
      return this.#unconfirmed.size + watched.length > 0;
    });
  }
}

/** @returns whether there may be donors that their nodes have not heard of: a service begins to share, or a node is upgraded. */
function mayReveal({ table, action, object, previous }: StoreEvent): boolean {
  if (action !== 'update') return false;
  if (table === 'service') return shares(object as Service) !== shares(previous as Service);
  const versionOf = (node: Node) => node.description?.engine?.engineVersion;
  return table === 'node' && versionOf(object as Node) !== versionOf(previous as Node);
}

const hasReturned = ({ table, action, object, previous }: StoreEvent): boolean =>
  table === 'node' &&
  action === 'update' &&
  (object as Node).status?.state === NodeStatus_State.READY &&
  (previous as Node).status?.state !== NodeStatus_State.READY;

/** @returns whether the node's disk has yet to show what the claim says, or the user may remove a copy that a slot has left. */
function isWatched(tx: ReadTransaction, claim: VolumeClaim): boolean {
  if (isUndecided(claim)) return true;
  if (
    claim.kind !== Kind.LOCAL ||
    isSettled(claim) ||
    !hasFeature(tx.get('node', claim.nodeId) ?? {}, 'volume-identity')
  )
    return false;
  return isCurrent(claim) ? !isOrdered(claim) : successorOf(tx, claim) !== undefined;
}
