/**
 * An update of `web` replaces one slot at a time. With `start-first`, a slot keeps its healthy task until another one is healthy.
 * With `stop-first`, one slot may have a gap: the update has given up its healthy task, and the successor is not healthy yet.
 */
import type { Service, Task } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { TaskState, UpdateConfig_UpdateOrder } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../../packages/skein/src/swarm/store/index.ts';
import type { Finding } from '../verdicts.ts';
import type { Rule, World } from '../world.ts';
import { givenUpBy, isSpare } from './grace.ts';

const replicasOf = (service: Service | undefined): bigint =>
  service?.spec?.mode.case === 'replicated' ? service.spec.mode.value.replicas : 0n;

export function updates(world: World): Rule {
  /** By slot: the tasks that it had when its gap began. */
  const gaps = new Map<bigint, Set<string>>();
  /** The tasks that a service had when a user scaled it down. */
  const scaledDown = new Set<string>();
  const isHealthy = ({ id }: Task): boolean =>
    world.running('web').some(({ taskId, health }) => taskId === id && health === 'healthy');
  const isWanted = ({ desiredState }: Task): boolean => desiredState <= TaskState.RUNNING;
  const tasksOf = (tx: ReadTransaction, wanted: bigint): Task[] =>
    tx.list('task').filter(({ serviceAnnotations, slot }) => serviceAnnotations?.name === 'web' && slot === wanted);
  const isServed = (tasks: readonly Task[]): boolean => tasks.some((task) => isWanted(task) && isHealthy(task));
  /** The leader may not know yet that the host has lost its power. */
  const isLost = ({ id }: Task): boolean =>
    world.released.has(id) || world.hosts.some(({ kernel }) => kernel.cutShort.has(id));

  function judge(tx: ReadTransaction, task: Task): void {
    const tasks = tasksOf(tx, task.slot);
    const { spec } = tx.get('service', task.serviceId) ?? {};
    if (task.desiredState === TaskState.REMOVE && (scaledDown.has(task.id) || isSpare(world, tx, task))) return;
    let [violation, excuse]: Finding[] = [];
    const name = `web.${task.slot}.${task.id}`;
    if (world.released.has(task.id)) excuse = 'its node was down or drained';
    else if (isServed(tasks)) violation = false;
    else if (spec?.update?.order === UpdateConfig_UpdateOrder.START_FIRST) {
      violation = `${name} is given up before its successor is healthy`;
      excuse = tasks.some((each) => isWanted(each) && isLost(each)) && 'a successor was on a lost or drained node';
    } else {
      const others = [...gaps].filter(([slot]) => slot !== task.slot);
      const isBroken = ([slot, former]: [bigint, Set<string>]): boolean =>
        tasksOf(tx, slot).some((each) => !former.has(each.id) && isLost(each));
      violation = others.length > 0 && `${name} is given up while slot ${others[0]?.[0]} has no healthy task`;
      excuse = others.length > 0 && others.every(isBroken) && 'a successor was on a lost or drained node';
      gaps.set(task.slot, new Set(tasks.flatMap((each) => (isWanted(each) ? [] : each.id))));
    }
    world.judge('updates', violation, excuse);
  }

  return {
    managerStarted({ control: { store } }) {
      store.watch((events) => {
        for (const { table, object, previous } of events)
          if (table === 'service' && replicasOf(object as Service) < replicasOf(previous as Service | undefined))
            for (const { id } of store.view((tx) => tx.tasksByService(object.id))) scaledDown.add(id);
      });
    },
    committed(events, { control }) {
      control.store.view((tx) => {
        for (const slot of gaps.keys())
          if (isServed(tasksOf(tx, slot)) || !tasksOf(tx, slot).some(isWanted)) gaps.delete(slot);
        for (const task of events.flatMap((event) => givenUpBy(event) ?? [])) if (isHealthy(task)) judge(tx, task);
      });
    },
    restored: () => gaps.clear(),
  };
}
