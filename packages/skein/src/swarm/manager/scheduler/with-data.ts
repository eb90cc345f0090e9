/** Chooses the node for a task that may have data somewhere. */
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { mayLeaveDownNode } from '../failover.ts';
import { isOnNode, isOutdated, isWanted, newVolume, satisfiesPlacement } from '../tasks.ts';
import { donorOf } from '../volumes/adoption.ts';
import { claimsIn, isPath, moveOf, nodeName, Phase, State } from '../volumes/claims.ts';
import { dataOf, mountedBy, policyOf, type SlotSpec, serviceName, slotSpecOf } from '../volumes/data.ts';
import {
  commonNodes,
  conflictOf,
  explainHome,
  homesOf,
  ownHome,
  type Placed,
  sharedWith,
  volumesOf,
} from '../volumes/homes.ts';
import { type Answer, canBeAsked } from '../volumes/survey.ts';
import { type Choice, chooseNode } from './choose.ts';
import { availableFilter, type FilterContext, filters, fitFilter } from './filters.ts';
import type { NodeLoad } from './node-load.ts';

/** `predecessor` has to stop first. `isAsking`: nodes have not answered yet. */
export type DataChoice = (Choice & { readonly predecessor?: Task }) | { readonly isAsking: true };

/** For one run of the scheduler. */
export class DataPlacement {
  readonly #context: FilterContext;
  readonly #loads: readonly NodeLoad[];
  /** By volume. */
  #placed: Map<string, Placed[]> | undefined;

  constructor(context: FilterContext, loads: readonly NodeLoad[]) {
    this.#context = context;
    this.#loads = loads;
  }

  /** @param ask returns a node's recent answer, or asks it. @returns undefined for a task without data. */
  choose(task: Task, ask: ((nodeId: string) => Answer | undefined) | undefined): DataChoice | undefined {
    const { tx } = this.#context;
    const slot = slotSpecOf(tx, task);
    // The answer turns the donor's anonymous volumes into claims.
    const donor = donorOf(tx, task);
    const node = donor && tx.get('node', donor.nodeId);
    if (ask && node && canBeAsked(node)) {
      const answer = ask(node.id);
      if (!answer) return { isAsking: true };
      if ('error' in answer) return silent(tx, node.id, answer.error);
    }
    const volumes = slot ? volumesOf(tx, slot) : [];
    if (!slot || volumes.length === 0) return undefined;
    const waits = policyOf(slot.service) !== 'follow';
    const inventories = new Map<string, Inventory>();
    if (ask && volumes.some((volume) => !isPath(volume) && !ownHome(tx, slot, volume))) {
      const nodes = this.#loads
        .map(({ node }) => node)
        .filter((node) => canBeAsked(node) && satisfiesPlacement(node, task.spec));
      for (const [{ id }, answer] of nodes.map((node) => [node, ask(node.id)] as const)) {
        if (!answer) return { isAsking: true };
        if ('inventory' in answer) inventories.set(id, answer.inventory);
        else if (waits) return silent(tx, id, answer.error);
      }
    }
    const choice = this.#choose(task, slot, inventories, ask);
    if (!('load' in choice)) return choice;
    // The donor never had to share its anonymous volumes, so it stops first, also with `start-first`.
    const adopts = claimsIn(tx)
      .ofSlot(serviceName(slot.service), slot.slot)
      .some((claim) => claim.serviceId === task.serviceId);
    const predecessor = donor && adopts && isWanted(donor) ? donor : undefined;
    if (this.#placed) this.#note(this.#placed, { ...task, nodeId: choice.load.node.id });
    return {
      ...choice,
      remark: remarkOf(tx, slot, choice.load.node.id) || choice.remark,
      ...(predecessor && { predecessor }),
    };
  }

  #choose(
    task: Task,
    slot: SlotSpec,
    inventories: ReadonlyMap<string, Inventory>,
    ask: ((nodeId: string) => Answer | undefined) | undefined,
  ): DataChoice {
    const { tx } = this.#context;
    const waits = policyOf(slot.service) !== 'follow';
    const all = homesOf(tx, slot, inventories, (volume) => this.#placedWith(volume));
    const own = all.filter(({ origin }) => origin === 'own');
    const firm = waits ? all.filter(({ origin }) => origin !== 'empty') : own;
    const open = this.#loads.filter(({ node }) => !blockingMove(tx, slot, node.id));
    const among = (nodeIds: readonly string[]): Choice =>
      chooseNode(
        task,
        open.filter(({ node }) => nodeIds.includes(node.id)),
        this.#context,
      );
    const conflict = waits ? conflictOf(tx, slot, firm) : undefined;
    if (conflict) return { reason: conflict };
    for (const homes of [all, firm, firm.slice(0, 1)]) {
      const choice = among(commonNodes(homes));
      if ('load' in choice) return choice;
      if (waits && homes === firm) break;
    }
    const [home] = firm;
    if (home) {
      const [nodeId = ''] = [...commonNodes(firm), ...home.nodeIds];
      const moving = blockingMove(tx, slot, nodeId);
      if (moving) return { reason: moving };
      const load = this.#loads.find(({ node }) => node.id === nodeId);
      // The user may have removed the volume. The answer would end the claim.
      if (load && ask && canBeAsked(load.node)) ask(nodeId);
      const { why, isBrief, predecessor } = this.#obstacle(task, slot, load);
      const reason = explainHome(tx, home.volume, nodeId, why, load?.node.status?.state === NodeStatus_State.READY);
      if (waits || isBrief) return { reason, ...(predecessor && { predecessor }) };
    }
    return chooseNode(task, open, this.#context);
  }

  /** @returns why the node of a task's data does not take it, and whether that ends by itself. */
  #obstacle(
    task: Task,
    { service }: SlotSpec,
    load: NodeLoad | undefined,
  ): { why: string; isBrief: boolean; predecessor?: Task } {
    const { tx } = this.#context;
    if (!load) return { why: 'was removed from the swarm', isBrief: false };
    const { node } = load;
    const availability = node.spec?.availability ?? NodeSpec_Availability.ACTIVE;
    const isDown = node.status?.state === NodeStatus_State.DOWN;
    if (availability !== NodeSpec_Availability.ACTIVE)
      return { why: availability === NodeSpec_Availability.DRAIN ? 'is drained' : 'is paused', isBrief: false };
    const leaving = tx
      .tasksByNode(node.id)
      .filter(
        (other) =>
          isOnNode(other) && (!isWanted(other) || (other.serviceId === task.serviceId && other.slot === task.slot)),
      );
    for (const { id } of leaving) load.remove(id);
    const refusal = filters.find(
      (filter) => filter !== availableFilter && filter !== fitFilter && !filter.passes(task, load, this.#context),
    );
    for (const other of leaving) load.put(other);
    if (refusal) return { why: `cannot run the task (${refusal.explain(1, node)})`, isBrief: false };
    if (isDown)
      return {
        why: node.status?.hostAnswers ? 'answers, but its daemon does not' : 'is down',
        isBrief: !mayLeaveDownNode(tx, service, task, node),
      };
    if (!availableFilter.passes(task, load, this.#context)) return { why: 'is not ready yet', isBrief: true };
    // The node may recover within seconds, so that is no reason to leave the data.
    if (node.status?.unfit) return { why: `cannot start tasks: ${node.status.unfit.subject}`, isBrief: true };
    const predecessor = leaving.find((other) => isWanted(other) && isOutdated(tx, service, other));
    return { why: 'has room when another task has stopped', isBrief: true, ...(predecessor && { predecessor }) };
  }

  #placedWith(volume: string): readonly Placed[] {
    if (!this.#placed) {
      this.#placed = new Map();
      for (const task of this.#context.tx.list('task'))
        if (isOnNode(task) && isWanted(task)) this.#note(this.#placed, task);
    }
    return this.#placed.get(volume) ?? [];
  }

  #note(placed: Map<string, Placed[]>, task: Task): void {
    const { tx } = this.#context;
    const slot = slotSpecOf(tx, task);
    if (!slot) return;
    const entry = { service: serviceName(slot.service), nodeId: task.nodeId };
    for (const volume of [...dataOf(tx, slot).map((datum) => datum.volume), ...sharedWith(slot)])
      placed.set(volume, [...(placed.get(volume) ?? []), entry]);
  }
}

const silent = (tx: ReadTransaction, nodeId: string, error: string): Choice => ({
  reason: `${nodeName(tx, nodeId)} may have the task's volumes, but does not tell: ${error}`,
});

/** A task must not write to a copy that is being read for the last time, or replaced. */
function blockingMove(tx: ReadTransaction, slot: SlotSpec, nodeId: string): string | undefined {
  for (const { volume } of mountedBy(tx, slot)) {
    const move = moveOf(tx, volume, nodeId);
    if (move && (move.to === nodeId || move.phase !== Phase.COPY))
      return `volume ${volume} is moving to ${nodeName(tx, move.to)}${move.error && `: ${move.error}`}`;
  }
  return undefined;
}

/** @returns '' unless the slot has left data on another node, or does so now. */
function remarkOf(tx: ReadTransaction, slot: SlotSpec, nodeId: string): string {
  const volumes = dataOf(tx, slot).map(({ volume }) => volume);
  const left = claimsIn(tx)
    .ofSlot(serviceName(slot.service), slot.slot)
    .filter((claim) => claim.state !== State.GIVEN_UP && claim.nodeId !== nodeId && volumes.includes(claim.volume));
  if (left.length === 0) return '';
  return newVolume + left.map((claim) => `the old ${claim.volume} is on ${nodeName(tx, claim.nodeId)}`).join(', ');
}
