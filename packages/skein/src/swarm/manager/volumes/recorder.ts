import type { Node, Service, Task, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { StoreEvent, WriteTransaction } from '../../store/index.ts';
import type { LoopContext, LoopTask } from '../loop.ts';
import { isWanted } from '../tasks.ts';
import { byRecency, donorsOn, hasRun, runs } from './adoption.ts';
import { claimsIn, isCurrent, isPath, maximumClaims, newClaim, State, writeClaims } from './claims.ts';
import { mountedBy, policyOf, type SlotSpec, serviceName, slotSpecOf, ties } from './data.ts';
import { canBeAsked, type Survey } from './survey.ts';

/** How often nodes are asked while a claim is unconfirmed, or a copy that a slot has left may be removed. */
const confirmMs = 5_000;

/** The loop that notes on which node each slot has used its volumes. */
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
    return this.#begun.length > 0 || this.#seeksDonors;
  }

  run(): number | undefined {
    const { store, clock, logger } = this.#context;
    const now = clock.elapsed();
    store.update((tx) => {
      let claims = claimsIn(tx).all;
      for (const task of this.#begun) {
        const slot = slotSpecOf(tx, task);
        if (!slot || (mountedBy(tx, slot).length === 0 && policyOf(slot.service) !== 'share')) continue;
        claims = withClaims(tx, claims, slot, task.nodeId, this.#isCatchingUp ? runs(task) : isWanted(task));
        this.#unconfirmed.set(task.nodeId, now);
      }
      for (const { id } of this.#seeksDonors ? tx.list('node') : [])
        if (donorsOn(tx, id).length > 0) this.#unconfirmed.set(id, now);
      if (claims.length > maximumClaims)
        logger.warn({ limit: maximumClaims }, 'too many volumes: some are not tracked');
      writeClaims(tx, claims);
    });
    const hasNews = this.#begun.length > 0 || this.#seeksDonors;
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
      const left = claimsIn(tx).all.flatMap(
        ({ state, nodeId }) => (state === State.LEFT && tx.get('node', nodeId)) || [],
      );
      for (const { id } of left.filter(canBeAsked)) survey.read(id, this.#context.clock.elapsed() - confirmMs / 2);
      return this.#unconfirmed.size + left.length > 0;
    });
  }
}

/** @returns whether there may be donors that their nodes have not heard of: a service begins to share, or a node is upgraded. */
function mayReveal({ table, action, object, previous }: StoreEvent): boolean {
  if (action !== 'update') return false;
  if (table === 'service') return policyOf(object as Service) !== policyOf(previous as Service);
  const versionOf = (node: Node) => node.description?.engine?.engineVersion;
  return table === 'node' && versionOf(object as Node) !== versionOf(previous as Node);
}

/** @param isLatest false for a task that the slot may have given up since. It only fills gaps. */
function withClaims(
  tx: WriteTransaction,
  before: readonly VolumeClaim[],
  slot: SlotSpec,
  nodeId: string,
  isLatest: boolean,
): readonly VolumeClaim[] {
  const service = serviceName(slot.service);
  let claims = before;
  for (const { volume, kind } of mountedBy(tx, slot)) {
    const isOwn = (claim: VolumeClaim): boolean => claim.service === service && claim.slot === slot.slot;
    const former = claims.find((claim) => claim.volume === volume && isOwn(claim) && isCurrent(claim));
    if (former?.nodeId === nodeId || (former && !isLatest)) continue;
    const others = claims.flatMap((claim) => {
      if (claim === former) return ties(kind, slot.service) && !isPath(volume) ? { ...claim, state: State.LEFT } : [];
      const isSuperseded = claim.service === '' || isOwn(claim);
      return claim.volume === volume && claim.nodeId === nodeId && isSuperseded ? [] : claim;
    });
    const serviceId = former?.serviceId ?? '';
    claims = [...others, newClaim(tx, { volume, kind, nodeId, service, slot: slot.slot, serviceId })];
  }
  return claims;
}
