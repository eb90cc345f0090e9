/** Chooses the node for a task that may have data somewhere. */

import { isRetired } from '../../../base/containers/volume-identity.ts';
import type { ExpectedVolume, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { donorOf } from '../data/adoption.ts';
import { Undecided } from '../data/cases.ts';
import { claimsIn, isPath, Kind, moveOf, nodeName, Phase, Role, State } from '../data/claims.ts';
import { dataOf, mountedBy, policyOf, type SlotSpec, serviceName, slotSpecOf } from '../data/data.ts';
import { disagreementOf } from '../data/disagreement.ts';
import { doubtOf } from '../data/doubts.ts';
import { expectedOn, remarkOf, type Situation } from '../data/expected.ts';
import { awaitsFellows, sharedWith } from '../data/fellows.ts';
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
import { otherWriters, type User } from '../data/users.ts';
import { isJob, isOnNode, isOutdated, isWanted, satisfiesPlacement } from '../model/tasks.ts';
import { type Choice, chooseNode } from './choose.ts';
import type { FilterContext } from './filters.ts';
import { obstacleOn } from './home-obstacle.ts';
import type { NodeLoad } from './node-load.ts';

/** `predecessor` has to stop first. `isDisagreement`: a disk contradicts the store. */
type Placement = Choice & {
  readonly predecessor?: Task;
  readonly expected?: ExpectedVolume[];
  readonly isDisagreement?: true;
};
/** `isAsking`: nodes have not answered yet. */
export type DataChoice = Placement | { readonly isAsking: true };

/** The scheduler asks the nodes about their volumes through these calls. */
export interface Questions {
  /** @returns a node's recent answer, or asks it. */
  ask(nodeId: string): Answer | undefined;
  hasHeardAll(): boolean;
}

const asking = { isAsking: true } as const;

/** For one run of the scheduler. */
export class DataPlacement {
  readonly #context: FilterContext;
  readonly #loads: readonly NodeLoad[];
  readonly #now: number;
  /** By volume. */
  #placed: Map<string, User[]> | undefined;
  /** Of the current task. */
  #barred: ReadonlyMap<string, string> = new Map();

  constructor(context: FilterContext, loads: readonly NodeLoad[], now: number) {
    this.#context = context;
    this.#loads = loads;
    this.#now = now;
  }

  /** @param barred why the task cannot go to a node, by node. @returns undefined for a task without data. */
  choose(
    task: Task,
    questions: Questions | undefined,
    slot = slotSpecOf(this.#context.tx, task),
    barred: ReadonlyMap<string, string> = new Map(),
  ): DataChoice | undefined {
    const { tx } = this.#context;
    this.#barred = barred;
    // The answer turns the donor's anonymous volumes into claims.
    const donor = donorOf(tx, task);
    const node = donor && tx.get('node', donor.nodeId);
    if (questions && node && canBeAsked(node)) {
      const answer = questions.ask(node.id);
      if (!answer) return asking;
      if ('error' in answer) return silent(tx, node.id, answer.error);
    }
    const absent = slot ? undefined : globalObstacle(tx, task);
    if (absent) return { reason: absent };
    if (!slot || volumesOf(tx, slot).length === 0) return undefined;
    if (questions && awaitsFellows(tx, slot.service, this.#now)) return asking;
    const choice = orReason(() => this.#afterAnswers(task, slot, questions));
    if (!('load' in choice)) return choice;
    const nodeId = choice.load.node.id;
    const { expected = [] } = choice;
    if (this.#placed) this.#note(this.#placed, slot, { nodeId, expectedVolumes: expected });
    // The only writer of a copy stops first, also with `start-first`.
    const isReplaced = (other: Task): boolean =>
      other.serviceId === task.serviceId &&
      other.slot === task.slot &&
      isOnNode(other) &&
      isWanted(other) &&
      isOutdated(tx, slot.service, other);
    const predecessor = expected.some(({ isExclusive }) => isExclusive)
      ? tx.tasksByNode(nodeId).find(isReplaced)
      : undefined;
    return { ...choice, ...(predecessor && { predecessor }) };
  }

  /** A task that can return to its data needs only the answer of that node. */
  #afterAnswers(task: Task, slot: SlotSpec, questions: Questions | undefined): DataChoice {
    const { tx } = this.#context;
    if (!questions) return this.#checked(task, slot, new Map());
    const nodes = this.#loads.map(({ node }) => node).filter(canBeAsked);
    const volumes = volumesOf(tx, slot);
    const own = volumes.flatMap((volume) => ownHome(tx, slot, volume) ?? []);
    const hosts = hostsOf(tx, slot, this.#placedWith);
    // Only the nodes know whether the copy that a guest would go to has files.
    const isSettled = own.length === volumes.length && hosts.every(({ nodeIds: [id] }) => own[0]?.nodeIds[0] === id);
    const hasLocal = dataOf(tx, slot).some(({ kind }) => kind === Kind.LOCAL);
    if (hasLocal && own.length > 0 && !questions.hasHeardAll()) return asking;
    const homes = new Set([...hosts, ...own].flatMap(({ nodeIds }) => nodeIds));
    for (const asked of isSettled
      ? [nodes.filter(({ id }) => (hasLocal || hosts.length > 0) && homes.has(id)), nodes]
      : [nodes]) {
      const inventories = new Map<string, Inventory>();
      for (const [node, answer] of asked.map((each) => [each, questions.ask(each.id)] as const)) {
        if (!answer) return asking;
        if ('inventory' in answer) inventories.set(node.id, answer.inventory);
        else if (
          policyOf(tx, slot.service) !== 'follow' &&
          satisfiesPlacement(node, task.spec) &&
          volumes.some((volume) => !isPath(volume) && !ownHome(tx, slot, volume))
        )
          return silent(tx, node.id, answer.error);
      }
      const choice = this.#checked(task, slot, inventories);
      const isAtHome = 'load' in choice ? homes.has(choice.load.node.id) : !choice.isDisagreement;
      if (isAtHome || asked === nodes) return choice;
    }
    return asking;
  }

  /** Refuses a node whose disk contradicts the store. A task that may fail over tries other nodes, unless a newer copy exists. */
  #checked(task: Task, slot: SlotSpec, inventories: Situation['inventories']): Placement {
    const { tx } = this.#context;
    const situation = { tx, inventories, placed: this.#placedWith, now: this.#now };
    const doubt = doubtOf(situation, slot);
    if (doubt) return doubt;
    const closed = new Map([...this.#barred, ...otherWriters(tx, slot, inventories, this.#placedWith)]);
    let lost: Placement | undefined;
    for (;;) {
      const choice = this.#choose(task, slot, situation, closed);
      if (!('load' in choice)) return lost ?? choice;
      const nodeId = choice.load.node.id;
      const expected = expectedOn(situation, slot, nodeId);
      const refusal = disagreementOf(situation, expected, nodeId);
      if (!refusal)
        return { ...choice, expected, remark: remarkOf(situation, slot, nodeId, expected) || choice.remark };
      lost ??= { reason: refusal.text, isDisagreement: true };
      if (refusal.fault === 'replaced' || policyOf(tx, slot.service) !== 'follow') return lost;
      closed.set(nodeId, refusal.text);
    }
  }

  /** @param closed why the task cannot go to a node, by node. */
  #choose(task: Task, slot: SlotSpec, situation: Situation, closed: ReadonlyMap<string, string>): Placement {
    const { tx, inventories } = situation;
    const follows = mayLeaveData(tx, slot, inventories, this.#now);
    // With `follow`, a reader's constraints count more than another service's data.
    const hosts = hostsOf(tx, slot, this.#placedWith, inventories).filter(
      ({ nodeIds }) =>
        !follows || isJob(slot.service) || nodeIds.some((id) => !breaksConstraints(tx.get('node', id), slot)),
    );
    const unreachable = hosts.map((host) => obstacleOfHost(tx, slot, host)).find(Boolean);
    if (unreachable) return { reason: unreachable };
    const all = homesOf(tx, slot, inventories, this.#placedWith, hosts);
    const firm = all.filter(({ origin }) => (follows ? origin === 'own' || origin === 'host' : origin !== 'preferred'));
    const open = this.#loads.filter(({ node }) => !blockingMove(tx, slot, node.id) && !closed.has(node.id));
    const among = (homes: readonly Home[]): Choice => {
      const nodeIds = commonNodes(homes);
      return chooseNode(
        task,
        open.filter(({ node }) => nodeIds.includes(node.id)),
        this.#context,
      );
    };
    const written = dataOf(tx, slot).flatMap(({ volume, role }) => (role === Role.WRITER ? volume : []));
    const own = firm.filter(({ volume }) => written.includes(volume));
    // The task waits if the node of each volume could run it. Otherwise it fails over.
    const needsAll = (): boolean => own.every((home) => 'load' in among([home]));
    const conflict = conflictOf(tx, slot, follows ? own : firm);
    if (conflict && (!follows || needsAll())) return { reason: conflict };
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
      if (moving) return { reason: moving };
      const load = this.#loads.find(({ node }) => node.id === nodeId);
      const { why, isBrief, predecessor } = obstacleOn(this.#context, task, slot.service, load);
      const reason =
        closed.get(nodeId) ??
        explainHome(tx, home.volume, nodeId, why, load?.node.status?.state === NodeStatus_State.READY);
      // A job that saves or changes an empty volume would succeed.
      const isJobOfHost = home.origin === 'host' && task.jobIteration !== undefined;
      if (!follows || isJobOfHost || (isBrief && !closed.has(nodeId)))
        return { reason, ...(predecessor && { predecessor }) };
    }
    return this.#elsewhere(task, slot, situation, open, closed);
  }

  /** Spares the stale copies on a node as long as it can: they would have to be set aside. */
  #elsewhere(
    task: Task,
    slot: SlotSpec,
    situation: Situation,
    open: readonly NodeLoad[],
    closed: ReadonlyMap<string, string>,
  ): Choice {
    const { tx, inventories } = situation;
    const volumes = dataOf(tx, slot).map(({ volume }) => volume);
    const hasStale = new Set([
      ...volumes
        .flatMap((volume) => claimsIn(tx).ofVolume(volume))
        .flatMap(({ state, nodeId }) => (state === State.CURRENT || state === State.LEFT ? [] : nodeId)),
      ...[...inventories].flatMap(([nodeId, { volumes: copies }]) =>
        copies.some(({ name, identity }) => volumes.includes(name) && isRetired(identity)) ? nodeId : [],
      ),
    ]);
    const clean = chooseNode(
      task,
      open.filter(({ node }) => !hasStale.has(node.id)),
      this.#context,
    );
    const choice = 'load' in clean ? clean : chooseNode(task, open, this.#context);
    if ('load' in choice) return choice;
    const refused = chooseNode(
      task,
      this.#loads.filter(({ node }) => !open.some((each) => each.node === node)),
      this.#context,
    );
    const nodeId = 'load' in refused ? refused.load.node.id : '';
    return { reason: closed.get(nodeId) ?? blockingMove(tx, slot, nodeId) ?? choice.reason };
  }

  readonly #placedWith = (volume: string): readonly User[] => {
    if (!this.#placed) {
      const { tx } = this.#context;
      this.#placed = new Map();
      for (const task of tx.list('task')) {
        const slot = isOnNode(task) && isWanted(task) ? slotSpecOf(tx, task) : undefined;
        if (slot) this.#note(this.#placed, slot, task);
      }
    }
    return this.#placed.get(volume) ?? [];
  };

  #note(
    placed: Map<string, User[]>,
    slot: SlotSpec,
    { nodeId, expectedVolumes }: Pick<Task, 'nodeId' | 'expectedVolumes'>,
  ): void {
    const data = dataOf(this.#context.tx, slot);
    // The first task of a group chooses the node for all its volumes.
    const others = sharedWith(this.#context.tx, slot.service).filter(
      (volume) => !data.some((datum) => datum.volume === volume),
    );
    for (const { volume, kind, role } of [
      ...data,
      ...others.map((name) => ({ volume: name, kind: Kind.LOCAL, role: Role.WRITER })),
    ])
      placed.set(volume, [
        ...(placed.get(volume) ?? []),
        {
          service: serviceName(slot.service),
          slot: slot.slot,
          nodeId,
          kind,
          role,
          expected: expectedVolumes.find((each) => each.volume === volume),
        },
      ]);
  }
}

function orReason(choose: () => DataChoice): DataChoice {
  try {
    return choose();
  } catch (error) {
    if (error instanceof Undecided) return { reason: error.message };
    throw error;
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
