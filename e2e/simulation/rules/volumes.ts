/** Rules for the containers of tasks. */
import type { Service, Task } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import {
  NodeStatus_State,
  TaskState,
  UpdateConfig_UpdateOrder,
} from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { volume } from '../application.ts';
import type { Host } from '../host.ts';
import type { Container } from '../kernel/kernel.ts';
import type { Rule, World } from '../world.ts';

/** The time in which a trouble can still cost a task. TCP may pause for as long as an outage has lasted. */
const memoryMs = 180_000;

/** docs/internals/failures.md: a daemon may be away for nine seconds, and for two minutes after it has announced that. */
function isBeyondGrace(world: World, host: Host): boolean {
  // An announcement needs a leader, and only that leader knows of it.
  const isHeard = world.hosts.every((each) => each === host || each.troubledMs(memoryMs) === 0);
  const awayMs = host.troubledMs(memoryMs, 'away') + host.troubledMs(memoryMs, 'restart') * (isHeard ? 0.1 : 1);
  return (
    awayMs > 8_000 ||
    host.troubledMs(memoryMs, 'host', 'slow', 'disk', 'user') > 0 ||
    world.hosts.some((each) => each.troubledMs(memoryMs, 'network') > 1_500)
  );
}

export function grace(world: World): Rule {
  const rule = 'a node within its grace keeps its tasks';
  const givenUp = new Set<string>();
  const isKept = ({ service, taskId }: Container): boolean =>
    ['client', 'steady'].includes(service) && !givenUp.has(taskId);
  const judge = (container: Container, what: string): void => {
    const host = world.hostOf(container.kernel);
    world.check(rule, !isBeyondGrace(world, host) && `${what} ${container.name} on ${host.name}`);
    givenUp.add(container.taskId);
  };
  return {
    committed(events) {
      for (const { table, object, action, previous } of events) {
        if (table !== 'task' || action !== 'update' || (previous as Task).desiredState > TaskState.RUNNING) continue;
        if ((object as Task).desiredState <= TaskState.RUNNING) continue;
        const container = world.running().find(({ taskId }) => taskId === object.id);
        if (container && isKept(container)) judge(container, 'the leader gives up');
        givenUp.add(object.id);
      }
    },
    // A leader may die before its commit is reported.
    stopping: (container) => isKept(container) && world.isCalm(memoryMs) && judge(container, 'its daemon stops'),
  };
}

/** Once a node is down and its host is off, nothing is left to wait for. */
export function failover(world: World): Rule {
  const limitSeconds = 10;
  const seconds = new Map<Host, number>();
  const strandedOn = ({ nodeId }: Host): string | undefined =>
    world.read((tx) => {
      if (tx.get('node', nodeId)?.status?.state !== NodeStatus_State.DOWN) return undefined;
      const wanted = tx.tasksByNode(nodeId).filter(({ desiredState }) => desiredState <= TaskState.RUNNING);
      return ['steady', 'cache'].find((name) => wanted.some((task) => task.serviceAnnotations?.name === name));
    });
  return {
    everySecond() {
      for (const host of world.hosts) {
        const isOnlyLoss = !host.machine.isOn && world.hosts.every((each) => each === host || each.troubledMs(0) === 0);
        const service = isOnlyLoss && strandedOn(host);
        const waited = service ? (seconds.get(host) ?? 0) + 1 : 0;
        seconds.set(host, waited);
        if (isOnlyLoss)
          world.check('tasks leave a dead host', waited > limitSeconds && `${service} stays on ${host.name}`);
      }
    },
  };
}

const replicasOf = ({ spec }: Service): number =>
  spec?.mode.case === 'replicated' ? Number(spec.mode.value.replicas) : 0;

export function updates(world: World): Rule {
  const stopping = new WeakSet<Container>();
  const healthy = (): number =>
    world.running('web').filter((each) => each.health === 'healthy' && !stopping.has(each)).length;
  /** From the moment at which all tasks were healthy, until the user scales or a host loses its tasks. */
  let promised: { replicas: number; least: number } | undefined;
  return {
    committed(events) {
      for (const { table, object } of events) {
        const isWeb = table === 'service' && (object as Service).spec?.annotations?.name === 'web';
        if (isWeb && replicasOf(object as Service) !== promised?.replicas) promised = undefined;
      }
    },
    everySecond() {
      if (world.hosts.some((host) => isBeyondGrace(world, host))) promised = undefined;
      else if (promised === undefined)
        world.read((tx) => {
          const web = tx.list('service').find(({ spec }) => spec?.annotations?.name === 'web');
          const wanted =
            web && tx.tasksByService(web.id).filter(({ desiredState }) => desiredState <= TaskState.RUNNING);
          const runs = wanted?.every(({ status }) => status?.state === TaskState.RUNNING);
          if (
            !web ||
            !runs ||
            [healthy(), world.running('web').length, wanted?.length].some((n) => n !== replicasOf(web))
          )
            return;
          const startsFirst = web.spec?.update?.order === UpdateConfig_UpdateOrder.START_FIRST;
          promised = { replicas: replicasOf(web), least: replicasOf(web) - Number(!startsFirst) };
        });
    },
    stopping(container) {
      stopping.add(container);
      if (container.service !== 'web' || !promised || world.hosts.some((host) => isBeyondGrace(world, host))) return;
      const text = `${healthy()} of ${promised.replicas} tasks are healthy after ${container.name} has stopped`;
      world.check('an update keeps its healthy tasks', healthy() < promised.least && text);
    },
  };
}

/** The database writes a number each second. */
export function volumes(world: World): Rule {
  const rule = 'the database finds its data, and has it alone';
  const writesOf = ({ kernel }: Container): number[] => kernel.volumes.volumes.get(volume)?.writes ?? [];
  let last = 0;
  return {
    started(container) {
      const [used] = container.volumes;
      if (used === undefined) return;
      const neighbour = container.kernel.running().find((each) => each !== container && each.volumes.includes(used));
      world.check('a volume has one writer', neighbour && `${container.name} starts beside ${neighbour.name}`);
      if (container.service !== 'db') return;
      const rival = world.running('db').find((each) => each !== container);
      world.check(rule, rival && `${container.name} starts while ${rival.name} runs`);
      world.check(rule, writesOf(container).length !== last && `${container.name} starts without write ${last}`);
    },
    everySecond() {
      for (const container of world.running('db')) writesOf(container).push(++last);
    },
  };
}

export function pluginVolumes(world: World): Rule {
  return {
    mountsPluginVolume(kernel) {
      // A user who drains or removes a silent node says that its host is off.
      const rival = world.hosts.find(
        (host) =>
          host.kernel !== kernel && host.kernel.pluginHolders.size > 0 && host.troubledMs(memoryMs, 'user') === 0,
      );
      world.check(
        "a plugin's volume is mounted on one host",
        rival && `${kernel.machine.name} mounts it beside ${rival.name}`,
      );
    },
  };
}
