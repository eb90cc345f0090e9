/** For tests: knows every write, and judges by the rules of docs/guides/volumes.md. It reads no claim. */
import { isRetired, lastGeneration, originalName } from '../../../../base/containers/volume-identity.ts';
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { policyOf, serviceName } from '../../volumes/data.ts';
import type { FakeDisk, FakeNode, FakeVolume } from '../volume-nodes.ts';
import { Causes, keyOf, slotOf, volumesOf, type World, type Write, writes } from './causes.ts';
import { type Excuse, type Rule, rules } from './tally.ts';

export class Ledger {
  readonly causes: Causes;
  readonly #world: World;
  readonly #all: Write[] = [];
  /** By slot and volume: the last write that nobody has given up. */
  readonly #last = new Map<string, Write>();
  /** Containers whose writes the user has given up, because their host did not hear of that. */
  readonly #disowned = new Set<string>();
  readonly #waiting = new Set<string>();
  /** The slots that have ever got a node to write on. */
  readonly #writers = new Set<string>();
  /** The jobs and readers that got their node while several slots wrote. */
  readonly #hostless = new Set<string>();
  /** Copies whose data a finished move has taken to another node, with that node and its disk. */
  readonly #moved = new WeakMap<FakeVolume, { node: FakeNode; disk: FakeDisk }>();
  #hasMoved = false;
  /** By volume: the number of writes until the user last decided against some. */
  readonly #decidedAt = new Map<string, number>();
  /** The IDs of the services that the user has removed. A restore removes others. */
  readonly #removedServices = new Set<string>();

  constructor(world: World) {
    this.#world = world;
    this.causes = new Causes(world, this.#all, (task) =>
      volumesOf(task).flatMap((volume) => this.#lastWrite(task, volume) ?? []),
    );
    world.nodes.onOverwrite = (volume, copy) => this.removed('a move', volume, copy);
    world.store.watch((events) => {
      for (const { table, object, previous } of events) {
        const task = object as Task;
        if (table !== 'task' || task.nodeId === '') continue;
        if (writes(task)) this.#writers.add(slotOf(task));
        else if ((previous as Task | undefined)?.nodeId === '' && this.#hasSeveralWriters())
          this.#hostless.add(keyOf(task));
      }
    });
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
    const policy = service && world.store.view((tx) => policyOf(tx, service));
    const [slot, copies] = [slotOf(task), volumesOf(task).map((volume) => this.#copy(task.nodeId, volume))];
    world.note(`${slot} starts on ${task.nodeId} with ${copies.map((copy) => copy?.writes.at(-1))}`);
    if (policy === 'wait') this.#waiting.add(task.id);
    const rivals = running.filter((other) => other.nodeId === task.nodeId && writes(other));
    const rival = rivals.find((other) => this.#waiting.has(other.id) || policy === 'wait');
    // A new copy cannot have had another writer.
    if (writes(task) && (rival || (policy === 'wait' && copies.some((copy) => copy?.writes.length))))
      this.judge('oneWriter', rival && `${slot} and ${slotOf(rival)} write to one copy`);
    const [target] = copies.flatMap((copy) => (copy && this.#moved.get(copy)) || []);
    const isReplaced = this.causes.hasRestored && target !== undefined && target.node.disk !== target.disk;
    if (this.#hasMoved) this.judge('movedAway', target && `${slot} does`, isReplaced && 'outOfReach');
    for (const volume of volumesOf(task)) this.#findsLastWrite(task, policy, volume);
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
    const last = this.#lastWrite(task, volume);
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
      const isUnneeded =
        isLost && !this.#hasService(slot) && (seen !== undefined || this.#removedServices.has(task.serviceId));
      this.judge(rule, isLost && `${what} has removed write ${number} of ${slot}`, isUnneeded && 'unneeded');
      return isUnneeded;
    };
    const held = [...this.#last.values()].filter((last) => last.volume === volume && copy.writes.includes(last.number));
    for (const last of held) if (judge('removal', last)) this.#last.delete(`${last.slot} ${volume}`);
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

  #findsLastWrite(task: Task, policy: string | undefined, volume: string): void {
    const rule = writes(task) ? 'ownData' : 'hostsData';
    const last = this.#lastWrite(task, volume);
    if (!last) return;
    const isMissing = !this.#copy(task.nodeId, volume)?.writes.includes(last.number);
    const excuse =
      (!writes(task) && this.#hasNoHost(task, last) && 'noHost') ||
      (isMissing && this.causes.excuse(task, policy, last));
    this.judge(rule, isMissing && `${slotOf(task)} starts without write ${last.number} of ${volume}`, excuse);
    if (isMissing) this.#last.delete(`${slotOf(task)} ${volume}`);
  }

  /** @returns whether a job or a reader has no single writer to go to. */
  #hasNoHost(task: Task, last: Write): boolean {
    return !this.#hasService(last.slot) || this.#hasSeveralWriters() || this.#hostless.has(keyOf(task));
  }

  #hasSeveralWriters(): boolean {
    return [...this.#writers].filter((slot) => this.#hasService(slot)).length > 1;
  }

  /** @returns that of a writer's slot. For a job or a reader, that of any slot. */
  #lastWrite(task: Task, volume: string): Write | undefined {
    const candidates = [...this.#last.values()].filter(
      (each) => each.volume === volume && (!writes(task) || each.slot === slotOf(task)),
    );
    return candidates.find(({ slot }) => this.#hasService(slot)) ?? candidates[0];
  }

  #hasService(slot: string): boolean {
    return this.#world.store.view((tx) => tx.list('service').map(serviceName)).includes(slot.replace(/\.\d+$/, ''));
  }

  #copy(nodeId: string, volume: string): FakeVolume | undefined {
    return this.#world.nodes.get(nodeId).volumes.get(volume);
  }
}
