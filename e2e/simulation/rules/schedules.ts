/** The job runs once at the start of each minute. */
import { timestampMs } from '@bufbuild/protobuf/wkt';
import type { Node, Service, Task } from '../../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { Container } from '../kernel/kernel.ts';
import type { Finding } from '../verdicts.ts';
import type { Rule, World } from '../world.ts';
import { isDrained } from './grace.ts';

const [minuteMs, limitMs] = [60_000, 15_000];

/** A run that is late has to begin, too: its time counts again from the end of its excuse. */
export function dueRuns(world: World): Rule {
  /** The first due time since the last start of a container, and the next one after a run in the future. */
  let [dueAt, aheadUntil] = [Infinity, 0];
  let [excuse, excusedAt]: [Finding, number] = [undefined, 0];

  // Rules run in the processes of hosts, whose clocks may be wrong.
  const origin = Date.now() - world.now;
  const trueDate = (): number => origin + world.now;

  function whyLate(): Finding {
    if (aheadUntil > trueDate()) return "a leader's clock was ahead";
    if (world.leader === undefined || world.leader.hasFault(0) || world.lacksQuorum(0))
      return 'the managers cannot commit';
    if (world.leader.troubledMs(0, 'clock') > 0) return "the leader's clock is wrong";
    if (world.running('job').length > 0) return 'the former run has not ended';
    return world.read((tx) => {
      if (tx.list('node').every((node) => world.isEmptied(node))) return 'all nodes are drained';
      const isOpen = ({ serviceAnnotations, status, desiredState }: Task): boolean =>
        serviceAnnotations?.name === 'job' &&
        ((status?.state ?? 0) <= TaskState.RUNNING || desiredState === TaskState.READY);
      const isStuck = world.hosts.some((host) => host.hasFault(5_000) && tx.tasksByNode(host.nodeId).some(isOpen));
      if (isStuck) return 'the host of this run or the former has a fault';
      // docs/adr/0011-deaths.md: a node waits 15 s for its only manager, and a power cut closes no connection.
      const isAway = (node: Node): boolean =>
        node.status?.state === NodeStatus_State.UNKNOWN && tx.tasksByNode(node.id).some(isOpen);
      const isBack = world.leader?.troubledMs(limitMs, 'host') && tx.list('node').some(isAway);
      return Boolean(isBack) && "the run's node has not noticed the leader's power cut yet";
    });
  }

  return {
    committed(_, { control }) {
      const { served, next } = control.store.view((tx) => tx.findByName('service', 'job'))?.scheduleStatus ?? {};
      if (served && next && timestampMs(served) > trueDate()) aheadUntil = timestampMs(next);
    },
    started({ service }) {
      if (service !== 'job' || dueAt === Infinity) return;
      world.judge('due', false, trueDate() - dueAt > limitMs && excuse);
      dueAt = Infinity;
    },
    everySecond() {
      const now = trueDate();
      if (dueAt === Infinity) dueAt = now - (now % minuteMs) + minuteMs;
      if (now < dueAt) return;
      const reason = whyLate();
      if (reason) [excuse, excusedAt] = [reason, now];
      if (now - Math.max(dueAt, excusedAt) > limitMs) world.judge('due', `no run has begun for ${now - dueAt} ms`);
    },
  };
}

export function repeatedRuns(world: World): Rule {
  /** Due time → iteration, and task → iteration. */
  const [runs, iterations] = [new Map<number, bigint>(), new Map<string, bigint>()];
  const containers = new Map<bigint | string, Container>();
  /** The tasks whose node was drained or removed while they were open. The leader does not learn how they end. */
  const evicted = new Set<string>();
  return {
    committed(events, { control }) {
      control.store.view((tx) => {
        const job = tx.findByName('service', 'job');
        for (const { id, nodeId, jobIteration } of tx.tasksByService(job?.id ?? '')) {
          iterations.set(id, jobIteration?.index ?? 0n);
          const node = tx.get('node', nodeId);
          if (nodeId !== '' && (node === undefined || isDrained(node))) evicted.add(id);
        }
      });
      for (const { table, object } of events) {
        const { scheduleStatus, jobStatus } = object as Service;
        const run = jobStatus?.jobIteration?.index ?? 0n;
        if (table !== 'service' || !scheduleStatus?.served || run === 0n) continue;
        const due = timestampMs(scheduleStatus.served);
        if ((runs.get(due) ?? run) !== run)
          world.judge('repeats', `runs ${runs.get(due)} and ${run} have the same time`);
        runs.set(due, run);
      }
    },
    // The runs since the backup are forgotten, and their numbers are used again.
    restored() {
      for (const known of [runs, iterations, containers]) known.clear();
    },
    started(container) {
      if (container.service !== 'job') return;
      const run = iterations.get(container.taskId) ?? container.taskId;
      const before = containers.get(run);
      containers.set(run, container);
      // The restart policy asks for another try after a power cut.
      if (before === undefined || before.kernel.cutShort.has(before.taskId)) return world.judge('repeats', false);
      const excuse =
        [before, container].some(({ taskId }) => evicted.has(taskId)) && 'the node of one task was drained or removed';
      world.judge('repeats', `${container.name} repeats ${before.name}`, excuse);
    },
  };
}
