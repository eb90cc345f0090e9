import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import type { DrainPlan } from '../../../base/engine-api/index.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { stateNumber, stateOf } from '../../../base/engine-client/progress.ts';
import { type Context, command } from '../../command/command.ts';
import { humanSize } from '../../output/index.ts';
import { program } from '../../program.ts';
import { followMove, leaveFlag, patiently, untilRunning } from './follow.ts';

const pollMs = 200;
/** Shorter waits are not worth a line. */
const quietPolls = 10;
const stopMs = 15 * 60_000;

export const drain = command(
  'drain [OPTIONS] NODE',
  "Move a node's volumes, drain it, and wait until its tasks run elsewhere",
  `
  --cancel        End a drain that is under way
  --dry-run       Only show the plan
  ${leaveFlag}
  `,
  async (context, flags, [name = '']) => {
    const { client, out } = context;
    const id = (await client.get(`/nodes/${encodeURIComponent(name)}`)).ID ?? '';
    const leaveBehind = flags.on('leave-behind');
    if (flags.on('cancel')) {
      if (leaveBehind || flags.on('dry-run')) throw new CommandError('--cancel takes no other option');
      await client.send(`/skein/nodes/${encodeURIComponent(name)}/drain/cancel`);
      out.write(`${name} keeps the tasks that it still has. A move that has begun goes on.\n`);
      return;
    }
    const first = await readPlan(context, id, leaveBehind);
    out.write(
      describeDrain(first)
        .map((line) => `${line}\n`)
        .join(''),
    );
    refuseObstacles(first, name);
    if (flags.on('dry-run')) return;
    await carryOutDrain(context, id, name, leaveBehind);
    out.write(`${name} is drained. To use it again: ${program} node update --availability active ${name}\n`);
  },
);

const readPlan = async (context: Context, id: string, leaveBehind: boolean): Promise<DrainPlan> =>
  await patiently(context, () => context.client.get(`/skein/nodes/${id}/drain`, { query: { leaveBehind } }));

export async function carryOutDrain(context: Context, id: string, name: string, leaveBehind: boolean): Promise<void> {
  const { client } = context;
  const plan = await readPlan(context, id, leaveBehind);
  refuseObstacles(plan, name);
  const begin = () => client.send(`/skein/nodes/${id}/drain`, { body: { LeaveBehind: leaveBehind } });
  await patiently(context, begin);
  await followDrain(context, id, name);
  await untilRunning(context, plan.Tasks, (nodeId) => nodeId !== id, `${name} is drained, but `);
  await untilEmpty(context, id, name);
}

function unlessMissing(error: unknown): void {
  if (!(error instanceof EngineError && error.status === 404)) throw error;
}

async function followDrain(context: Context, id: string, name: string): Promise<void> {
  const { client, out, err, signal } = context;
  const followed = new Set<string>();
  let [shown, polls, isOver] = ['', 0, false];
  try {
    for (; !isOver; await sleep(pollMs, undefined, { signal })) {
      const { Phase, Message, Moves } = await patiently(context, () => client.get(`/skein/nodes/${id}/drain/progress`));
      isOver = Phase === 'done' || Phase === 'failed';
      if (Phase === 'failed') throw new CommandError(`cannot drain ${name}: ${Message}`);
      for (const move of Moves.filter((each) => !followed.has(each))) {
        followed.add(move);
        // The manager keeps only the last moves.
        await followMove(context, move).catch(unlessMissing);
      }
      polls = Message === '' || Message === shown ? 0 : polls + 1;
      if (polls !== quietPolls) continue;
      [shown, polls] = [Message, 0];
      out.write(`Waiting: ${shown}\n`);
    }
  } catch (error) {
    if (!isOver)
      err.write(`The manager continues the drain, if it can. To end it: ${program} node drain --cancel ${name}\n`);
    throw error;
  }
}

export function describeDrain({ Moves, Tasks, Unused }: DrainPlan): string[] {
  return [
    ...Moves.map(({ Volumes, Node, Bytes }) => `Move ${Volumes.join(', ')} (${humanSize(Number(Bytes))}) to ${Node}`),
    ...(Tasks.length > 0
      ? [
          `Restart ${Tasks.map(({ Name }) => Name)
            .sort()
            .join(', ')} on other nodes`,
        ]
      : []),
    ...(Unused.length > 0 ? [`Leave ${Unused.join(', ')}, which no service uses`] : []),
  ];
}

function refuseObstacles({ Obstacles }: DrainPlan, name: string): void {
  if (Obstacles.length === 0) return;
  const anyway = `To stop its tasks regardless: ${program} node update --availability drain ${name}`;
  throw new CommandError([`cannot drain ${name}:`, ...Obstacles, anyway].join('\n'));
}

/** A node that is down reports nothing. */
async function untilEmpty(context: Context, id: string, name: string): Promise<void> {
  const { client, signal } = context;
  const query = { filters: filterQuery([], { node: [id] }) };
  for (const deadline = performance.now() + stopMs; ; await sleep(pollMs, undefined, { signal })) {
    const [node, tasks] = await patiently(context, () =>
      Promise.all([client.get(`/nodes/${id}`), client.list('/tasks', { query })]),
    );
    const left = tasks.find(
      (task) =>
        stateNumber(stateOf(task)) >= stateNumber('assigned') && stateNumber(stateOf(task)) <= stateNumber('running'),
    );
    if (!left || node.Status?.State === 'down') return;
    if (performance.now() > deadline)
      throw new CommandError(`task ${left.ID} has not stopped: see "${program} node ps ${name}"`);
  }
}
