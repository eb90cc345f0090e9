/** Watches the new tasks of one update. A new leader watches them again. */
import { timestampMs } from '@bufbuild/protobuf/wkt';
import type { Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { type Slot, wantedTasks } from '../data/slots.ts';
import { createdMs, hasFinished, hasOldSpec, isOnNode, stateOf, versionOf } from '../model/tasks.ts';
import { hasComeUp, hasFailed, heirOf, pacingOf } from '../replacement/turns.ts';

/**
 * `successor`: it replaces a running task, so it must not even finish. `rerun`: it may finish.
 * `restart`: it follows a task whose failure has been counted.
 */
type Role = 'successor' | 'rerun' | 'restart';

interface Watched {
  readonly slotKey: string;
  role: Role;
  /** When it was first seen running or ended. */
  upAt?: number;
}

export class Monitor {
  readonly specVersion: bigint;
  /** The slots that may yet get the new spec before their turn. BOUNDED by the slots. */
  readonly ahead: Set<string>;
  /** By task ID. BOUNDED by the tasks that the update makes. */
  readonly #watched = new Map<string, Watched>();
  /** The base of the failure ratio. */
  readonly #total: number;
  #failures = 0;

  constructor(tx: ReadTransaction, service: Service, slots: readonly Slot[], outdated: readonly Slot[]) {
    this.specVersion = versionOf(service);
    this.ahead = new Set(slots.map(({ key }) => key));
    const startedAt = service.updateStatus?.startedAt;
    const isOwn = (task: Task): boolean =>
      !hasOldSpec(tx, service, task) &&
      (stateOf(task) < TaskState.RUNNING || (startedAt !== undefined && createdMs(task) >= timestampMs(startedAt)));
    for (const slot of slots) {
      // A restart policy may have left the slot with a task that has failed.
      const present = wantedTasks(slot).length > 0 ? wantedTasks(slot) : slot.tasks.slice(-1);
      for (const { id } of present.filter(isOwn)) this.add(slot, id, outdated.includes(slot) ? 'successor' : 'rerun');
    }
    this.#total = outdated.length + this.#watched.size;
  }

  get hasTasks(): boolean {
    return this.#watched.size > 0;
  }

  /** When the tasks came up. */
  get upTimes(): number[] {
    return [...this.#watched.values()].flatMap(({ upAt }) => upAt ?? []);
  }

  add({ key }: Slot, id: string, role: Role): void {
    if (!this.#watched.has(id)) this.#watched.set(id, { slotKey: key, role });
  }

  /** An update that adds replicas waits for those, too, unless they find no node. */
  awaitsTask(slots: readonly Slot[]): boolean {
    const isComing = (task: Task): boolean =>
      this.#watched.has(task.id) && this.#watched.get(task.id)?.upAt === undefined && isOnNode(task);
    return slots.some((slot) => wantedTasks(slot).some(isComing));
  }

  /** @returns a task that has just failed or is late, if that is one too many. */
  look(tx: ReadTransaction, service: Service, slots: readonly Slot[], now: number): Task | undefined {
    const { monitorMs, maxFailureRatio } = pacingOf(service);
    const byKey = new Map(slots.map((slot) => [slot.key, slot]));
    let failed: Task | undefined;
    for (const [id, watched] of [...this.#watched]) {
      const slot = byKey.get(watched.slotKey);
      const task = slot && (watched.upAt === undefined ? heirOf(tx, service, slot, id) : tx.get('task', id));
      if (!task || task.desiredState === TaskState.REMOVE) continue;
      if (task.id !== id && this.#watched.delete(id)) this.#watched.set(task.id, watched);
      // Somebody may have set the clock back.
      if (hasComeUp(task)) watched.upAt = Math.min(watched.upAt ?? now, now);
      const isExcused = watched.role === 'restart' || (watched.role === 'rerun' && hasFinished(task));
      if (!hasFailed(task) || isExcused || now - (watched.upAt ?? now) > monitorMs) continue;
      [watched.role, failed] = ['restart', task];
      this.#failures++;
    }
    return this.#failures / Math.max(this.#total, 1) > maxFailureRatio ? failed : undefined;
  }
}
