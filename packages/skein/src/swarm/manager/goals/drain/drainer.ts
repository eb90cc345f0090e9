import type { DrainPlan, VolumeMove } from '../../../../base/engine-api/index.ts';
import { delay, errorText } from '../../../../base/index.ts';
import type { NodeDrain } from '../../../../base/swarmkit/gen/objects_pb.js';
import { NotLeader, type StoreEvent, type WriteTransaction } from '../../../store/index.ts';
import { movesIn } from '../../data/claims.ts';
import type { LoopContext } from '../../model/loop.ts';
import { arrivalOf, type Wait } from '../../replacement/arrival.ts';
import type { Successors } from '../../replacement/index.ts';
import { handOver, tasksToHandOver } from './handover.ts';
import { awaitedImages } from './images.ts';
import { Availability, changeDrain, giveUpDrain, Phase, runningDrain } from './state.ts';

const pollMs = 250;
/** After an election, nodes do not answer for a moment. Each attempt measures the volumes again. In milliseconds. */
const obstacles = { patienceMs: 60_000, pauseMs: 5_000 };

/** The users' requests that a drain makes. */
interface Volumes {
  planDrain(node: string, signal: AbortSignal, leaveBehind: boolean): Promise<DrainPlan>;
  startMove(
    request: { Volume: string; Node: string; From: string; LeaveBehind: boolean },
    signal: AbortSignal,
  ): Promise<string>;
  move(id: string): VolumeMove;
}

/**
 * Carries out the drains in the store: it has the images fetched, moves the volumes one after the other, hands over the tasks with `start-first`, and then
 * sets the node's availability. Each step follows from the store, so a new leader continues.
 */
export class Drainer implements Disposable {
  readonly #context: LoopContext;
  readonly #volumes: Volumes;
  readonly #successors: Successors;
  /** By node ID. BOUNDED by the nodes. */
  readonly #running = new Map<string, { readonly id: string; readonly stop: AbortController }>();
  readonly #unwatch: () => void;

  constructor(context: LoopContext, volumes: Volumes, successors: Successors) {
    this.#context = context;
    this.#successors = successors;
    this.#volumes = volumes;
    this.#unwatch = context.store.watch((events) => {
      for (const event of events)
        if (event.table === 'drain') this.#follow((event as StoreEvent<'drain'>).object.value.nodeId);
    });
    for (const { nodeId } of context.store.view((tx) => tx.rows('drain'))) this.#follow(nodeId);
  }

  [Symbol.dispose](): void {
    this.#unwatch();
    for (const { stop } of this.#running.values()) stop.abort();
  }

  #drain(nodeId: string): NodeDrain | undefined {
    return this.#context.store.view((tx) => runningDrain(tx, nodeId));
  }

  #follow(nodeId: string): void {
    const [id, running] = [this.#drain(nodeId)?.id, this.#running.get(nodeId)];
    if (id === running?.id) return;
    running?.stop.abort();
    this.#running.delete(nodeId);
    if (id === undefined) return;
    const stop = new AbortController();
    this.#running.set(nodeId, { id, stop });
    void this.#run(nodeId, stop.signal).catch((error: unknown) => {
      if (!stop.signal.aborted && !(error instanceof NotLeader))
        this.#context.logger.error({ err: error, node: nodeId }, 'a drain is stuck');
    });
  }

  async #run(nodeId: string, signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#context;
    let [subject, since, pauseMs] = ['', 0, 0];
    for (;;) {
      await delay(clock, pauseMs, signal);
      pauseMs = pollMs;
      const wait = await this.#step(nodeId, signal).catch((error: unknown): Wait => {
        signal.throwIfAborted();
        pauseMs = obstacles.pauseMs;
        return { subject: 'an obstacle', message: errorText(error), patienceMs: obstacles.patienceMs };
      });
      if (wait?.subject !== subject) [subject, since] = [wait?.subject ?? '', clock.elapsed()];
      const { message = '', patienceMs = Number.POSITIVE_INFINITY } = wait ?? {};
      try {
        this.#change(nodeId, signal, (tx, drain) => {
          if (clock.elapsed() - since >= patienceMs) giveUpDrain(tx, drain, message);
          else if (message !== drain.message) changeDrain(tx, drain, { message });
        });
      } catch (error) {
        signal.throwIfAborted();
        pauseMs = obstacles.pauseMs;
        logger.error({ err: error, node: nodeId }, 'cannot store the state of a drain');
      }
    }
  }

  /** @returns undefined after progress. */
  async #step(nodeId: string, signal: AbortSignal): Promise<Wait | undefined> {
    await this.#context.store.settled();
    const drain = this.#drain(nodeId);
    if (!drain) return undefined;
    const { phase, leaveBehind } = drain;
    const wait = phase === Phase.HAND_OVER ? this.#handOver(nodeId, signal) : this.#lastMove(drain);
    if (wait !== undefined) return wait;
    const images = this.#context.store.view((tx) => awaitedImages(tx, nodeId, this.#successors));
    if (images !== undefined) return images;
    const { Moves, Obstacles } = await this.#volumes.planDrain(nodeId, signal, leaveBehind);
    if (Obstacles.length > 0) throw new Error(Obstacles.join('\n'));
    // Volumes go first: a drained node's tasks would start elsewhere without them.
    const [next] = Moves;
    if (next === undefined) return this.#finish(nodeId, signal);
    const request = { Volume: next.Volumes[0] ?? '', Node: next.NodeID, From: nodeId, LeaveBehind: leaveBehind };
    const id = await this.#volumes.startMove(request, signal);
    this.#change(nodeId, signal, (tx, current) =>
      changeDrain(tx, current, { phase: Phase.MOVE, moves: [...current.moves, id] }),
    );
    return undefined;
  }

  /** The next move waits for the tasks of the last one, so that a database loses only one member at a time. */
  #lastMove({ nodeId, moves, begunMs }: NodeDrain): Wait | undefined {
    const { store } = this.#context;
    const subject = moves.at(-1) ?? '';
    if (!store.view(movesIn).some(({ id }) => id === subject)) return undefined;
    const move = this.#volumes.move(subject);
    if (move.Phase === 'failed')
      return { subject, message: `the move failed, and changed no data on ${move.From}: ${move.Error}`, patienceMs: 0 };
    // The mover has its own limits.
    if (move.Phase !== 'done') return { subject, message: '', patienceMs: Number.POSITIVE_INFINITY };
    return store.view((tx) => move.Slots.flatMap((slot) => arrivalOf(tx, slot, nodeId, begunMs) ?? [])[0]);
  }

  #handOver(nodeId: string, signal: AbortSignal): Wait | undefined {
    return this.#change(nodeId, signal, (tx) => handOver(tx, nodeId, this.#context.clock.date()));
  }

  /** The node is paused only now, because a database that crashes during its move has to start there again. */
  #finish(nodeId: string, signal: AbortSignal): undefined {
    this.#change(nodeId, signal, (tx, drain) => {
      const hasPaused = drain.hasPaused || tx.get('node', nodeId)?.spec?.availability === Availability.ACTIVE;
      if (tasksToHandOver(tx, nodeId).size === 0)
        changeDrain(tx, drain, { phase: Phase.DONE, message: '' }, Availability.DRAIN);
      else changeDrain(tx, drain, { phase: Phase.HAND_OVER, hasPaused }, Availability.PAUSE);
    });
  }

  /** Does nothing if this drain has ended. */
  #change<T>(
    nodeId: string,
    signal: AbortSignal,
    change: (tx: WriteTransaction, drain: NodeDrain) => T,
  ): T | undefined {
    return this.#context.store.update((tx) => {
      const drain = runningDrain(tx, nodeId);
      return drain && !signal.aborted ? change(tx, drain) : undefined;
    });
  }
}
