import type { MoveRound } from '../../../../base/engine-api/index.ts';
import { delay, errorText, hasCode, SkeinError, withTimeout } from '../../../../base/index.ts';
import type { VolumeMove } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { NodeVolumes } from '../../../rpc/index.ts';
import type { Expected } from '../../../spec/index.ts';
import { NotLeader, type ReadTransaction, type WriteTransaction } from '../../../store/index.ts';
import { hasRun } from '../../data/adoption.ts';
import {
  claimsIn,
  claimsOn,
  copiedBy,
  isCurrent,
  isStale,
  isUnderWay,
  isWriter,
  movesIn,
  Need,
  newerThan,
  nodeName,
  Phase,
  State,
  writeMove,
} from '../../data/claims.ts';
import { groupOf, rehomeAll, tasksElsewhere, tasksUsing } from '../../data/groups.ts';
import { nameOfSlot } from '../../data/slots.ts';
import type { Survey } from '../../data/survey.ts';
import type { LoopContext } from '../../model/loop.ts';
import { isDown, isWanted, stopTimeoutMs } from '../../model/tasks.ts';
import type { Successors } from '../../replacement/index.ts';
import { needsAnotherRound, percentOf } from './rounds.ts';
import { replaceTasks } from './stop.ts';
import { requireFittingTarget } from './target.ts';
import { type Tidying, tidyUp } from './tidy-up.ts';

const retryMs = 1_000;
/** A move is given up after it has failed for this long, which covers a reboot, or has stopped its tasks this often. */
const patienceMs = 5 * 60_000;
const maximumStops = 3;
const stopPollMs = 50;
/** How long a move waits for the runs of jobs, which a stop would cut short. */
const jobsMs = 60 * 60_000;
const jobPollMs = 250;
const installTimeoutMs = 60_000;

interface Running {
  readonly stop: AbortController;
  copied: number;
  /** The rounds that this leader has finished. */
  finished: number;
  latest?: { readonly phase: Phase; readonly round: MoveRound };
}

/**
 * Carries out the moves in the store. Each phase can be repeated, so a new leader continues where the former one died. One
 * transaction makes the target the valid copy. The last round has sealed the source before, whose files never change.
 */
export class Mover implements Disposable {
  readonly #context: LoopContext;
  readonly #nodes: Pick<NodeVolumes, 'copy' | 'order'>;
  readonly #tidying: Tidying;
  readonly #successors: Pick<Successors, 'fetch'>;
  /** By ID. BOUNDED by the moves under way. */
  readonly #running = new Map<string, Running>();
  readonly #unwatch: () => void;
  readonly #closed = new AbortController();

  constructor(
    context: LoopContext,
    nodes: Pick<NodeVolumes, 'copy' | 'order'>,
    survey: Pick<Survey, 'read'>,
    successors: Pick<Successors, 'fetch'>,
  ) {
    this.#context = context;
    this.#successors = successors;
    this.#nodes = nodes;
    this.#tidying = { ...context, nodes, survey, signal: this.#closed.signal };
    this.#unwatch = context.store.watch((events) => {
      if (events.some(({ table }) => table === 'move')) this.#follow();
    });
    this.#follow();
    for (const move of context.store.view(movesIn)) if (!isUnderWay(move)) void tidyUp(this.#tidying, move);
  }

  /** @returns the bytes that this leader has seen copied. */
  copied(id: string): number {
    return this.#running.get(id)?.copied ?? 0;
  }

  /** @returns the latest round, if it belongs to the move's present phase. */
  round({ id, phase }: VolumeMove): MoveRound | undefined {
    const latest = this.#running.get(id)?.latest;
    return latest?.phase === phase ? latest.round : undefined;
  }

  [Symbol.dispose](): void {
    this.#unwatch();
    this.#closed.abort();
    for (const { stop } of this.#running.values()) stop.abort();
  }

  #follow(): void {
    for (const move of this.#context.store.view(movesIn)) {
      const running = this.#running.get(move.id);
      if (isUnderWay(move) && !running) {
        const stop = new AbortController();
        this.#running.set(move.id, { stop, copied: 0, finished: 0 });
        void this.#run(move.id, stop.signal).catch((error: unknown) => {
          if (!stop.signal.aborted && !(error instanceof NotLeader))
            this.#context.logger.error({ err: error, move: move.id }, 'a move of volumes is stuck');
        });
      } else if (!isUnderWay(move) && running) {
        running.stop.abort();
        this.#running.delete(move.id);
        void tidyUp(this.#tidying, move);
      }
    }
  }

  async #run(id: string, signal: AbortSignal): Promise<void> {
    const { store, clock, logger } = this.#context;
    let failingSince: number | undefined;
    for (;;) {
      try {
        await store.settled();
        const move = store.view(movesIn).find((each) => each.id === id);
        if (!move || !isUnderWay(move) || signal.aborted) return;
        await this.#step(move, signal, () => {
          failingSince = undefined;
        });
      } catch (error) {
        signal.throwIfAborted();
        failingSince ??= clock.elapsed();
        logger.warn({ move: id, error: errorText(error) }, 'a step of a move of volumes failed');
        const isHopeless = hasCode(error, 'Conflict', 'NotFound') || clock.elapsed() - failingSince > patienceMs;
        try {
          this.#change(id, (move) => afterFailure(move, errorText(error), isHopeless));
        } catch (cause) {
          logger.error({ err: cause, move: id }, 'cannot store the failure of a move of volumes');
        }
        await delay(clock, retryMs, signal);
      }
    }
  }

  async #step(move: VolumeMove, signal: AbortSignal, worked: () => void): Promise<void> {
    const { clock } = this.#context;
    if (move.phase === Phase.COPY) {
      await this.#untilImagesArrive(move, signal);
      await this.#untilJobsEnd(move, signal);
      for (const durations: number[] = []; needsAnotherRound(durations);) {
        const begun = clock.elapsed();
        await this.#copy(move, false, signal);
        worked();
        durations.push(clock.elapsed() - begun);
      }
      // A service may have got another image during the copy.
      await this.#untilImagesArrive(move, signal);
      this.#change(move.id, (stored, tx) => {
        this.#requireSense(tx, stored);
        if (runningJob(tx, move)) return {};
        replaceTasks(tx, tasksUsing(tx, move.from, move.volumes), clock.date());
        return { phase: Phase.STOP, stops: stored.stops + 1, error: '' };
      });
    } else if (move.phase === Phase.STOP) {
      await this.#untilStopped(move, signal);
      await this.#copy(move, true, signal);
      this.#change(move.id, (stored, tx) => {
        this.#requireSense(tx, stored);
        const replaced = this.#replaced(tx, stored);
        rehomeAll(tx, move, State.MOVED);
        return { phase: Phase.INSTALL, replaced };
      });
    } else {
      await this.#install(move, signal);
      this.#change(move.id, () => ({ phase: Phase.DONE, error: '' }));
    }
  }

  async #install(move: VolumeMove, signal: AbortSignal): Promise<void> {
    const generation = move.generation || undefined;
    const order = {
      op: 'install',
      move: move.id,
      volumes: copiedBy(move),
      replace: move.replaced,
      generation,
    } as const;
    const install = () => this.#nodes.order(move.to, order, withTimeout(signal, installTimeoutMs));
    await install().catch(async (error: unknown) => {
      // A leader that did not know of its end yet may have begun another round. No task has used the source since.
      if (!hasCode(error, 'FailedPrecondition')) throw error;
      await this.#copy(move, true, signal);
      await install();
    });
  }

  async #copy(move: VolumeMove, isLast: boolean, signal: AbortSignal): Promise<void> {
    const { id, from, to, generation } = move;
    const volumes = copiedBy(move);
    const order = this.#context.store.view((tx) => {
      if (move.phase !== Phase.INSTALL) this.#requireSense(tx, move);
      const successor = { how: 'moved', nodeId: to, node: nodeName(tx, to), generation } as const;
      const expected = volumes.map((volume) => expectedOfSource(tx, volume, from));
      return { replace: this.#replaced(tx, move), ...(generation > 0 && { successor, expected }) };
    });
    const running = this.#running.get(id);
    if (!running) throw new SkeinError('Aborted', `move ${id} has ended`);
    const [before, number] = [running.copied, running.finished + 1];
    const progress = (bytes: number, share?: number): void => {
      const percent = percentOf(number, bytes, share, Number(move.bytes));
      running.copied = before + bytes;
      const round = { Number: number, Copied: bytes, ...(percent !== undefined && { Percent: percent }) };
      running.latest = { phase: move.phase, round };
    };
    progress(0);
    await this.#nodes.copy({ move: id, volumes, from, to, isLast, ...order }, signal, progress);
    running.finished = number;
  }

  #requireSense(tx: ReadTransaction, move: VolumeMove): void {
    requireValidSource(tx, move);
    requireFittingTarget(tx, move, this.#context.clock.date());
  }

  #replaced(tx: ReadTransaction, move: VolumeMove): string[] {
    if (move.phase === Phase.INSTALL) return move.replaced;
    return copiedBy(move).filter((volume) => isStale(claimsIn(tx), volume, move.to));
  }

  /** @throws SkeinError NotFound if the target cannot get the image of a task that follows the volumes. */
  async #untilImagesArrive({ id, from, to, volumes }: VolumeMove, signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#context;
    for (;;) {
      const states = store.view((tx) => {
        const all = tasksUsing(tx, from, volumes).flatMap((task) => {
          const service = tx.get('service', task.serviceId);
          return service ? this.#successors.fetch(tx, service, task, to) : [];
        });
        if (all.some(({ is }) => is === 'waiting') && isDown(tx.get('node', to)))
          throw new SkeinError('Unavailable', `${nodeName(tx, to)} is down`);
        return all;
      });
      const refusal = states.find((each) => each.is === 'refused');
      if (refusal) throw new SkeinError('NotFound', refusal.text);
      const wait = states.find((each) => each.is === 'waiting');
      if (wait?.text) this.#change(id, () => ({ error: `waiting for the image: ${wait.text}`, isWaiting: true }));
      else this.#change(id, ({ error, isWaiting }) => ({ error: isWaiting ? '' : error }));
      if (!wait) return;
      await delay(clock, wait.againMs, signal);
    }
  }

  async #untilJobsEnd(move: VolumeMove, signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#context;
    const running = () => store.view((tx) => runningJob(tx, move));
    const deadline = clock.elapsed() + jobsMs;
    for (let job = running(); job !== undefined; job = running()) {
      if (clock.elapsed() > deadline)
        throw new SkeinError('Conflict', `job ${job} still runs: move the volume when it has ended`);
      this.#change(move.id, () => ({ error: `waiting for job ${job} to end`, isWaiting: true }));
      await delay(clock, jobPollMs, signal);
    }
  }

  async #untilStopped({ from, volumes }: VolumeMove, signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#context;
    const using = () => store.view((tx) => tasksUsing(tx, from, volumes));
    const deadline = clock.elapsed() + Math.max(0, ...using().map(stopTimeoutMs));
    for (let [task] = using(); task; [task] = using()) {
      const source = store.view((tx) => tx.get('node', from));
      if (isDown(source) || clock.elapsed() > deadline)
        throw new SkeinError('Unavailable', `task ${task.id} has not stopped`);
      await delay(clock, stopPollMs, signal);
    }
  }

  /** Changes a move, unless the user has ended it. */
  #change(id: string, change: (move: VolumeMove, tx: WriteTransaction) => Partial<VolumeMove>): void {
    this.#context.store.update((tx) => {
      const move = movesIn(tx).find((each) => each.id === id);
      if (!move || !isUnderWay(move)) return;
      const fields = change(move, tx);
      const changed = { ...move, ...('error' in fields && { isWaiting: false }), ...fields };
      if (changed.phase !== move.phase || changed.error !== move.error) writeMove(tx, changed);
    });
  }
}

/** @returns the name of a job that has begun to work on one of the volumes. */
const runningJob = (tx: ReadTransaction, { from, volumes }: VolumeMove): string | undefined =>
  tasksUsing(tx, from, volumes).find((task) => task.jobIteration && isWanted(task) && hasRun(task))?.serviceAnnotations
    ?.name;

/** Any valid copy will do if no slot has used it. */
function expectedOfSource(tx: ReadTransaction, volume: string, nodeId: string): Expected {
  const claims = claimsOn(tx, volume, nodeId).filter(isCurrent);
  const claim = claims.find(isWriter) ?? claims[0];
  const { data = '', generation = 0, need = Need.EXISTING } = claim ?? {};
  return { volume, data, generation, need };
}

/** Until the target is valid, a failure lets the tasks run on the source again. */
function afterFailure({ phase, stops }: VolumeMove, error: string, isHopeless: boolean): Partial<VolumeMove> {
  if (phase === Phase.INSTALL) return { error };
  return { error, phase: isHopeless || stops >= maximumStops ? Phase.FAILED : Phase.COPY };
}

/** @throws SkeinError Conflict if the move has lost its sense. */
function requireValidSource(tx: ReadTransaction, { volumes, from, to }: VolumeMove): void {
  const gone = [from, to].find((id) => !tx.get('node', id));
  if (gone) throw new SkeinError('Conflict', `node ${nodeName(tx, gone)} was removed from the swarm`);
  const claims = claimsIn(tx);
  const left = volumes.find((volume) => isStale(claims, volume, from));
  if (left) throw new SkeinError('Conflict', `the tasks of volume ${left} have left ${nodeName(tx, from)} meanwhile`);
  const writers = claims
    .ofNode(from)
    .filter((claim) => volumes.includes(claim.volume) && isCurrent(claim) && isWriter(claim));
  const leaving = tasksElsewhere(tx, writers).find((task) => isWanted(task) && !hasRun(task));
  if (leaving)
    throw new SkeinError(
      'Conflict',
      `${nameOfSlot(leaving).Name} is failing over to ${nodeName(tx, leaving.nodeId)}: to keep its old data instead, run "skein volume assign ${volumes[0]} ${nodeName(tx, from)}" first`,
    );
  const [newer] = volumes.flatMap((volume) => newerThan(claims, expectedOfSource(tx, volume, from)) ?? []);
  if (newer) throw new SkeinError('Conflict', `${newer.hostname} has a newer copy of volume ${newer.volume}`);
  const added = volumes
    .flatMap((volume) => groupOf(tx, volume, from).volumes)
    .find((volume) => !volumes.includes(volume));
  if (added) throw new SkeinError('Conflict', `the tasks have begun to use ${added} meanwhile: start the move again`);
  const used = volumes.find((volume) => claimsOn(tx, volume, to).some(({ state }) => state !== State.MOVED));
  if (used) throw new SkeinError('Conflict', `tasks have used volume ${used} on ${nodeName(tx, to)} meanwhile`);
}
