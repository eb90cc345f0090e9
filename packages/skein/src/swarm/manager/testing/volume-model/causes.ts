/**
 * For tests: explains why a task may start without a write. An *excuse* is a situation in which the guide allows that, and a
 * *known fault* one in which the product breaks the guide. Only this file reads claims and identities.
 */
import { isRetired } from '../../../../base/containers/volume-identity.ts';
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import { isOnNode, newVolume } from '../../tasks.ts';
import { claimsIn, isCurrent, isUnderWay, moveOf, movesIn, State, slotName } from '../../volumes/claims.ts';
import type { TestCluster } from '../cluster.ts';
import type { FakeNodes, FakeVolume } from '../volume-nodes.ts';
import { containerOf } from '../volume-specs.ts';
import type { KnownFault, Tally } from './tally.ts';

export interface World extends Pick<TestCluster, 'store' | 'failures' | 'clock'> {
  readonly nodes: FakeNodes;
  readonly tally: Tally;
  isUp(nodeId: string): boolean;
  note(text: string): void;
}

export const slotOf = ({ serviceAnnotations, slot }: Task): string => `${serviceAnnotations?.name}.${slot}`;
export const volumesOf = ({ spec }: Task): string[] => containerOf(spec).mounts.map(({ source }) => source);
export const writes = (task: Task): boolean => !task.jobIteration && !containerOf(task.spec).mounts[0]?.readOnly;

export interface Write {
  /** Counts all writes of a history. */
  readonly number: number;
  readonly slot: string;
  readonly volume: string;
  readonly task: Task;
  readonly copy: FakeVolume | undefined;
  readonly identity: FakeVolume['identity'];
}

/** The facts at the moment when a task got its node. */
interface Placement {
  /** The number of the last write until then. */
  readonly writes: number;
  /** Each volume had its data on a node that could run the task. */
  readonly couldStay: boolean;
  /** The nodes that were up and active. */
  readonly usable: readonly string[];
  /** Another slot had a task on these nodes. */
  readonly taken: readonly string[];
  /** The store had not known the data since its restore. */
  readonly wasUnknown: boolean;
  /** It had a claim of another slot for that copy instead. */
  readonly wasMistaken: boolean;
}

/** The scheduler keeps a node's answer for three seconds. So it may not know yet that a node or a disk is back. */
const answerMs = 3_000;
/** A restored store may give a task to another node. */
const keyOf = ({ id, nodeId }: Task): string => `${id} ${nodeId}`;
const homeOf = (task: Task): string => `${slotOf(task)} ${task.nodeId}`;

export class Causes {
  readonly #world: World;
  readonly #all: readonly Write[];
  readonly #owed: (task: Task) => Write[];
  readonly #placements = new Map<string, Placement>();
  /** Tasks that have told the user of their new volume, their slots with their nodes, and the nodes of the writers. */
  readonly #remarked = new Set<string>();
  readonly #remarkedSlots = new Set<string>();
  readonly #newHomes = new Set<string>();
  /** The tasks that had a node in the restored backup. Undefined before the first restore. */
  #restored: ReadonlySet<string> | undefined;
  /** The moves that were under way in a restored backup. */
  readonly #resumed = new Set<string | undefined>();
  /** By slot, volume, node and data: the newest generation that a claim has named since the restore. */
  readonly #known = new Map<string, number>();
  /** By slot and node: the unknown copies that were away when a task was placed there. Its successors follow it. */
  readonly #missed = new Map<string, (FakeVolume | undefined)[]>();
  /** By node: when it last came up. */
  readonly #returnedAt = new Map<string, number>();

  /** @param all every write so far. @param owed the last writes that a task may have to find. */
  constructor(world: World, all: readonly Write[], owed: (task: Task) => Write[]) {
    this.#world = world;
    this.#all = all;
    this.#owed = owed;
    world.store.watch((events) => {
      for (const { table, object, previous } of events) {
        if (table === 'cluster') this.#readClaims();
        if (table === 'task') this.#noticeTask(object as Task, previous as Task | undefined);
      }
    });
  }

  /** Call it when the store has gone back to a backup. */
  restored(): void {
    this.#restored = new Set(this.#world.store.view((tx) => tx.list('task').filter(isOnNode)).map(keyOf));
    for (const { id } of this.#world.store.view(movesIn).filter(isUnderWay)) this.#resumed.add(id);
    this.#known.clear();
    this.#readClaims();
  }

  returned(nodeId: string): void {
    this.#returnedAt.set(nodeId, this.#world.clock.elapsed());
  }

  /** @returns why the task need not find the write. */
  excuse(task: Task, policy: string | undefined, last: Write): string | undefined {
    const placement = this.#placementOf(task);
    const hasSaidSo = this.#remarked.has(keyOf(task));
    if (!writes(task) && last.task.nodeId !== task.nodeId && last.number > placement.writes)
      return 'the writer has written on another node since this task was placed';
    if (!writes(task) && last.task.nodeId !== task.nodeId && this.#newHomes.has(task.nodeId))
      return 'the writer has announced a new volume on this node';
    if (hasSaidSo && policy === 'follow' && !placement.couldStay && !this.#isTwin(task, last))
      return 'with follow, the task has left a node that could not run it, and says so';
    const isTaken = this.#holders(last).some(
      ([id, copy]) => placement.taken.includes(id) || this.#isOthers(copy, last),
    );
    // An update may replace the task that has said so before it starts.
    const isSaid = this.#remarkedSlots.has(homeOf(task));
    return isSaid && isTaken ? 'another slot has taken the copy over, and this one says so' : undefined;
  }

  /** @returns the known fault that explains why the task has not found the write. */
  fault(task: Task, policy: string | undefined, last: Write): KnownFault | undefined {
    const placement = this.#placementOf(task);
    const hasFollowed = policy === 'follow' && this.#remarked.has(keyOf(task));
    if (hasFollowed && this.#isTwin(task, last)) return 'twoCopies';
    if (this.#restored === undefined) return undefined;
    if (this.#restored.has(keyOf(task)) && this.#reachable(last).length === 0) {
      const first = this.#all.find(({ slot, copy }) => slot === last.slot && copy === last.copy);
      if (first && keyOf(first.task) === keyOf(task)) return 'firstTask';
      if (!this.#isKnown(last)) return 'startingTask';
    }
    if (this.#missed.get(homeOf(task))?.includes(last.copy)) return 'unknownCopy';
    if (hasFollowed && placement.wasUnknown) return 'leavesNode';
    if (this.#remarked.has(keyOf(task)) && placement.wasMistaken) return 'mistakenOwner';
    const arrival = this.#world.nodes.get(task.nodeId).volumes.get(last.volume)?.arrival;
    const isInstalledAgain = this.#resumed.has(arrival) && arrival === last.copy?.arrival;
    if (isInstalledAgain && this.#reachable(last).length === 0) return 'repeatedMove';
    return this.#whyOnFormerCopy(task, last);
  }

  #noticeTask(task: Task, before: Task | undefined): void {
    if (task.nodeId === '') return;
    if (before?.nodeId === '') this.#placements.set(keyOf(task), this.#place(task));
    if (!task.status?.err.startsWith(newVolume)) return;
    this.#remarked.add(keyOf(task));
    this.#remarkedSlots.add(homeOf(task));
    if (writes(task)) this.#newHomes.add(task.nodeId);
  }

  #place(task: Task): Placement {
    const owed = this.#owed(task);
    const unknown = owed.filter((last) => this.#restored && !this.#isKnown(last));
    const others = this.#world.store.view((tx) => tx.list('task')).filter((each) => isOnNode(each) && writes(each));
    const claims = this.#world.store.view(claimsIn);
    const away = unknown.filter((last) => this.#reachable(last).length === 0);
    this.#missed.set(homeOf(task), [...(this.#missed.get(homeOf(task)) ?? []), ...away.map(({ copy }) => copy)]);
    return {
      writes: this.#all.length,
      usable: this.#world.nodes.all.flatMap(([id]) => (this.#isUsable(id) ? id : [])),
      couldStay: volumesOf(task).every((name) => owed.some((last) => last.volume === name && this.#isAtHand(last))),
      taken: others.flatMap((each) => (writes(task) && slotOf(each) !== slotOf(task) ? each.nodeId : [])),
      wasUnknown: unknown.length > 0,
      wasMistaken: unknown.some(({ slot, volume, task: { nodeId } }) =>
        claims.ofVolume(volume).some((claim) => claim.nodeId === nodeId && slotName(claim) !== slot),
      ),
    };
  }

  #placementOf(task: Task): Placement {
    const placement = this.#placements.get(keyOf(task));
    if (!placement) throw new Error(`${slotOf(task)} starts on ${task.nodeId}, where it was not placed`);
    return placement;
  }

  #readClaims(): void {
    for (const claim of this.#world.store.view(claimsIn).all) {
      const key = `${slotName(claim)} ${claim.volume} ${claim.nodeId} ${claim.data}`;
      if (isCurrent(claim) || claim.state === State.NEWER)
        this.#known.set(key, Math.max(this.#known.get(key) ?? 0, claim.generation));
    }
  }

  #isKnown(last: Write): boolean {
    const { data = '', generation = 0 } = last.identity ?? {};
    // A claim has no data until its node has answered.
    const keys = this.#holders(last).flatMap(([id]) =>
      [data, ''].map((each) => `${last.slot} ${last.volume} ${id} ${each}`),
    );
    return keys.some((key) => (this.#known.get(key) ?? -1) >= generation);
  }

  /** @returns the copy that got the write, even if its disk is away, and those to which it was moved. */
  #holders({ number, volume, task, copy: own }: Write): [string, FakeVolume | undefined][] {
    const copies = this.#world.nodes.all.map(([id, { volumes }]): [string, FakeVolume | undefined] => [
      id,
      volumes.get(volume),
    ]);
    return [[task.nodeId, own], ...copies.filter(([, copy]) => copy?.writes.includes(number))];
  }

  /** @returns the valid holders that a manager could have seen. */
  #reachable(last: Write): [string, FakeVolume | undefined][] {
    const world = this.#world;
    return this.#holders(last).filter(([id, copy]) => {
      const upMs = world.clock.elapsed() - (this.#returnedAt.get(id) ?? Number.NEGATIVE_INFINITY);
      const isThere = copy && world.nodes.get(id).volumes.get(last.volume) === copy;
      return world.isUp(id) && upMs > answerMs && isThere && !isRetired(copy.identity);
    });
  }

  #isUsable(nodeId: string): boolean {
    const node = this.#world.store.view((tx) => tx.get('node', nodeId));
    return this.#world.isUp(nodeId) && node?.spec?.availability === NodeSpec_Availability.ACTIVE;
  }

  #isAtHand(last: Write): boolean {
    const isMoving = (id: string) => this.#world.store.view((tx) => moveOf(tx, last.volume, id));
    return this.#reachable(last).some(
      ([id, copy]) => this.#isUsable(id) && !copy?.identity?.successor && !isMoving(id),
    );
  }

  /** @returns whether another slot has written to the copy after this write. */
  #isOthers(copy: FakeVolume | undefined, { number, slot }: Write): boolean {
    return copy?.writes.some((each) => each > number && this.#all[each - 1]?.slot !== slot) ?? false;
  }

  /** @returns whether the write is of another task of the slot, which had not begun when this one was placed elsewhere. */
  #isTwin(task: Task, last: Write): boolean {
    const { writes: before, usable } = this.#placementOf(task);
    const isLater = (this.#all.find((each) => each.task === last.task)?.number ?? 0) > before;
    return writes(task) && isLater && last.task.nodeId !== task.nodeId && usable.includes(last.task.nodeId);
  }

  #whyOnFormerCopy(task: Task, last: Write): KnownFault | undefined {
    const own = this.#world.nodes.get(task.nodeId).volumes.get(last.volume);
    if (!own?.writes.some((each) => this.#all[each - 1]?.slot === last.slot)) return undefined;
    const namesOther = (copy: FakeVolume | undefined): boolean => (copy?.identity?.owner ?? last.slot) !== last.slot;
    if (this.#holders(last).every(([, copy]) => namesOther(copy))) return 'sharedCopy';
    const isRenewed = (own.identity?.generation ?? 0) > (last.identity?.generation ?? 0);
    return namesOther(own) && isRenewed ? 'renewedCopy' : undefined;
  }
}
