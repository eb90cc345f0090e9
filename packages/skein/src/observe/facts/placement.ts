/** Puts numbers and names to the scheduler's "no suitable node". Pure. */
import type { Node, Service, Task } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State, type Resources, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { parseConstraints, satisfiesConstraints } from '../../swarm/spec/index.ts';
import type { PlacementFacts } from '../model/task-facts.ts';

const amounts = {
  memory: (resources?: Resources): number => Number(resources?.memoryBytes ?? 0n),
  cpu: (resources?: Resources): number => Number(resources?.nanoCpus ?? 0n) / 1e9,
} as const;

const nameOf = ({ description, id }: Node): string => description?.hostname || id;

function outageOf({ status, spec }: Node): 'down' | 'drained' | 'paused' | undefined {
  if (status?.state !== NodeStatus_State.READY) return 'down';
  if (spec?.availability === NodeSpec_Availability.DRAIN) return 'drained';
  return spec?.availability === NodeSpec_Availability.PAUSE ? 'paused' : undefined;
}

/** @param tasks of all services. */
export function placementOf(service: Service, nodes: readonly Node[], tasks: readonly Task[]): PlacementFacts {
  const constraints = service.spec?.task?.placement?.constraints ?? [];
  const satisfying = (texts: string[]): Node[] =>
    nodes.filter((node) => satisfiesConstraints(node, parseConstraints(texts)));
  const unsatisfied = constraints.filter((text) => satisfying([text]).length === 0);
  const suitable = satisfying(constraints);
  const available = suitable.filter((node) => outageOf(node) === undefined);
  const state = available.length === 0 && suitable[0] && outageOf(suitable[0]);
  const shortage = shortageOf('memory', service, available, tasks) ?? shortageOf('cpu', service, available, tasks);
  return {
    unsatisfied,
    ...(state && suitable[0] && { unavailable: { node: nameOf(suitable[0]), state } }),
    ...(shortage && { shortage }),
  };
}

function shortageOf(
  resource: keyof typeof amounts,
  { id, spec }: Service,
  nodes: readonly Node[],
  tasks: readonly Task[],
): PlacementFacts['shortage'] {
  const amount = amounts[resource];
  const reserved = amount(spec?.task?.resources?.reservations);
  const holding = tasks.filter(
    ({ status: { state = TaskState.NEW } = {} }) => state >= TaskState.ASSIGNED && state <= TaskState.RUNNING,
  );
  const byNode = Map.groupBy(holding, ({ nodeId }) => nodeId);
  const sum = (some: readonly Task[]): number =>
    some.reduce((all, task) => all + amount(task.spec?.resources?.reservations), 0);
  const offers = nodes.map((node) => {
    const there = byNode.get(node.id) ?? [];
    const total = amount(node.description?.resources);
    const withoutOwn = total - sum(there.filter(({ serviceId }) => serviceId !== id));
    return { node: nameOf(node), total, left: Math.max(0, total - sum(there)), withoutOwn };
  });
  // A global service needs room on every node, and any other on one.
  const { mode } = spec ?? {};
  const [best] = offers.sort((a, b) => (mode?.case === 'global' ? a.withoutOwn - b.withoutOwn : b.left - a.left));
  if (best === undefined || best.left >= reserved) return undefined;
  const { withoutOwn, ...offer } = best;
  if (mode?.case !== 'replicated') return { resource, reserved, ...offer, fitting: withoutOwn };
  // Each node may waste the room of almost one task.
  const room = offers.reduce((all, each) => all + Math.max(0, each.withoutOwn), 0);
  return { resource, reserved, ...offer, fitting: room / (Number(mode.value.replicas) + offers.length - 1) };
}
