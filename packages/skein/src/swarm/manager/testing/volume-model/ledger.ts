/** For tests: knows every write, and judges by the rules of docs/guides/volumes.md. It reads no claim. */
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { newVolume } from '../../tasks.ts';
import { policyOf, serviceName } from '../../volumes/data.ts';
import type { TestCluster } from '../cluster.ts';
import type { FakeNodes, FakeVolume } from '../volume-nodes.ts';
import { containerOf } from '../volume-specs.ts';

interface World extends Pick<TestCluster, 'store' | 'failures'> {
  readonly nodes: FakeNodes;
  isUp(nodeId: string): boolean;
  note(text: string): void;
}

const slotOf = ({ serviceAnnotations, slot }: Task): string => `${serviceAnnotations?.name}.${slot}`;
const volumesOf = ({ spec }: Task): string[] => containerOf(spec).mounts.map(({ source }) => source);
const writes = (task: Task): boolean => !task.jobIteration && !containerOf(task.spec).mounts[0]?.readOnly;

interface Last {
  readonly slot: string;
  readonly volume: string;
  readonly write: number;
  readonly taskId: string;
}

export class Ledger {
  /** How often each rule has been put to the test. */
  readonly checks = { starts: 0, guests: 0, removals: 0, excuses: 0 };
  /** Since then, the store may have forgotten what the nodes know. */
  isRestored = false;
  readonly #world: World;
  /** By slot and volume: the last write that nobody has given up. */
  readonly #last = new Map<string, Last>();
  /** Tasks that have told the user of their new volume, and those whose data no manager could know of. */
  readonly #remarked = new Set<string>();
  readonly #blind = new Set<string>();
  /** Nodes on which a writer has told the user of its new volume. */
  readonly #newHomes = new Set<string>();
  /** Containers whose writes the user has given up, because their host did not hear of that. */
  readonly #disowned = new Set<string>();
  /** By task: the number of writes when it was assigned. */
  readonly #assignedAt = new Map<string, number>();
  readonly #waiting = new Set<string>();
  /** The slots that have ever got a node to write on. */
  readonly #writers = new Set<string>();
  /** Copies whose data a finished move has taken to another node. */
  readonly #moved = new WeakSet<FakeVolume>();
  /** Tasks that were the first of their slots. A backup from before their start cannot know of their data. */
  readonly #founders = new Set<string>();
  /** The slots that have started on a copy. */
  readonly #users = new WeakMap<FakeVolume, string[]>();
  #writes = 0;

  constructor(world: World) {
    this.#world = world;
    world.store.watch((events) => {
      for (const { table, object } of events) {
        const task = object as Task;
        if (table !== 'task' || task.nodeId === '') continue;
        if (task.status?.err.startsWith(newVolume)) this.#remarked.add(task.id);
        if (this.#remarked.has(task.id) && writes(task)) this.#newHomes.add(task.nodeId);
        if (!this.#assignedAt.has(task.id)) this.assigned(task);
      }
    });
  }

  assigned(task: Task): void {
    if (writes(task)) this.#writers.add(slotOf(task));
    if (!this.#assignedAt.has(task.id)) this.#assignedAt.set(task.id, this.#writes);
    // The writer of a guest's data may be deployed again before the guest starts.
    const owed = writes(task) ? this.#owed(task) : [...this.#last.values()];
    if (this.isRestored && owed.some((last) => this.#copiesWith(last).length === 0)) this.#blind.add(task.id);
  }

  write(task: Task): void {
    if (!writes(task)) return;
    for (const volume of volumesOf(task)) {
      const write = ++this.#writes;
      this.#copy(task.nodeId, volume)?.writes.push(write);
      if (!this.#disowned.has(task.id))
        this.#last.set(`${slotOf(task)} ${volume}`, { slot: slotOf(task), volume, write, taskId: task.id });
    }
  }

  /** @param running the tasks of all containers. */
  start(task: Task, running: readonly Task[]): void {
    const world = this.#world;
    const service = world.store.view((tx) => tx.get('service', task.serviceId));
    const policy = service && world.store.view((tx) => policyOf(tx, service));
    world.note(
      `${slotOf(task)} starts on ${task.nodeId} with ${volumesOf(task).map((volume) => this.#copy(task.nodeId, volume)?.writes.at(-1))}`,
    );
    if (policy === 'wait') this.#waiting.add(task.id);
    const rivals = running.filter((other) => other.nodeId === task.nodeId && writes(other) && writes(task));
    const rival = rivals.find((other) => this.#waiting.has(other.id) || policy === 'wait');
    if (rival) this.#fail(`rule 2: ${slotOf(task)} and ${slotOf(rival)} write to one copy`);
    if (volumesOf(task).some((volume) => this.#moved.has(this.#copy(task.nodeId, volume) ?? { writes: [] })))
      this.#fail(`rule 1: ${slotOf(task)} starts on a copy that was moved away`);
    if (writes(task) && this.#owed(task).length === 0) this.#founders.add(task.id);
    for (const last of this.#owed(task)) {
      const { volume, write } = last;
      this.checks[writes(task) ? 'starts' : 'guests']++;
      const copy = this.#copy(task.nodeId, volume);
      if (copy?.writes.includes(write)) continue;
      // Another writer may have taken the copy over.
      const isSaid = this.#remarked.has(task.id) && (policy === 'follow' || this.#writers.size > 1);
      const isOvertaken =
        !writes(task) && (write > (this.#assignedAt.get(task.id) ?? 0) || this.#newHomes.has(task.nodeId));
      if (isSaid || isOvertaken || this.#blind.has(task.id) || this.#isKnownLimit(task, last)) this.checks.excuses++;
      else this.#fail(`rules 1 and 3: ${slotOf(task)} starts without write ${write} of ${volume}`);
      this.#last.delete(`${slotOf(task)} ${volume}`);
    }
    for (const copy of volumesOf(task).flatMap((volume) => this.#copy(task.nodeId, volume) ?? []))
      this.#users.set(copy, [...(this.#users.get(copy) ?? []), slotOf(task)]);
    for (const other of running)
      if (slotOf(other) === slotOf(task) && other.nodeId !== task.nodeId) this.#disowned.add(other.id);
  }

  moved(nodeId: string, volume: string): void {
    const copy = this.#copy(nodeId, volume);
    if (copy) this.#moved.add(copy);
  }

  /** The user has asked for this copy, whatever it is. */
  revive(copy: FakeVolume | undefined): void {
    if (copy) this.#moved.delete(copy);
  }

  /** The user has decided against what was written so far, on one node or on all. */
  giveUp(volume: string, nodeId?: string): void {
    for (const [key, last] of this.#last) {
      const isMeant = nodeId === undefined || this.#copy(nodeId, volume)?.writes.includes(last.write);
      if (last.volume !== volume || !isMeant) continue;
      this.#last.delete(key);
      this.#disowned.add(last.taskId);
    }
  }

  /** The user has chosen a node. What containers still write elsewhere does not count. */
  choose(volume: string, nodeId: string): void {
    this.giveUp(volume);
    for (const [id, { containers }] of this.#world.nodes.all)
      for (const task of containers.keys()) this.#disowned[id === nodeId ? 'delete' : 'add'](task);
  }

  /** A command that is not meant to give up data has removed a copy. */
  removed(what: string, volume: string, copy: FakeVolume): void {
    const world = this.#world;
    const disks = world.nodes.all.map(([, node]) => node.disk);
    for (const [key, { slot, volume: name, write }] of this.#last) {
      if (name !== volume || !copy.writes.includes(write)) continue;
      this.checks.removals++;
      // A stale copy may still be whole, also if the valid one is on a lost disk.
      if (this.#moved.has(copy)) continue;
      if (!this.#services().includes(slot.replace(/\.\d+$/, ''))) this.#last.delete(key);
      else if (!disks.some(({ volumes }) => volumes.get(volume)?.writes.includes(write)))
        this.#fail(`rule 4: ${what} has removed write ${write} of ${slot}`);
    }
  }

  /** @returns the writes that the task has to find: those of its slot, or those of the only writer. */
  #owed(task: Task): Last[] {
    const all = [...this.#last.values()];
    if (writes(task)) return all.filter(({ slot }) => slot === slotOf(task));
    return volumesOf(task).flatMap((volume) => {
      const only = all.find((last) => last.volume === volume);
      return only && this.#writers.size === 1 && this.#services().includes(only.slot.replace(/\.\d+$/, '')) ? only : [];
    });
  }

  /** Two limits of restores in ADR 0027: a first task whose disk is missing, and a shared copy that names another slot. */
  #isKnownLimit(task: Task, last: Last): boolean {
    if (!this.isRestored || !writes(task)) return false;
    const copies = this.#copiesWith(last);
    if (copies.length === 0) return this.#founders.has(task.id);
    const own = this.#copy(task.nodeId, last.volume);
    const isFormer = own !== undefined && (this.#users.get(own) ?? []).includes(last.slot);
    return isFormer && copies.every(({ identity }) => (identity?.owner ?? last.slot) !== last.slot);
  }

  /** @returns the copies with that write on the nodes that are up. */
  #copiesWith({ volume, write }: Last): FakeVolume[] {
    const copies = this.#world.nodes.all.flatMap(([id]) => (this.#world.isUp(id) && this.#copy(id, volume)) || []);
    return copies.filter((copy) => copy.writes.includes(write));
  }

  #services(): string[] {
    return this.#world.store.view((tx) => tx.list('service').map(serviceName));
  }

  #copy(nodeId: string, volume: string): FakeVolume | undefined {
    return this.#world.nodes.get(nodeId).volumes.get(volume);
  }

  #fail(text: string): void {
    this.#world.failures.push(new Error(text));
  }
}
