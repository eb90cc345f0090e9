/** Waits for moves of volumes, and for tasks on their new nodes. Both go on while a daemon restarts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import type { PostRoutes, SlotName, Task, VolumeMove } from '../../../base/engine-api/index.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { isTerminal, stateOf } from '../../../base/engine-client/progress.ts';
import { errorText } from '../../../base/errors.ts';
import type { Context } from '../../command/command.ts';
import { program } from '../../program.ts';
import { ProgressBoard } from '../service/progress-board.ts';
import { describeMove } from './move-progress.ts';

const pollMs = 200;
/** For a manager that restarts or an election, and for a target that has the valid copy and does not answer. */
const outageMs = 5 * 60_000;
/** A task may first have to pull its image. */
const startMs = 15 * 60_000;
const pendingMs = 60_000;
const maximumFailures = 3;

export const leaveFlag =
  '--leave-behind  Go on although directories of the host or volumes with driver options are not copied';

/** Repeats a request that is safe to repeat while the manager is away. */
export async function patiently<Result>({ signal, err }: Context, request: () => Promise<Result>): Promise<Result> {
  for (let deadline: number | undefined; ;) {
    try {
      return await request();
    } catch (error) {
      const isRefusal = error instanceof EngineError && error.status < 500;
      if (isRefusal || signal.aborted || performance.now() > (deadline ?? Number.POSITIVE_INFINITY)) throw error;
      if (deadline === undefined) err.write(`Waiting for the manager: ${errorText(error)}\n`);
      deadline ??= performance.now() + outageMs;
      await sleep(5 * pollMs, undefined, { signal });
    }
  }
}

/** Begins or continues a move, and waits until its tasks run on the target. */
export async function moveVolume(
  context: Context,
  relocation: PostRoutes['/skein/volumes/moves']['body'],
  leavesBehind: boolean,
): Promise<void> {
  const { client, out, err, signal } = context;
  const body = { ...relocation, LeaveBehind: leavesBehind };
  const { ID: id } = await patiently(context, () => client.post('/skein/volumes/moves', { body }));
  if (!id) {
    out.write(`Volume ${body.Volume} is on ${body.Node} already\n`);
    return;
  }
  try {
    await followMove(context, id);
  } catch (error) {
    if (signal.aborted) err.write('The move continues in the background. Run the same command to follow it.\n');
    throw error;
  }
}

/** Waits until the tasks of a move run on its target. */
export async function followMove(context: Context, id: string): Promise<void> {
  const { out } = context;
  const move = await untilMoved(context, id);
  const volumes = move.Volumes.join(' ');
  await untilRunning(context, move.Slots, (nodeId) => nodeId === move.ToID, `The data is on ${move.To} now, but `);
  if (move.LeftBehind.length > 0) out.write(`Left ${move.LeftBehind.join(' ')} on ${move.From}\n`);
  if (volumes !== '')
    out.write(
      `Moved ${volumes} to ${move.To}. To remove the stale copy: ${program} volume rm --node ${move.From} ${volumes}\n`,
    );
}

async function untilMoved(context: Context, id: string): Promise<VolumeMove> {
  const { client, out, signal } = context;
  const board = new ProgressBoard(out);
  for (let deadline: number | undefined; ; await sleep(pollMs, undefined, { signal })) {
    const move = await patiently(context, () => client.get(`/skein/volumes/moves/${id}`));
    const { Volumes, From, To, Phase, Error: error } = move;
    if (Phase === 'done') return move;
    if (Phase === 'failed') throw new CommandError(`the move failed, and changed no data on ${From}: ${error}`);
    if (Phase === 'installing') deadline ??= performance.now() + outageMs;
    if (deadline !== undefined && performance.now() > deadline)
      throw new CommandError(
        `${To} has the valid copy, but has not put it in place: ${error}. The move continues. To go back, run "${program} volume assign ${Volumes[0]} ${From}"`,
      );
    board.show(Volumes.join(', '), describeMove(move, (out as NodeJS.WriteStream).isTTY === true));
  }
}

/** Waits until each slot has a running task on a good node. @param prefix of the error. */
export async function untilRunning(
  context: Context,
  slots: readonly SlotName[],
  isGood: (nodeId: string) => boolean,
  prefix = '',
): Promise<void> {
  const { client, out, signal } = context;
  const board = new ProgressBoard(out);
  const begun = performance.now();
  let old: Set<Task['ID']> | undefined;
  for (let waiting = slots; waiting.length > 0; await sleep(pollMs, undefined, { signal })) {
    const filters = filterQuery([], { service: [...new Set(waiting.map(({ ServiceID }) => ServiceID))] });
    const tasks = await patiently(context, () => client.list('/tasks', { query: { filters } }));
    const known = old ?? new Set(tasks.filter(hasEnded).map(({ ID }) => ID));
    old = known;
    waiting = waiting.filter(({ Name, ServiceID, Slot }) => {
      const own = tasks.filter(
        (task) => task.ServiceID === ServiceID && (task.Slot ?? 0) === Slot && task.DesiredState !== 'remove',
      );
      const good = own.filter((task) => isGood(task.NodeID ?? '') && !known.has(task.ID));
      const isDone = own.some((task) => stateOf(task) === 'complete' && task.DesiredState === 'complete');
      if (own.length === 0 || isDone || good.some(isUp)) {
        board.show(Name, own.length === 0 ? 'removed' : isDone ? 'complete' : 'running');
        return false;
      }
      const next = own.findLast((task) => !hasEnded(task) && !isTerminal(task.DesiredState ?? ''));
      const problem = problemOf(good, next, performance.now() - begun);
      if (problem)
        throw new CommandError(
          `${prefix}${Name} does not run: ${problem}. See "${program} service ps --no-trunc ${Name.replace(/\.\d+$/, '')}"`,
        );
      if ((out as NodeJS.WriteStream).isTTY) board.show(Name, next ? next.Status?.Err || stateOf(next) : 'waiting');
      return true;
    });
    if (waiting.length === 0) return;
  }
}

const hasEnded = (task: Task): boolean => isTerminal(stateOf(task)) || stateOf(task) === 'complete';
const isUp = (task: Task): boolean =>
  stateOf(task) === 'complete' || (stateOf(task) === 'running' && !isTerminal(task.DesiredState ?? ''));

function problemOf(tasks: readonly Task[], next: Task | undefined, waitedMs: number): string | undefined {
  const failed = tasks.filter((task) => ['failed', 'rejected'].includes(stateOf(task)));
  if (failed.length >= maximumFailures) return failed.at(-1)?.Status?.Err || 'its tasks fail';
  if (waitedMs > pendingMs && !next) return 'its restart policy allows no new task';
  if (waitedMs > pendingMs && next && stateOf(next) === 'pending' && next.Status?.Err) return next.Status.Err;
  return waitedMs > startMs ? 'it has not started in time' : undefined;
}
