/** Compares the swarm's objects and this host's tasks with those that the old engine had. */
import * as z from 'zod';
import { predefinedLabel } from '../swarm/manager/addresses/index.ts';
import { containersOf, infoOf, tasksIn } from './api.ts';
import { absent, type Gap } from './gaps.ts';
import type { JournalRecord } from './journal.ts';
import { type Down, type Engine, idShape, whyDown } from './objects/index.ts';
import type { SwarmState } from './swarm/index.ts';

type SwarmObject = NonNullable<JournalRecord['swarmObjects']>[number];

/** @returns the objects that a manager's API shows. A worker has only its node. */
export function swarmObjectsOf({ nodeId, objects }: SwarmState): SwarmObject[] {
  if (!objects) return [{ kind: 'node', id: nodeId, name: nodeId }];
  const named = (
    kind: SwarmObject['kind'],
    list: readonly { id: string; spec?: { annotations?: { name: string } | undefined } | undefined }[],
  ): SwarmObject[] => list.map(({ id, spec }) => ({ kind, id, name: spec?.annotations?.name || id }));
  const networks = objects.networks.filter(({ spec }) => spec?.annotations?.labels[predefinedLabel] === undefined);
  return [
    ...named('node', objects.nodes),
    ...named('service', objects.services),
    ...named('network', networks),
    ...named(
      'secret',
      objects.secrets.filter(({ internal }) => !internal),
    ),
    ...named('config', objects.configs),
  ];
}

async function idsOf(engine: Engine, kind: SwarmObject['kind']): Promise<string[]> {
  if (kind === 'network') return (await engine.get('/networks', z.array(idShape))).map(({ Id }) => Id);
  return (await engine.get(`/${kind}s`, z.array(z.object({ ID: z.string() })))).map(({ ID }) => ID);
}

export async function swarmGaps(engine: Engine, record: JournalRecord): Promise<Gap[]> {
  const { swarmObjects = [], runningTasks, tasks } = record;
  const { ControlAvailable: isManager, NodeID } = (await infoOf(engine)).Swarm;
  const present = new Set([NodeID]);
  for (const kind of isManager ? new Set(swarmObjects.map((each) => each.kind)) : [])
    for (const id of await idsOf(engine, kind)) present.add(id);
  const wanted = runningTasks ?? tasks.map((id) => ({ id, name: id, hasVolume: true }));
  return [
    ...swarmObjects.filter(({ id }) => !present.has(id)).map(({ kind, name }) => absent(kind, name, engine.name)),
    ...(await taskGaps(engine, wanted, isManager ? NodeID : undefined)),
  ];
}

/** @param managerId of this node, if it is a manager. */
async function taskGaps(
  engine: Engine,
  wanted: readonly { id: string; name: string; hasVolume: boolean }[],
  managerId: string | undefined,
): Promise<Gap[]> {
  const containers = tasksIn(await containersOf(engine));
  let slots: Slots | undefined;
  const gaps: Gap[] = [];
  for (const { id, name, hasVolume } of wanted) {
    // A successor in the same slot has the same name and the same volumes. The newest comes first.
    const own = containers.filter((each) => each.taskId === id || each.name === name);
    const container = own.find(({ isRunning }) => isRunning) ?? own[0];
    const down: Down | undefined = container
      ? await whyDown(engine, container.id)
      : { why: 'it has no container here' };
    // A job may be done by now.
    if (down === undefined || (container?.taskId === id && down.hasSucceeded)) continue;
    const gap = (why: string, mayClose: boolean): number =>
      gaps.push({ kind: 'task', name, state: 'down', why: `does not run: ${why}`, mayClose });
    if (managerId === undefined) {
      gap(`${down.why}. "docker service ps" on a manager says why`, true);
      continue;
    }
    slots ??= await slotsOf(engine);
    const history = slots.get(name) ?? slots.values().find((each) => each.some(({ ID }) => ID === id)) ?? [];
    const [latest] = history;
    if (!latest || latest.DesiredState === 'remove' || latest.Status.State === 'complete') continue;
    if (latest.Status.State !== 'running' || latest.NodeID === managerId)
      gap(history.find(({ Status }) => Status.Err)?.Status.Err ?? down.why, latest.DesiredState !== 'shutdown');
    else if (hasVolume) gap(`node ${latest.NodeID} has replaced it, without the volumes of this host`, false);
  }
  return gaps;
}

const taskShape = z.object({
  ID: z.string(),
  CreatedAt: z.string(),
  ServiceID: z.string().default(''),
  Slot: z.number().default(0),
  NodeID: z.string().default(''),
  DesiredState: z.string(),
  Status: z.object({ State: z.string(), Err: z.string().optional() }),
});
/** By name, such as `web.1`: the tasks, the newest first. */
type Slots = Map<string, z.infer<typeof taskShape>[]>;

async function slotsOf(engine: Engine): Promise<Slots> {
  const services = await engine.get(
    '/services',
    z.array(z.object({ ID: z.string(), Spec: z.object({ Name: z.string() }) })),
  );
  const names = new Map(services.map(({ ID, Spec }) => [ID, Spec.Name]));
  const tasks = (await engine.get('/tasks', z.array(taskShape)))
    .filter(({ ServiceID }) => names.has(ServiceID))
    .sort((a, b) => Date.parse(b.CreatedAt) - Date.parse(a.CreatedAt));
  return Map.groupBy(tasks, ({ ServiceID, Slot, NodeID }) => `${names.get(ServiceID)}.${Slot || NodeID}`);
}
