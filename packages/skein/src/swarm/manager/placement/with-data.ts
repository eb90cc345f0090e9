/** Chooses the node for a task that may have data somewhere. */

import { plannedNodeLabel } from '../../../base/containers/compose-labels.ts';
import type { Wait } from '../../../base/containers/task-waits.ts';
import { isRetired } from '../../../base/containers/volume-identity.ts';
import type { ExpectedVolume, Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { donorOf } from '../data/adoption.ts';
import { Undecided } from '../data/cases.ts';
import { claimsIn, isPath, Kind, moveOf, nodeName, Phase, Role, State } from '../data/claims.ts';
import { dataOf, mountedBy, policyOf, type SlotSpec, shares, slotSpecOf } from '../data/data.ts';
import { disagreementOf } from '../data/disagreement.ts';
import { doubtOf } from '../data/doubts.ts';
import { expectedOn, remarkOf, type Situation } from '../data/expected.ts';
import { awaitsFellows } from '../data/fellows.ts';
import { globalObstacle, hostsOf, obstacleOfHost } from '../data/guests.ts';
import {
  breaksConstraints,
  commonNodes,
  conflictOf,
  explainHome,
  type Home,
  homesOf,
  ownHome,
  volumesOf,
} from '../data/homes.ts';
import { mayLeaveData } from '../data/leaving.ts';
import { type Answer, canBeAsked } from '../data/survey.ts';
import { otherWriters, placedOn } from '../data/users.ts';
import { isJob, isOnNode, isOutdated, isSameSlot, isWanted, satisfiesPlacement } from '../model/tasks.ts';
import { type Choice, chooseNode } from './choose.ts';
import { obstacleOn } from './home-obstacle.ts';
import type { NodeLoad } from './node-load.ts';
import type { Snapshot } from './snapshot.ts';

/** `predecessor` has to stop first. */
type DataChoice = Choice & { readonly predecessor?: Task | undefined; readonly expected?: ExpectedVolume[] };
type Asking = { readonly ask: readonly string[] };
/** Why the task cannot go to a node, by node. */
type Barred = ReadonlyMap<string, Wait>;

/** The nodes' recent answers about their volumes. */
export interface Answers {
  of(nodeId: string): Answer | undefined;
  /** The nodes that have not had their chance to contradict a new leader's store. */
  unheard(): readonly string[];
  /** The plugin that has a global volume of this name. */
  readonly pluginOf: (volume: string) => string | undefined;
}

/** @returns undefined for a task without data. */
export function chooseWithData(
  snapshot: Snapshot,
  task: Task,
  answers: Answers | undefined,
  barred: Barred,
): DataChoice | Asking | undefined {
  const { tx, now } = snapshot;
  // The answer turns the donor's anonymous volumes into claims.
  const donor = donorOf(tx, task);
  const node = donor && tx.get('node', donor.nodeId);
  if (answers && node && canBeAsked(node)) {
    const answer = answers.of(node.id);
    if (!answer) return { ask: [node.id] };
    if ('error' in answer) return silent(tx, node.id, answer.error);
  }
  const slot = slotSpecOf(tx, task);
  const absent = slot ? undefined : globalObstacle(tx, task);
  if (absent) return { wait: absent };
  if (!slot || volumesOf(tx, slot).length === 0) return undefined;
  if (answers && awaitsFellows(tx, slot.service, now)) return { ask: [] };
  const choose = (closed: Barred) => orWait(() => new DataPlacement(snapshot, task, slot, closed).choose(answers));
  // The plan may be old, so it yields to the task's data, and to a node that cannot take the task.
  const unplanned = unplannedNodes(tx, slot).map((id): [string, Wait] => [id, { kind: 'no-node', refusals: [] }]);
  const planned = unplanned.length > 0 ? choose(new Map([...unplanned, ...barred])) : undefined;
  const choice = planned && !('wait' in planned) ? planned : choose(barred);
  // The only writer of a copy stops first, also with `start-first`.
  if (!('load' in choice) || !choice.expected?.some(({ isExclusive }) => isExclusive)) return choice;
  const isReplaced = (other: Task): boolean =>
    isSameSlot(other, task) && isOnNode(other) && isWanted(other) && isOutdated(tx, slot.service, other);
  return { ...choice, predecessor: tx.tasksByNode(choice.load.node.id).find(isReplaced) };
}

/**
 * A deployment plans one node for the first tasks of services that share data.
 * @returns the other nodes. None if the slot has its data, or if services that share it run elsewhere.
 */
function unplannedNodes(tx: ReadTransaction, slot: SlotSpec): string[] {
  const planned = slot.service.spec?.annotations?.labels[plannedNodeLabel];
  if (planned === undefined || !shares(slot.service)) return [];
  const open = volumesOf(tx, slot).filter((volume) => !ownHome(tx, slot, volume));
  const others = open.length > 0 ? tx.list('node').flatMap(({ id }) => (id === planned ? [] : id)) : [];
  return others.some((id) => open.some((volume) => placedOn(tx, id, volume).length > 0)) ? [] : others;
}

class DataPlacement {
  readonly #snapshot: Snapshot;
  readonly #task: Task;
  readonly #slot: SlotSpec;
  readonly #barred: Barred;

  constructor(snapshot: Snapshot, task: Task, slot: SlotSpec, barred: Barred) {
    this.#snapshot = snapshot;
    this.#task = task;
    this.#slot = slot;
    this.#barred = barred;
  }

  /** A task that can return to its data needs only the answer of that node. */
  choose(answers: Answers | undefined): DataChoice | Asking {
    const [{ tx, loads, placed }, slot] = [this.#snapshot, this.#slot];
    if (!answers) return this.#checked(new Map());
    const nodes = loads.map(({ node }) => node).filter(canBeAsked);
    const volumes = volumesOf(tx, slot);
    const own = volumes.flatMap((volume) => ownHome(tx, slot, volume) ?? []);
    const hosts = hostsOf(tx, slot, placed);
    // Only the nodes know whether the copy that a guest would go to has files.
    const isSettled = own.length === volumes.length && hosts.every(({ nodeIds: [id] }) => own[0]?.nodeIds[0] === id);
    const hasLocal = dataOf(tx, slot).some(({ kind }) => kind === Kind.LOCAL);
    const unheard = hasLocal && own.length > 0 ? answers.unheard() : [];
    if (unheard.length > 0) return { ask: unheard };
    const homes = new Set([...hosts, ...own].flatMap(({ nodeIds }) => nodeIds));
    const after = (asked: readonly Node[]): DataChoice | Asking => {
      const inventories = new Map<string, Inventory>();
      for (const node of asked) {
        const answer = answers.of(node.id);
        if (!answer) return { ask: asked.map(({ id }) => id) };
        if ('inventory' in answer) inventories.set(node.id, answer.inventory);
        else if (
          policyOf(tx, slot.service) !== 'follow' &&
          satisfiesPlacement(node, slot.spec) &&
          volumes.some((volume) => !isPath(volume) && !ownHome(tx, slot, volume))
        )
          return silent(tx, node.id, answer.error);
      }
      return this.#checked(inventories);
    };
    if (!isSettled) return after(nodes);
    const choice = after(nodes.filter(({ id }) => (hasLocal || hosts.length > 0) && homes.has(id)));
    const isAway =
      'load' in choice ? !homes.has(choice.load.node.id) : 'wait' in choice && choice.wait.kind === 'disagreement';
    return isAway ? after(nodes) : choice;
  }

  /** Refuses a node whose disk contradicts the store. A task that may fail over tries other nodes, unless a newer copy exists. */
  #checked(inventories: Situation['inventories']): DataChoice {
    const [{ tx, placed, now }, slot] = [this.#snapshot, this.#slot];
    const situation = { tx, inventories, placed, now };
    const doubt = doubtOf(situation, slot);
    if (doubt) return { wait: doubt };
    const closed = new Map([...this.#barred, ...otherWriters(tx, slot, inventories, placed)]);
    let lost: DataChoice | undefined;
    for (;;) {
      const choice = this.#choose(situation, closed);
      if (!('load' in choice)) return lost ?? choice;
      const nodeId = choice.load.node.id;
      const expected = expectedOn(situation, slot, nodeId);
      const refusal = disagreementOf(situation, expected, nodeId);
      if (!refusal)
        return { ...choice, expected, remark: remarkOf(situation, slot, nodeId, expected) ?? choice.remark };
      const wait = { kind: 'disagreement', detail: refusal.text } as const;
      lost ??= { wait };
      if (refusal.fault === 'replaced' || policyOf(tx, slot.service) !== 'follow') return lost;
      closed.set(nodeId, wait);
    }
  }

  #choose(situation: Situation, closed: Barred): DataChoice {
    const [{ tx, inventories, placed, now }, task, slot] = [situation, this.#task, this.#slot];
    const follows = mayLeaveData(tx, slot, inventories, now);
    // With `follow`, a reader's constraints count more than another service's data.
    const hosts = hostsOf(tx, slot, placed, inventories).filter(
      ({ nodeIds }) =>
        !follows || isJob(slot.service) || nodeIds.some((id) => !breaksConstraints(tx.get('node', id), slot)),
    );
    const unreachable = hosts.map((host) => obstacleOfHost(tx, slot, host)).find(Boolean);
    if (unreachable) return { wait: unreachable };
    const all = homesOf(tx, slot, inventories, placed, hosts);
    const firm = all.filter(({ origin }) => (follows ? origin === 'own' || origin === 'host' : origin !== 'preferred'));
    const open = this.#snapshot.loads.filter(({ node }) => !blockingMove(tx, slot, node.id) && !closed.has(node.id));
    const among = (homes: readonly Home[]): Choice => {
      const nodeIds = commonNodes(homes);
      const candidates = open.filter(({ node }) => nodeIds.includes(node.id));
      return chooseNode(task, candidates, this.#snapshot);
    };
    const written = dataOf(tx, slot).flatMap(({ volume, role }) => (role === Role.WRITER ? volume : []));
    const own = firm.filter(({ volume }) => written.includes(volume));
    // The task waits if the node of each volume could run it. Otherwise it fails over.
    const needsAll = (): boolean => own.every((home) => 'load' in among([home]));
    const conflict = conflictOf(tx, slot, follows ? own : firm);
    if (conflict && (!follows || needsAll())) return { wait: conflict };
    for (const homes of follows ? [all, firm, firm.slice(0, 1)] : [all, firm]) {
      const choice = among(homes);
      if ('load' in choice) return choice;
    }
    const [home] = firm;
    if (home) {
      // Of several nodes with the data, one that is closed tells best why the task waits.
      const [nodeId = ''] = [
        ...commonNodes(firm).filter((id) => closed.has(id)),
        ...commonNodes(firm),
        ...home.nodeIds,
      ];
      const moving = blockingMove(tx, slot, nodeId);
      if (moving) return { wait: moving };
      const load = this.#snapshot.loadOf(nodeId);
      const { why, isBrief, isFull, predecessor } = obstacleOn(this.#snapshot, task, slot.service, load);
      const detail = explainHome(tx, home.volume, nodeId, why, load?.node.status?.state === NodeStatus_State.READY);
      const wait = closed.get(nodeId) ?? { kind: isFull ? 'predecessor' : 'data-node', detail };
      // A job that saves or changes an empty volume would succeed.
      const isJobOfHost = home.origin === 'host' && task.jobIteration !== undefined;
      if (!follows || isJobOfHost || (isBrief && !closed.has(nodeId))) return { wait, predecessor };
    }
    return this.#elsewhere(situation, open, closed);
  }

  /** Spares the stale copies on a node as long as it can: they would have to be set aside. */
  #elsewhere({ tx, inventories }: Situation, open: readonly NodeLoad[], closed: Barred): Choice {
    const [task, slot] = [this.#task, this.#slot];
    const volumes = dataOf(tx, slot).map(({ volume }) => volume);
    const hasStale = new Set([
      ...volumes
        .flatMap((volume) => claimsIn(tx).ofVolume(volume))
        .flatMap(({ state, nodeId }) => (state === State.CURRENT || state === State.LEFT ? [] : nodeId)),
      ...[...inventories].flatMap(([nodeId, { volumes: copies }]) =>
        copies.some(({ name, identity }) => volumes.includes(name) && isRetired(identity)) ? nodeId : [],
      ),
    ]);
    const withoutStale = open.filter(({ node }) => !hasStale.has(node.id));
    const clean = chooseNode(task, withoutStale, this.#snapshot);
    const choice = 'load' in clean ? clean : chooseNode(task, open, this.#snapshot);
    if ('load' in choice) return choice;
    const others = this.#snapshot.loads.filter((load) => !open.includes(load));
    const refused = chooseNode(task, others, this.#snapshot);
    const nodeId = 'load' in refused ? refused.load.node.id : '';
    return { wait: closed.get(nodeId) ?? blockingMove(tx, slot, nodeId) ?? choice.wait };
  }
}

function orWait(choose: () => DataChoice | Asking): DataChoice | Asking {
  try {
    return choose();
  } catch (error) {
    if (error instanceof Undecided) return { wait: { kind: 'unclear-copy', detail: error.message } };
    throw error;
  }
}

const silent = (tx: ReadTransaction, nodeId: string, error: string): Choice => ({
  wait: { kind: 'unheard', detail: `${nodeName(tx, nodeId)} may have the task's volumes, but does not tell: ${error}` },
});

/** A task must not write to a copy that is being read for the last time, or replaced. */
function blockingMove(tx: ReadTransaction, slot: SlotSpec, nodeId: string): Wait | undefined {
  for (const { volume } of mountedBy(tx, slot)) {
    const move = moveOf(tx, volume, nodeId);
    if (move && (move.to === nodeId || move.phase !== Phase.COPY))
      return {
        kind: 'volume-moving',
        detail: `volume ${volume} is moving to ${nodeName(tx, move.to)}${move.error && `: ${move.error}`}`,
      };
  }
  return undefined;
}
