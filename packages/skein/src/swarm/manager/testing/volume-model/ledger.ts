/** For tests: knows every write, and judges by the rules of docs/guides/volumes.md. It reads no claim. */
import { isRetired, lastGeneration, originalName } from '../../../../base/containers/volume-identity.ts';
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import { isPath } from '../../data/claims.ts';
import { serviceName, waitsByDefault } from '../../data/data.ts';
import type { FakeDisk, FakeNode, FakeVolume } from '../volume-nodes.ts';
import { Causes, keyOf, slotOf, volumesOf, type World, type Write, writes } from './causes.ts';
import { imageVolumeOf } from './forms.ts';
import { type Excuse, type Rule, rules } from './tally.ts';

export class Ledger {
  readonly causes: Causes;
  readonly #world: World;
  readonly #all: Write[] = [];
  /** By slot and volume: the last write that nobody has given up. */
  readonly #last = new Map<string, Write>();
  /** Containers whose writes the user has given up, because their host did not hear of that. */
  readonly #disowned = new Set<string>();
  /** The writers that have got a node, oldest first. */
  readonly #begun: Pick<Write, 'slot' | 'task' | 'volume'>[] = [];
  readonly #alone = new Set<string>();
  /** Copies whose data a finished move has taken to another node, with that node and its disk. */
  readonly #moved = new WeakMap<FakeVolume, { node: FakeNode; disk: FakeDisk }>();
  #hasMoved = false;
  /** By volume: the number of writes until the user last decided against some. */
  readonly #decidedAt = new Map<string, number>();
  /** The IDs of the services that the user has removed. A restore removes others. */
  readonly #removedServices = new Set<string>();

  constructor(world: World) {
    this.#world = world;
    // Before `Causes`, which asks what is owed to the guests of the same commit.
    world.store.watch((events) => {
      for (const { table, object, previous } of events) {
        const task = object as Task;
        if (table === 'task' && task.nodeId !== '' && (previous as Task | undefined)?.nodeId === '' && writes(task))
          this.#begun.push(...volumesOf(task).map((volume) => ({ slot: slotOf(task), task, volume })));
      }
    });
    this.causes = new Causes(world, this.#all, (task) => volumesOf(task).flatMap((volume) => this.#owed(task, volume)));
    world.nodes.onOverwrite = (volume, copy) => this.removed('a move', volume, copy);
  }

  /** Counts a case of a rule. @param violation false or undefined if the rule holds. */
  judge(rule: Rule, violation: string | false | undefined, excuse?: Excuse | false): void {
    this.#world.tally.count(rule, excuse || 'judged');
    if (violation && !excuse) this.#world.failures.push(new Error(`${rules[rule]}, but ${violation}`));
  }

  write(task: Task): void {
    if (!writes(task)) return;
    for (const volume of volumesOf(task)) {
      const [number, slot, copy] = [this.#all.length + 1, slotOf(task), this.#copy(task.nodeId, volume)];
      const write = { number, slot, volume, task, copy };
      this.#all.push(write);
      copy?.writes.push(number);
      if (!this.#disowned.has(keyOf(task))) this.#last.set(`${slot} ${volume}`, write);
    }
  }

  /** @param running the tasks of all containers. */
  start(task: Task, running: readonly Task[]): void {
    const world = this.#world;
    const service = world.store.view((tx) => tx.get('service', task.serviceId));
    const label = service?.spec?.annotations?.labels['skein.volumes'];
    const policy = service && (label ?? (world.store.view(waitsByDefault) ? 'default' : 'follow'));
    const [slot, copies] = [slotOf(task), volumesOf(task).map((volume) => this.#copy(task.nodeId, volume))];
    world.note(`${slot} starts on ${task.nodeId} with ${copies.map((copy) => copy?.writes.at(-1))}`);
    const isAlone = policy !== 'share' && policy !== 'follow';
    if (isAlone) this.#alone.add(task.id);
    const isOnOwnCopy = (other: Task): boolean =>
      volumesOf(other).some((name) => copies.some((copy) => copy?.writes === this.#copy(other.nodeId, name)?.writes));
    const rival = running.find((other) => writes(other) && isOnOwnCopy(other) && this.#alone.has(other.id));
    // A new copy cannot have had another writer.
    if (writes(task) && isAlone && (rival || copies.some((copy) => copy?.writes.length)))
      this.judge('oneWriter', rival && `${slot} and ${slotOf(rival)} write to one copy`);
    const [target] = copies.flatMap((copy) => (copy && this.#moved.get(copy)) || []);
    const isReplaced = this.causes.hasRestored && target !== undefined && target.node.disk !== target.disk;
    if (this.#hasMoved) this.judge('movedAway', target && `${slot} does`, isReplaced && 'outOfReach');
    for (const volume of volumesOf(task))
      if (writes(task)) this.#findsLastWrite(task, policy, volume);
      else this.#findsHostsWrites(task, policy, volume);
    for (const other of running)
      if (slotOf(other) === slot && other.nodeId !== task.nodeId) this.#disowned.add(keyOf(other));
  }

  moved(from: string, to: string, volume: string): void {
    const [copy, node] = [this.#copy(from, volume), this.#world.nodes.get(to)];
    if (copy?.identity) this.#moved.set(copy, { node, disk: node.disk });
    this.#hasMoved = true;
  }

  /** @returns the node on which a user who compares the copies finds a task's newest data, if any. */
  newestFor(task: Task, volume: string): string | undefined {
    const [last] = this.#owed(task, volume);
    const holders = this.#world.nodes.all.filter(([id]) => this.#copy(id, volume)?.writes.includes(last?.number ?? -1));
    const rank = (id: string): number =>
      lastGeneration(this.#copy(id, volume)?.identity) - Number(isRetired(this.#copy(id, volume)?.identity));
    return holders.map(([id]) => id).sort((a, b) => rank(b) - rank(a))[0];
  }

  /** The user has asked for this copy, whatever it is. */
  revive(copy: FakeVolume | undefined): void {
    if (copy) this.#moved.delete(copy);
  }

  /** The user has chosen one of the copies, and may remove the others. */
  compared(volume: string): void {
    this.#decidedAt.set(volume, this.#all.length);
  }

  /** A command has refused to remove a copy. */
  kept(copy: FakeVolume | undefined): void {
    const isNeeded = this.#last.values().some(({ number }) => copy?.writes.includes(number));
    if (copy?.writes.length) this.judge(isNeeded ? 'removal' : 'lastCopy', false);
  }

  /** The user has decided against what was written so far, on one node or on all. */
  giveUp(volume: string, nodeId?: string): void {
    if (nodeId === undefined) this.compared(volume);
    for (const [key, last] of this.#last) {
      const isMeant = nodeId === undefined || this.#copy(nodeId, volume)?.writes.includes(last.number);
      if (last.volume !== volume || !isMeant) continue;
      this.#last.delete(key);
      this.#disowned.add(keyOf(last.task));
    }
  }

  /** The user has chosen a node. What containers still write elsewhere does not count. */
  choose(volume: string, nodeId: string): void {
    this.giveUp(volume);
    for (const [id, { containers }] of this.#world.nodes.all)
      for (const task of containers.keys())
        this.#disowned[id === nodeId ? 'delete' : 'add'](keyOf({ id: task, nodeId: id }));
  }

  removedService(name: string): void {
    for (const { task } of this.#all)
      if (task.serviceAnnotations?.name === name) this.#removedServices.add(task.serviceId);
  }

  /** @returns the copies on the nodes that answer. */
  reachable(): FakeVolume[] {
    return this.#world.nodes.all.flatMap(([id, { volumes }]) => (this.#world.isUp(id) ? [...volumes.values()] : []));
  }

  /**
   * A command that is not meant to give up data has removed a copy.
   * @param seen the copies that it could reach when it began. Only a command that names the copy has them.
   */
  removed(what: string, name: string, copy: FakeVolume, seen?: readonly FakeVolume[]): void {
    const volume = originalName(name);
    const others = [...(seen ?? []), ...this.reachable()].filter((each) => each !== copy);
    const judge = (rule: Rule, { number, slot, task }: Write): boolean => {
      const isLost = !others.some((each) => each.writes.includes(number));
      // A service that is created again has new anonymous volumes.
      const isUsed =
        volume === imageVolumeOf(task) ? !this.#removedServices.has(task.serviceId) : this.#hasService(slot);
      const isUnneeded = isLost && !isUsed && (seen !== undefined || this.#removedServices.has(task.serviceId));
      this.judge(rule, isLost && `${what} has removed write ${number} of ${slot}`, isUnneeded && 'unneeded');
      return isUnneeded;
    };
    const held = [...this.#last.values()].filter((last) => last.volume === volume && copy.writes.includes(last.number));
    // The valid copy of a removed service may go, although a stale one has the same files.
    const isEnd = ({ slot }: Write): boolean => !this.#hasService(slot) && !isRetired(copy.identity);
    for (const last of held) if (judge('removal', last) || isEnd(last)) this.#last.delete(`${last.slot} ${volume}`);
    // The user may name a copy that they have decided against.
    const newest = this.#all[(copy.writes.at(-1) ?? 0) - 1];
    const isGivenUp =
      newest && seen && this.#all.slice(0, this.#decidedAt.get(volume) ?? 0).some(({ task }) => task === newest.task);
    if (newest && !held.includes(newest) && !isGivenUp) judge('lastCopy', newest);
  }

  /** The doctor says that a slot's copy on `now` may lack what the one on `old` has. */
  offered(volume: string, old: string, now: string): void {
    const [offered, used] = [this.#copy(old, volume), this.#copy(now, volume)];
    const newest = offered?.writes.at(-1);
    if (!newest || !used || !offered?.identity) return;
    this.judge('offer', used.writes.includes(newest) && `the doctor offers ${volume} on ${old}`);
  }

  /** Call it before the managers are asked. @returns the judge of the copy that the container gets without a warning. */
  containerAsks(volume: string): (copy: FakeVolume) => void {
    const owed = this.#owed(undefined, volume);
    return (copy) => {
      // A service may have begun to write meanwhile.
      const lacking = this.#owed(undefined, volume).find(
        (last) => owed.some((each) => each.slot === last.slot) && !this.#isLeaving(last) && !this.#has(copy, last),
      );
      const excuse = lacking && this.causes.isOutOfReach(lacking) && 'outOfReach';
      if (owed.length > 0) this.judge('container', lacking && `it lacks write ${lacking.number} of ${volume}`, excuse);
    };
  }

  /** Call it for each reader that runs when all is repaired. */
  reads(task: Task): void {
    for (const volume of volumesOf(task)) {
      const allowed = isPath(volume) ? this.causes.nodesAllowedFor(task) : undefined;
      const owed = this.#owed(task, volume).filter(
        (last) => this.#isPresent(last) && (allowed?.includes(last.task.nodeId) ?? true),
      );
      const isAway = !this.#latest(volume).some(({ number }) =>
        this.#copy(task.nodeId, volume)?.writes.includes(number),
      );
      if (owed.length > 0) this.judge('follows', isAway && `${slotOf(task)} runs on ${task.nodeId}`);
    }
  }

  #findsLastWrite(task: Task, policy: string | undefined, volume: string): void {
    const [last] = this.#owed(task, volume);
    if (!last) return;
    const isMissing = !this.#copy(task.nodeId, volume)?.writes.includes(last.number);
    const excuse = isMissing && this.causes.excuse(task, policy, last);
    this.judge('ownData', isMissing && `${slotOf(task)} starts without write ${last.number} of ${volume}`, excuse);
    if (isMissing) this.#last.delete(`${slotOf(task)} ${volume}`);
  }

  #findsHostsWrites(task: Task, policy: string | undefined, volume: string): void {
    const owed = this.causes.owedTo(task).filter((last) => last.volume === volume && this.#isStillOwed(last));
    const lacking = owed.filter((last) => !this.#has(this.#copy(task.nodeId, volume), last));
    // Constraints choose a copy if they leave one node. For a reader of a path, no program knows whether the user copies the files.
    const allowed = this.causes.nodesAllowedFor(task);
    const isAway = isPath(volume) && !task.jobIteration && !owed.some((last) => allowed.includes(last.task.nodeId));
    const isChosen = allowed.length === 1 || isAway;
    const needsAll = task.jobIteration !== undefined && !isChosen;
    const copy = this.#copy(task.nodeId, volume);
    const hasOne =
      lacking.length < owed.length ||
      this.#latest(volume).some(({ number }) => copy?.writes.includes(number)) ||
      ((isChosen || this.#hasWriterOn(task.nodeId, volume)) && Boolean(copy?.writes.length));
    const faults = needsAll || !hasOne ? lacking : [];
    const excuses = faults.map((last) => this.causes.excuse(task, policy, last));
    const last = faults[excuses.indexOf(undefined)] ?? faults[0];
    const violation = last && `${slotOf(task)} starts without write ${last.number} of ${volume}`;
    if (owed.length > 0) this.judge('hostsData', violation, !excuses.includes(undefined) && excuses[0]);
  }

  /** @returns whether the slot's next task has got another node. */
  #isLeaving({ slot, task }: Pick<Write, 'slot' | 'task'>): boolean {
    return this.#begun.findLast((each) => each.slot === slot)?.task.nodeId !== task.nodeId;
  }

  /** Its disk may have gone back to a snapshot. */
  #hasWriterOn(nodeId: string, volume: string): boolean {
    return this.#latest(volume).some((last) => last.task.nodeId === nodeId && !this.#isLeaving(last));
  }

  #isStillOwed = ({ slot, volume }: Write): boolean => this.#last.has(`${slot} ${volume}`);

  /** @returns whether the copy has the write, or the one with which its slot has begun anew since. */
  #has(copy: FakeVolume | undefined, last: Write): boolean {
    return [last, this.#last.get(`${last.slot} ${last.volume}`)].some((each) =>
      copy?.writes.includes(each?.number ?? -1),
    );
  }

  /** @returns the last write of a writer's slot. For a guest or a container, those of today's slots, or else of former ones. */
  #owed(task: Task | undefined, volume: string): Write[] {
    const all = [...this.#last.values()].filter((each) => each.volume === volume);
    if (task && writes(task)) return all.filter(({ slot }) => slot === slotOf(task));
    const isWritten = this.#begun.some((each) => each.volume === volume && this.#isPresent(each));
    return isWritten ? all.filter((last) => this.#isPresent(last)) : all;
  }

  /** @returns the last write of each of today's slots, also if the user has decided against it. */
  #latest(volume: string): Write[] {
    const bySlot = new Map(this.#all.flatMap((write) => (write.volume === volume ? [[write.slot, write]] : [])));
    return [...bySlot.values()].filter((last) => this.#isPresent(last));
  }

  /** A service that is scaled to zero keeps its slots. */
  #isPresent({ slot, task: { serviceAnnotations } }: Pick<Write, 'slot' | 'task'>): boolean {
    const { store } = this.#world;
    const service = store.view((tx) => tx.findByName('service', serviceAnnotations?.name ?? ''));
    const tasks = store.view((tx) => tx.tasksByService(service?.id ?? ''));
    const slots = tasks.flatMap((task) => (task.desiredState === TaskState.REMOVE ? [] : slotOf(task)));
    return service !== undefined && (slots.length === 0 || slots.includes(slot));
  }

  #hasService(slot: string): boolean {
    return this.#world.store.view((tx) => tx.list('service').map(serviceName)).includes(slot.replace(/\.\d+$/, ''));
  }

  #copy(nodeId: string, volume: string): FakeVolume | undefined {
    return this.#world.nodes.get(nodeId).volumes.get(volume);
  }
}
