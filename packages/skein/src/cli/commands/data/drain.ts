import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import type { DrainPlan } from '../../../base/engine-api/index.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { stateNumber, stateOf } from '../../../base/engine-client/progress.ts';
import { type Context, command } from '../../command/command.ts';
import { humanSize } from '../../output/index.ts';
import { program } from '../../program.ts';
import { leaveFlag, moveVolume, patiently, untilRunning } from './follow.ts';

const pollMs = 200;
const stopMs = 15 * 60_000;

export const drain = command(
  'drain [OPTIONS] NODE',
  "Move a node's volumes, drain it, and wait until its tasks run elsewhere",
  `
  --dry-run       Only show the plan
  ${leaveFlag}
  `,
  async (context, flags, [name = '']) => {
    const { client, out } = context;
    const id = (await client.get(`/nodes/${encodeURIComponent(name)}`)).ID ?? '';
    const leaveBehind = flags.on('leave-behind');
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
  (await patiently(context, () =>
    context.client.get(`/skein/nodes/${id}/drain`, { query: { leaveBehind } }),
  )) as DrainPlan;

export async function carryOutDrain(context: Context, id: string, name: string, leaveBehind: boolean): Promise<void> {
  const { client } = context;
  // Volumes go first: a drained node's tasks would start elsewhere without them. More may have come meanwhile.
  let plan = await readPlan(context, id, leaveBehind);
  for (; plan.Moves.length > 0; plan = await readPlan(context, id, leaveBehind)) {
    refuseObstacles(plan, name);
    for (const { Volumes, NodeID } of plan.Moves)
      await moveVolume(context, { Volume: Volumes[0] ?? '', Node: NodeID, From: id }, leaveBehind);
  }
  refuseObstacles(plan, name);
  await patiently(context, async () => {
    const { Spec, Version } = await client.get(`/nodes/${id}`);
    await client.send(`/nodes/${id}/update`, {
      query: { version: Version?.Index ?? undefined },
      body: { ...Spec, Availability: 'drain' },
    });
  });
  await untilRunning(context, plan.Tasks, (nodeId) => nodeId !== id, `${name} is drained, but `);
  await untilEmpty(context, id, name);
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
