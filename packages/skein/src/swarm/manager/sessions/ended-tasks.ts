/**
 * The tasks that have ended without a daemon that could delete their records in gossip. Other nodes would keep those records
 * as a last resort, and their clients would hang. Nodes know such a task by its addresses and its ID.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Clock, delay, shortId } from '../../../base/index.ts';
import type { Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction, Store, StoreEvent } from '../../store/types.ts';
import { messages } from '../model/sessions.ts';
import { isAlive, isGone, isOnNode, isWanted, stateOf } from '../model/tasks.ts';
import { pollMs, silentLooks } from './down-hosts.ts';
import type { HostWitness } from './witness.ts';

/** Nodes keep the records of a restarted daemon for one minute. */
const staleMs = 120_000;

export interface EndedTasksOptions {
  readonly store: Pick<Store, 'view'>;
  readonly clock: Clock;
  readonly witness?: Pick<HostWitness, 'answers'> | undefined;
  /** Called when the list may have changed without a commit. */
  readonly changed: () => void;
  readonly signal: AbortSignal;
}

export class EndedTasks {
  readonly #options: EndedTasksOptions;
  /** Node ID → when its last session began. BOUNDED by the nodes. */
  readonly #sessions = new Map<string, number>();
  /** By address. BOUNDED by the tasks that end within `staleMs`. */
  readonly #recent = new Map<string, { readonly id: string; readonly endedAt: number }>();
  /** The tasks of removed nodes whose hosts are still asked, by address. BOUNDED by the removals within `staleMs`. */
  readonly #orphans = new Map<string, Task>();
  #listed: ReadonlyMap<string, string> = new Map();

  constructor(options: EndedTasksOptions) {
    this.#options = options;
    options.store.view((tx) => this.#collect(tx));
  }

  /** `NETWORK_ID ADDRESS` → ID. It is the same map as long as they are the same. */
  get listed(): ReadonlyMap<string, string> {
    return this.#listed;
  }

  /** A new session may be that of a new daemon, which does not own the records of the former one. */
  sessionBegan(nodeId: string): void {
    this.#sessions.set(nodeId, this.#options.clock.elapsed());
  }

  notice(events: readonly StoreEvent[]): void {
    this.#options.store.view((tx) => {
      let isConcerned = false;
      for (const event of events) {
        if (event.table === 'node' && event.action === 'delete') void this.#followRemoved(event.object as Node);
        if (event.table === 'node' || (event.table === 'task' && this.#noticeTask(tx, event as StoreEvent<'task'>)))
          isConcerned = true;
      }
      if (isConcerned) this.#collect(tx);
    });
  }

  /** @returns whether the list may have changed. */
  #noticeTask(tx: ReadTransaction, { action, object: task, previous = task }: StoreEvent<'task'>): boolean {
    if (!isOnNode(previous) && !isOnNode(task)) return false;
    const addresses = addressesOf(previous);
    if (action !== 'delete' && isAlive(task)) {
      // A full network gives an address to the next task at once.
      for (const address of addressesOf(task)) this.#orphans.delete(address);
      const reused = addressesOf(task).filter((address) => this.#recent.delete(address));
      return reused.length > 0 || isGone(tx.get('node', task.nodeId));
    }
    if (isOnNode(previous) && !tx.get('node', task.nodeId))
      for (const address of addresses) this.#orphans.set(address, task);
    const [id, now] = [idOf(task), this.#options.clock.elapsed()];
    // A task that was deleted or orphaned may still run, unless its host was silent.
    const isReported = !isAlive(task) && stateOf(task) !== TaskState.ORPHANED;
    const isNewSession = now - (this.#sessions.get(task.nodeId) ?? Number.NEGATIVE_INFINITY) < staleMs;
    const ended = isReported && isNewSession ? addresses : addresses.filter((each) => this.#listed.get(each) === id);
    for (const address of ended) this.#recent.set(address, { id, endedAt: now });
    return ended.length > 0;
  }

  /** A node can be removed before it counts as down. Its tasks have ended if its host is silent, or falls silent soon. */
  async #followRemoved({ id, status }: Node): Promise<void> {
    const { store, clock, witness, changed, signal } = this.#options;
    this.#sessions.delete(id);
    const orphans = () => [...this.#orphans].filter(([, { nodeId }]) => nodeId === id);
    const until = clock.elapsed() + staleMs;
    // The removal closes its tunnel, so its tasks are out of reach even if they run.
    const isCutOff = store.view((tx) => tx.list('cluster').some(({ wireguard }) => wireguard));
    let silences = 0;
    do {
      const answers = status?.addr ? await witness?.answers(status.addr) : undefined;
      silences = isCutOff || answers === false ? silences + 1 : 0;
      if (silences < silentLooks) await delay(clock, pollMs, signal).catch(() => {});
      if (signal.aborted) return;
    } while (silences < silentLooks && clock.elapsed() < until && orphans().length > 0);
    for (const [address, task] of orphans()) {
      this.#orphans.delete(address);
      if (silences === silentLooks) this.#recent.set(address, { id: idOf(task), endedAt: clock.elapsed() });
    }
    store.view((tx) => this.#collect(tx));
    changed();
  }

  #collect(tx: ReadTransaction): void {
    for (const [address, { endedAt }] of this.#recent)
      if (this.#options.clock.elapsed() - endedAt > staleMs) this.#recent.delete(address);
    const givenUp = tx
      .list('node')
      .filter(isGone)
      .flatMap(({ id, status }) => {
        // A task that nothing replaces keeps its connections until the node has missed its heartbeats.
        const isPatient = status?.message === messages.hostGone;
        return tx.tasksByNode(id).filter((task) => isOnNode(task) && !(isPatient && isWanted(task)));
      });
    const listed = new Map([...this.#recent].map(([address, { id }]) => [address, id]));
    for (const task of givenUp) for (const address of addressesOf(task)) listed.set(address, idOf(task));
    if (!isDeepStrictEqual(listed, this.#listed)) this.#listed = listed;
  }
}

const addressesOf = ({ networks }: Task): string[] =>
  networks.flatMap(({ network, addresses }) => addresses.map((address) => `${network?.id} ${address.split('/')[0]}`));

/** A standalone container's record does not name the task that attaches it. */
const idOf = ({ id, spec }: Task): string =>
  spec?.runtime.case === 'attachment' ? shortId(spec.runtime.value.containerId) : id;
