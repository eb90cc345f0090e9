/**
 * The tasks that have ended without a daemon that could delete their records in gossip. Other nodes would keep those records
 * as a last resort, and their clients would hang.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../../base/index.ts';
import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, Store, StoreEvent } from '../../store/types.ts';
import { isAlive, isOnNode, isWanted, stateOf } from '../tasks.ts';
import { messages } from './constants.ts';

/** Nodes keep the records of a restarted daemon for one minute. */
const staleMs = 120_000;

export class EndedTasks {
  readonly #store: Pick<Store, 'view'>;
  readonly #clock: Clock;
  /** Node ID → when its last session began. BOUNDED by the nodes. */
  readonly #sessions = new Map<string, number>();
  /** Task ID → when it ended. BOUNDED by the tasks that end within `staleMs`. */
  readonly #recent = new Map<string, number>();
  #ids: readonly string[] = [];

  constructor(store: Pick<Store, 'view'>, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
    store.view((tx) => this.#collect(tx));
  }

  /** The same array as long as the tasks are the same. */
  get ids(): readonly string[] {
    return this.#ids;
  }

  /** A new session may be that of a new daemon, which does not own the records of the former one. */
  sessionBegan(nodeId: string): void {
    this.#sessions.set(nodeId, this.#clock.elapsed());
  }

  notice(events: readonly StoreEvent[]): void {
    this.#store.view((tx) => {
      let isConcerned = false;
      for (const event of events) {
        if (event.table === 'node' && event.action === 'delete') this.#sessions.delete(event.object.id);
        if (event.table === 'node' || (event.table === 'task' && this.#noticeTask(tx, event as StoreEvent<'task'>)))
          isConcerned = true;
      }
      if (isConcerned) this.#collect(tx);
    });
  }

  /** @returns whether the list may have changed. */
  #noticeTask(tx: ReadTransaction, { action, object: task, previous = task }: StoreEvent<'task'>): boolean {
    if (!mayHaveRecords(previous)) return false;
    const node = tx.get('node', task.nodeId);
    const now = this.#clock.elapsed();
    const isNewSession = now - (this.#sessions.get(task.nodeId) ?? Number.NEGATIVE_INFINITY) < staleMs;
    // A task that was deleted or orphaned may still run, if its host answers.
    const isReported = !isAlive(task) && stateOf(task) !== TaskState.ORPHANED;
    const wasListed = this.#ids.includes(task.id);
    if (isReported ? isNewSession : wasListed && (action === 'delete' || !isAlive(task)))
      this.#recent.set(task.id, now);
    return this.#recent.has(task.id) || (node !== undefined && isSilent(node));
  }

  #collect(tx: ReadTransaction): void {
    for (const [id, endedAt] of this.#recent) if (this.#clock.elapsed() - endedAt > staleMs) this.#recent.delete(id);
    const givenUp = tx
      .list('node')
      .filter(isSilent)
      .flatMap(({ id, status }) =>
        // A task that nothing replaces keeps its connections through a short cut of the line.
        tx
          .tasksByNode(id)
          .filter((task) => mayHaveRecords(task) && (!isWanted(task) || status?.message !== messages.hostGone)),
      );
    const ids = [...new Set([...this.#recent.keys(), ...givenUp.map(({ id }) => id)])].sort();
    if (!isDeepStrictEqual(ids, this.#ids)) this.#ids = ids;
  }
}

const mayHaveRecords = (task: Task): boolean => isOnNode(task) && task.networks.length > 0;

/** Not even its kernel answers. */
const isSilent = ({ status }: Node): boolean => status?.state === NodeStatus_State.DOWN && !status.hostAnswers;
