/** The swarm as `place` sees it: the store, and what has been counted from it. */

import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import type { AddressBook } from '../addresses/index.ts';
import { Kind, Role } from '../data/claims.ts';
import { dataOf, serviceName, slotSpecOf } from '../data/data.ts';
import { sharedWith } from '../data/fellows.ts';
import type { PlacedWith, User } from '../data/users.ts';
import { isDisplaced } from '../model/replacement.ts';
import { isOnNode, isWanted } from '../model/tasks.ts';
import type { NodeLoad } from './node-load.ts';

/** For one run of the scheduler, or one dry run. */
export class Snapshot {
  readonly tx: ReadTransaction;
  readonly loads: readonly NodeLoad[];
  readonly now: number;
  /** Without it, all networks have addresses left. */
  readonly book: AddressBook | undefined;
  /** By volume. Only tasks with data need it. */
  #users: Map<string, User[]> | undefined;
  /** By service. A search for each new task would slow large services down. */
  readonly #displaced = new Map<string, Task[]>();

  constructor(tx: ReadTransaction, loads: readonly NodeLoad[], now: number, book?: AddressBook) {
    this.tx = tx;
    this.loads = loads;
    this.now = now;
    this.book = book;
  }

  loadOf(nodeId: string): NodeLoad | undefined {
    return this.loads.find(({ node }) => node.id === nodeId);
  }

  /** @returns the node that the task's slot has to leave, while the old task runs. No node runs two equal ones. */
  displacedNode({ serviceId, slot }: Task): string | undefined {
    return this.#displaced
      .getOrInsertComputed(serviceId, () => this.tx.tasksByService(serviceId).filter(isDisplaced))
      .flatMap((old) => (old.slot === slot && this.tx.get('task', old.id)) || [])
      .find((old) => isWanted(old) && isOnNode(old))?.nodeId;
  }

  readonly placed: PlacedWith = (volume) => {
    if (!this.#users) {
      this.#users = new Map();
      for (const task of this.tx.list('task')) this.#note(task);
    }
    return this.#users.get(volume) ?? [];
  };

  /** Call it when `tx` shows that a task has got its node, or has left it. */
  count(task: Task): void {
    this.loadOf(task.nodeId)?.put(task);
    if (isWanted(task)) this.#note(task);
    else this.#users = undefined;
  }

  #note(task: Task): void {
    const { tx } = this;
    const slot = this.#users && isOnNode(task) && isWanted(task) ? slotSpecOf(tx, task) : undefined;
    if (!slot) return;
    const data = dataOf(tx, slot);
    // The first task of a group chooses the node for all its volumes.
    const others = sharedWith(tx, slot.service)
      .filter((volume) => !data.some((datum) => datum.volume === volume))
      .map((volume) => ({ volume, kind: Kind.LOCAL, role: Role.WRITER }));
    for (const { volume, kind, role } of [...data, ...others]) {
      const expected = task.expectedVolumes.find((each) => each.volume === volume);
      const user = { service: serviceName(slot.service), slot: slot.slot, nodeId: task.nodeId, kind, role, expected };
      this.#users?.getOrInsert(volume, []).push(user);
    }
  }
}
