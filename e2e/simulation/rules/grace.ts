/**
 * docs/internals/failures.md: a host may be unreachable for two seconds, and a daemon may be away for nine, or for two minutes
 * after it has announced that. The rule has three steps: only a longer fault makes a node down, only a node that is down or
 * drained loses its tasks, and a daemon stops only the tasks that the leader has given up.
 */
import type { Node, Task } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State, TaskState } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import { isUnderWay, movesIn } from '../../../packages/skein/src/swarm/manager/data/claims.ts';
import type { ReadTransaction, StoreEvent } from '../../../packages/skein/src/swarm/store/index.ts';
import type { Host } from '../host.ts';
import type { Finding } from '../verdicts.ts';
import type { Rule, World } from '../world.ts';

/** Three heartbeats. A fault that ended before them does not explain why they are missing. */
const windowMs = 15_000;

export const isDown = (node: Node | undefined): boolean => node?.status?.state === NodeStatus_State.DOWN;
export const isGone = (node: Node | undefined): boolean => isDown(node) && !node?.status?.hostAnswers;
export const isDrained = (node: Node | undefined): boolean => node?.spec?.availability === NodeSpec_Availability.DRAIN;

/** @returns the task that an event gives up. */
export function givenUpBy({ table, object, previous }: StoreEvent): Task | undefined {
  const isWanted = (task: unknown): boolean => task !== undefined && (task as Task).desiredState <= TaskState.RUNNING;
  return table === 'task' && isWanted(previous) && !isWanted(object) ? (object as Task) : undefined;
}

/** @returns why the leader may get no answer from a host. */
function whyUnreachable({ committer: leader }: World, host: Host, node: Node | undefined): Finding {
  if (host.troubledMs(windowMs, 'host') > 0) return 'its host is off, or has a new address';
  if (node && node.status?.addr !== host.machine.address && host.troubledMs(windowMs, 'away', 'restart') > 0)
    return 'its daemon is away, and has not told its new address';
  if (host.troubledMs(windowMs, 'left') > 0) return 'it leaves';
  if (host.troubledMs(windowMs, 'network', 'wire') > 1_500) return 'its wires are damaged for over 1.5 s';
  return leader && leader.troubledMs(windowMs, 'network', 'host') > 1_500 && 'the leader is cut off';
}

/** docs/operations/managers.md: a node finds a manager with a new address only through those that stayed. */
export function whyAstray(world: World, host: Host, withinMs = windowMs): Finding {
  const { committer: leader } = world;
  if (leader === undefined || leader === host || !host.knowsFormerAddressOf(leader)) return false;
  const stayed = world.managers().filter((each) => each !== host && !host.knowsFormerAddressOf(each));
  const isAstray = stayed.every((each) => each.hasFault(withinMs));
  return isAstray && "it has missed the leader's new address, and each manager that stayed has a fault";
}

/** @returns why the leader may miss a node's heartbeats. */
function whySilent(world: World, host: Host, node: Node | undefined): Finding {
  const restartMs = host.troubledMs(windowMs, 'restart');
  // An announcement needs a session, which a node has unless it or a manager has just had trouble.
  const sinceMs = restartMs + 2 * windowMs;
  const hadSession =
    world.leaderSince < world.now - sinceMs &&
    host.troubledMs(sinceMs) === restartMs &&
    world.managers().every((each) => each === host || each.troubledMs(sinceMs) === 0);
  const isAnnounced = hadSession || node?.status?.message === 'daemon is restarting';
  const awayMs = host.troubledMs(windowMs, 'away') + restartMs;
  if (awayMs > (isAnnounced && restartMs > 0 ? 110_000 : 8_000)) return 'its daemon is away beyond its grace';
  const isSlow = [host, world.committer].some((each) => each && each.troubledMs(windowMs, 'slow', 'disk') > 0);
  return (
    whyUnreachable(world, host, node) ||
    (isSlow && 'it or the leader is overloaded, or has a full disk') ||
    whyAstray(world, host)
  );
}

/** @returns whether a node's state lets the leader give up its tasks of a service. */
function releases({ shuttingDown }: World, node: Node | undefined, service: string): boolean {
  if (node === undefined || isDrained(node)) return true;
  // Tasks of a global service stay with their node, and those with data stay while their host answers.
  if (service === 'client') return false;
  if (service === 'db' || service === 'cache') return isGone(node);
  return shuttingDown.has(node.id) || (service === 'ledger' ? isGone(node) : isDown(node));
}

/** @returns whether a user's command may be the reason to end a task. */
function isAskedFor(world: World, tx: ReadTransaction, task: Task): boolean {
  const { serviceId, slot, specVersion, serviceAnnotations } = task;
  const service = tx.get('service', serviceId);
  // A command that is called off ends the successor instead.
  const ofSlot = tx.tasksByService(serviceId).filter((each) => each.slot === slot && slot > 0n);
  const isMoved =
    (['db', 'cache'].includes(serviceAnnotations?.name ?? '') && movesIn(tx).some(isUnderWay)) ||
    world.askedToMove.values().some((selects) => ofSlot.some(selects));
  return service === undefined || (service.specVersion?.index ?? 0n) !== (specVersion?.index ?? 0n) || isMoved;
}

/** A replacement is dropped if the node of the former task returns before the leader knows that the replacement starts. */
export const isSpare = ({ released }: World, tx: ReadTransaction, { serviceId, slot, status }: Task): boolean =>
  (status?.state ?? 0) < TaskState.STARTING &&
  tx.tasksByService(serviceId).some((former) => former.slot === slot && released.has(former.id));

/** Notes in `world.released` the tasks whose node has let the leader give them up. It comes before the rules that ask. */
export function releasedTasks(world: World): Rule {
  return {
    committed(events, { control }) {
      // Nobody reports the last commit of a leader that dies, so the state before an event counts, too.
      const nodes = events.flatMap(({ table, object, previous }) =>
        table === 'node' ? [object, previous ?? object] : [],
      );
      control.store.view((tx) => {
        const tasks = [...tx.list('task'), ...events.flatMap((event) => givenUpBy(event) ?? [])];
        for (const { id, nodeId, serviceAnnotations } of tasks.filter(({ nodeId }) => nodeId !== '')) {
          const states = [tx.get('node', nodeId), ...nodes.filter((node) => node.id === nodeId)];
          if (states.some((node) => releases(world, node as Node, serviceAnnotations?.name ?? '')))
            world.released.add(id);
        }
        for (const task of events.flatMap((event) => givenUpBy(event) ?? []))
          if (task.serviceAnnotations?.name === 'cache' && isSpare(world, tx, task)) world.hasDroppedFailover = true;
      });
    },
  };
}

export function grace(world: World): Rule {
  function judgeNode(node: Node, before: Node | undefined): void {
    const host = world.hosts.find(({ nodeId }) => nodeId === node.id);
    if (host === undefined) return;
    if (isGone(node) && !isGone(before))
      world.judge('grace', `the leader says that ${host.name} does not answer`, whyUnreachable(world, host, node));
    else if (isDown(node) && !isDown(before))
      world.judge('grace', `the leader says that ${host.name} is down`, whySilent(world, host, before));
  }

  function judgeTask(tx: ReadTransaction, task: Task): void {
    const container = world.running().find(({ taskId }) => taskId === task.id);
    // Updates of `web` have their own rule.
    if (!container || ['web', 'site', 'job'].includes(container.service)) return;
    if (world.released.has(task.id) || isSpare(world, tx, task) || isAskedFor(world, tx, task)) return;
    world.judge('grace', `the leader gives up ${container.name} on ${container.kernel.machine.name}`);
  }

  return {
    committed(events, { control }) {
      for (const event of events) {
        if (event.table === 'node' && event.action === 'update')
          judgeNode(event.object as Node, event.previous as Node);
        const task = givenUpBy(event);
        if (task) control.store.view((tx) => judgeTask(tx, task));
      }
    },
    stopping({ name, taskId, kernel }) {
      const host = world.hostOf(kernel);
      if (!world.unwanted.has(taskId))
        world.judge('grace', `${host.name} stops ${name}`, host.troubledMs(0, 'left') > 0 && 'it leaves');
    },
    everySecond() {
      for (const host of world.isCalm(windowMs) ? [] : world.hosts) {
        const node = world.read((tx) => tx.get('node', host.nodeId));
        world.judge('grace', false, whySilent(world, host, node));
      }
    },
  };
}
