/**
 * For tests: explains why a task may start without a write. An *excuse* is a limit that the guide names. This file reads
 * no claim.
 */

import { waitAmong } from '../../../../base/containers/task-waits.ts';
import { isRetired } from '../../../../base/containers/volume-identity.ts';
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../../base/swarmkit/gen/specs_pb.js';
import { waitsOf } from '../../../../base/swarmkit/waits.ts';
import { moveOf } from '../../data/claims.ts';
import { isOnNode, satisfiesPlacement } from '../../model/tasks.ts';
import type { TestCluster } from '../cluster.ts';
import type { FakeNodes, FakeVolume } from '../volume-nodes.ts';
import { containerOf } from '../volume-specs.ts';
import { imageVolumeOf } from './forms.ts';
import type { Excuse, Tally } from './tally.ts';

export interface World extends Pick<TestCluster, 'store' | 'failures' | 'clock'> {
  readonly nodes: FakeNodes;
  readonly tally: Tally;
  isUp(nodeId: string): boolean;
  /** @returns whether the node is a member, or has called the managers since their restore. */
  isKnown(nodeId: string): boolean;
  note(text: string): void;
}

export const slotOf = ({ serviceAnnotations, slot }: Task): string => `${serviceAnnotations?.name}.${slot}`;
export function volumesOf(task: Task): string[] {
  const sources = containerOf(task.spec).mounts.map(({ source }) => source);
  return sources.length > 0 ? sources : [imageVolumeOf(task)];
}
export const writes = (task: Task): boolean => !task.jobIteration && !containerOf(task.spec).mounts[0]?.readOnly;

export interface Write {
  /** Counts all writes of a history. */
  readonly number: number;
  readonly slot: string;
  readonly volume: string;
  readonly task: Task;
  readonly copy: FakeVolume | undefined;
}

/** The facts at the moment when a task got its node. */
interface Placement {
  readonly task: Task;
  /** The nodes that met its constraints. */
  readonly allowed: readonly string[];
  /** Its slot and node. */
  readonly home: string;
  /** The number of the last write until then. */
  readonly writes: number;
  /** Each volume had its data on a node that could run the task. */
  readonly couldStay: boolean;
  /** The host of that data was off, or removed. */
  readonly isLost: boolean;
  /** The last write of its slot to each volume. For a guest, those of its hosts. */
  readonly owed: readonly Write[];
}

/** The scheduler keeps a node's answer for three seconds. So it may not know yet that a node or a disk is back. */
const answerMs = 3_000;
/** A restored store may give a task to another node. */
export const keyOf = ({ id, nodeId }: Pick<Task, 'id' | 'nodeId'>): string => `${id} ${nodeId}`;
const homeOf = (task: Task): string => `${slotOf(task)} ${task.nodeId}`;

export class Causes {
  readonly #world: World;
  readonly #all: readonly Write[];
  readonly #owed: (task: Task) => Write[];
  readonly #placements = new Map<string, Placement>();
  /** Tasks that have told the user of their new volume. */
  readonly #remarked = new Set<string>();
  /** The tasks that were placed before the last restore. */
  #forgotten = new Set<string>();
  /** The copies whose nodes have listed them since the last restore. */
  readonly #heard = new Set<FakeVolume | undefined>();
  /** The writes of which no manager could have heard when a task was placed. */
  readonly #missed = new Set<Write>();
  /** By slot: the number of the last write before the user decided for it, on another slot's advice that named it. */
  readonly #takenAlong = new Map<string, number>();
  /** By node: when it last came up. */
  readonly #returnedAt = new Map<string, number>();

  /** @param all every write so far. @param owed the last writes that a task may have to find. */
  constructor(world: World, all: readonly Write[], owed: (task: Task) => Write[]) {
    this.#world = world;
    this.#all = all;
    this.#owed = owed;
    world.nodes.onList = (copies) => {
      for (const copy of copies) this.#heard.add(copy);
    };
    world.store.watch((events) => {
      for (const { table, object, previous } of events)
        if (table === 'task') this.#noticeTask(object as Task, previous as Task | undefined);
    });
  }

  /** Call it when the store has gone back to a backup. */
  restored(): void {
    this.#forgotten = new Set(this.#placements.keys());
    this.#heard.clear();
  }

  get hasRestored(): boolean {
    return this.#forgotten.size > 0;
  }

  decided(adviser: Task): void {
    const named = /The choice holds for (.*), which/.exec(adviser.status?.err ?? '')?.[1]?.split(' and ') ?? [];
    for (const slot of named) if (slot !== slotOf(adviser)) this.#takenAlong.set(slot, this.#all.length);
  }

  returned(nodeId: string): void {
    this.#returnedAt.set(nodeId, this.#world.clock.elapsed());
  }

  /** @returns why the task need not find the write, if it does not. */
  excuse(task: Task, policy: string | undefined, last: Write): Excuse | undefined {
    const placement = this.#placementOf(task);
    const isOfImage = containerOf(task.spec).mounts.length === 0;
    if (isOfImage && placement.owed.length === 0 && last.task.id !== task.id) return 'firstStart';
    const hasOnlyImageVolume = policy === 'default' && isOfImage;
    if ((policy === 'follow' || hasOnlyImageVolume) && this.#isFailover(task, hasOnlyImageVolume)) return 'failover';
    const isWithWriter = !writes(task) && this.#placements.values().some((each) => this.#hasFailedOverTo(each, task));
    if (policy === 'follow' && isWithWriter) return 'failover';
    // Its container writes until it has stopped.
    const wasRunning = this.#all.slice(0, this.#takenAlong.get(last.slot) ?? 0).some((each) => each.task === last.task);
    if (wasRunning) return 'takenAlong';
    // A container without a daemon goes on writing after the placement.
    const earlier = placement.owed.find(({ task: writer, copy }) => writer === last.task && copy === last.copy);
    return this.#missed.has(last) || (earlier && this.#missed.has(earlier)) ? 'outOfReach' : undefined;
  }

  /** An update may replace the task that has failed over before it starts. Its successor goes to the same node. */
  #isFailover(task: Task, needsLoss: boolean): boolean {
    const isStillAway = !this.#placementOf(task).couldStay;
    return [...this.#placements].some(([key, { home, couldStay, isLost, writes: before }]) => {
      const hasWritten = this.#all.slice(before).some((each) => homeOf(each.task) === home);
      const isMeant = key === keyOf(task) || (home === homeOf(task) && (writes(task) ? !hasWritten : isStillAway));
      return isMeant && (needsLoss ? isLost : !couldStay) && this.#remarked.has(key);
    });
  }

  #hasFailedOverTo({ task, couldStay }: Placement, guest: Task): boolean {
    return writes(task) && task.nodeId === guest.nodeId && !couldStay && this.#remarked.has(keyOf(task));
  }

  #noticeTask(task: Task, before: Task | undefined): void {
    if (task.nodeId === '') return;
    if (before?.nodeId === '') this.#placements.set(keyOf(task), this.#place(task));
    if (waitAmong(waitsOf(task.status), 'new-volume')) this.#remarked.add(keyOf(task));
  }

  #place(task: Task): Placement {
    const owed = this.#owed(task);
    for (const last of owed) if (this.isOutOfReach(last)) this.#missed.add(last);
    return {
      task,
      allowed: this.#world.store
        .view((tx) => tx.list('node'))
        .flatMap((node) => (satisfiesPlacement(node, task.spec) ? node.id : [])),
      home: homeOf(task),
      writes: this.#all.length,
      owed,
      isLost: owed.every((last) => this.#holders(last).some(([id]) => !this.#world.isUp(id))),
      couldStay: volumesOf(task).every((name) =>
        owed.some((last) => last.volume === name && this.#isAtHand(last, task)),
      ),
    };
  }

  /** @returns whether a restored store has forgotten the write, and no manager can hear of it. */
  isOutOfReach(last: Write): boolean {
    const holders = this.#holders(last).filter(([, copy]) => !isRetired(copy?.identity));
    return (
      this.#forgotten.has(keyOf(last.task)) &&
      !holders.some(([id, copy]) => (copy?.identity && this.#heard.has(copy)) || this.#canTell(id, last.volume, copy))
    );
  }

  nodesAllowedFor(task: Task): readonly string[] {
    return this.#placementOf(task).allowed;
  }

  /** @returns the last writes when the task got its node. */
  owedTo(task: Task): readonly Write[] {
    return this.#placementOf(task).owed;
  }

  /** @returns whether the managers can learn of a copy by waiting for its node, or for its disk. */
  #canTell(nodeId: string, volume: string, copy: FakeVolume | undefined): boolean {
    const node = this.#world.nodes.get(nodeId);
    const isThere = copy?.identity !== undefined && (node.volumes.get(volume) === copy || node.missing.has(volume));
    return isThere && this.#world.isKnown(nodeId);
  }

  #placementOf(task: Task): Placement {
    const placement = this.#placements.get(keyOf(task));
    if (!placement) throw new Error(`${slotOf(task)} starts on ${task.nodeId}, where it was not placed`);
    return placement;
  }

  /** @returns the copy that got the write, even if its disk is away, and those to which it was moved. */
  #holders({ number, volume, task, copy: own }: Write): [string, FakeVolume | undefined][] {
    const copies = this.#world.nodes.all.map(([id, { volumes }]): [string, FakeVolume | undefined] => [
      id,
      volumes.get(volume),
    ]);
    return [[task.nodeId, own], ...copies.filter(([, copy]) => copy?.writes.includes(number))];
  }

  /** @returns whether a manager could have seen the write in a valid copy, on a node that could run the task. */
  #isAtHand(last: Write, { spec, serviceId, slot }: Task): boolean {
    const world = this.#world;
    // It would be a second writer beside another replica.
    const taken = world.store
      .view((tx) => tx.tasksByService(serviceId))
      .flatMap((other) => (other.slot !== slot && writes(other) && isOnNode(other) ? other.nodeId : []));
    return this.#holders(last).some(([id, copy]) => {
      const upMs = world.clock.elapsed() - (this.#returnedAt.get(id) ?? Number.NEGATIVE_INFINITY);
      const isValid =
        copy?.identity && !copy.identity.successor && world.nodes.get(id).volumes.get(last.volume) === copy;
      const [node, move] = world.store.view((tx) => [tx.get('node', id), moveOf(tx, last.volume, id)] as const);
      const isOpen = node?.spec?.availability === NodeSpec_Availability.ACTIVE && satisfiesPlacement(node, spec);
      return world.isUp(id) && upMs > answerMs && isValid && isOpen && !move && !taken.includes(id);
    });
  }
}
