/** Rules for what the managers store and hand out. */
import { timestampMs } from '@bufbuild/protobuf/wkt';
import { errorText } from '../../../packages/skein/src/base/index.ts';
import type { Service } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { watchSafety } from '../../../packages/skein/src/swarm/manager/testing/invariants.ts';
import type { Container } from '../kernel/kernel.ts';
import type { Rule, World } from '../world.ts';

export function addresses(world: World): Rule {
  const [rule, failures]: [string, unknown[]] = ['no address has two owners', []];
  // A removed node cannot know that its addresses are free.
  const isMember = ({ labels }: Container) =>
    world.read((tx) => tx.get('node', labels['com.docker.swarm.node.id'] ?? ''));
  /** A backup does not know the later tasks. So their addresses count as free while their nodes stop them. */
  let beforeRestore = new Set<string>();
  const taskIds = new Set<string>();
  const isForgotten = ({ taskId }: Container): boolean =>
    beforeRestore.has(taskId) && !world.read((tx) => tx.get('task', taskId));
  return {
    committed(events) {
      for (const { table, object } of events) if (table === 'task') taskIds.add(object.id);
    },
    // A node may still be preparing a task, which then has no container yet.
    restored() {
      beforeRestore = new Set(taskIds);
    },
    managerStarted: ({ control: { store } }) => watchSafety({ store, failures }),
    everySecond: () => failures.length > 0 && world.check(rule, errorText(failures[0])),
    started(container) {
      const address = container.namespace?.links[0]?.address;
      const rival = world.running().find((each) => each !== container && each.namespace?.links[0]?.address === address);
      const isWrong = rival && isMember(rival) && isMember(container) && ![rival, container].some(isForgotten);
      world.check(rule, isWrong && `${container.name} and ${rival.name} both have ${address}`);
    },
  };
}

export function schedules(world: World): Rule {
  const rule = 'no scheduled run happens twice';
  /** Due time → iteration, and task → iteration. */
  const [runs, iterations] = [new Map<number, bigint>(), new Map<string, bigint>()];
  const containers = new Map<bigint | string, Container>();
  return {
    committed(events, { control }) {
      for (const { table, object } of events) {
        const index = table === 'task' && control.store.view((tx) => tx.get('task', object.id))?.jobIteration?.index;
        if (typeof index === 'bigint') iterations.set(object.id, index);
        const { scheduleStatus, jobStatus } = object as Service;
        const run = jobStatus?.jobIteration?.index ?? 0n;
        if (table !== 'service' || !scheduleStatus?.served || run === 0n) continue;
        const due = timestampMs(scheduleStatus.served);
        world.check(rule, (runs.get(due) ?? run) !== run && `runs ${runs.get(due)} and ${run} have the same time`);
        runs.set(due, run);
      }
    },
    // The runs since the backup are forgotten, and their numbers are used again.
    restored() {
      for (const known of [runs, containers]) known.clear();
    },
    started(container) {
      if (container.service !== 'job') return;
      const run = iterations.get(container.taskId) ?? container.taskId;
      const before = containers.get(run);
      // Nobody knows what a lost or drained host has done.
      const isKnown = before && world.hostOf(before.kernel).troubledMs(300_000, 'host', 'network', 'user') === 0;
      world.check(rule, isKnown && `${container.name} repeats ${before.name}`);
      containers.set(run, container);
    },
  };
}

export function keys(world: World): Rule {
  /** By node ID: the newest key when it was removed. */
  const removed = new Map<string, bigint>();
  return {
    committed(events, { control }) {
      for (const { table, action, object } of events)
        if (table === 'node' && action === 'delete')
          removed.set(object.id, control.cluster().encryptionKeyLamportClock);
    },
    gotKeys(kernel, newest) {
      const { name, node } = world.hostOf(kernel);
      const last = removed.get(node?.status().nodeId ?? '') ?? newest;
      world.check('a removed node gets no new keys', newest > last && `${name} has got key ${newest}`);
    },
  };
}
