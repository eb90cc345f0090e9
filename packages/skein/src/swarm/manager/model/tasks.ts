import { clone, create, equals } from '@bufbuild/protobuf';
import { durationMs, timestampFromMs, timestampMs } from '@bufbuild/protobuf/wkt';
import { type Wait, wordsFor } from '../../../base/containers/task-waits.ts';
import { newObjectId } from '../../../base/index.ts';
import { skeinLabels } from '../../../base/labels/index.ts';
import { type Cluster, type Node, type Service, type Task, TaskSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  EndpointSpecSchema,
  type ImagePin,
  NodeSpec_Availability,
  type ServiceSpec,
  ServiceSpecSchema,
  type TaskSpec,
  TaskSpec_HttpsPart,
  TaskSpecSchema,
} from '../../../base/swarmkit/gen/specs_pb.js';
import {
  type NetworkAttachmentConfig,
  NetworkAttachmentConfigSchema,
  NodeStatus_State,
  PlacementSchema,
  TaskState,
  TaskStatusSchema,
  UpdateStatus_UpdateState as UpdateState,
} from '../../../base/swarmkit/gen/types_pb.js';
import { storedWaits } from '../../../base/swarmkit/waits.ts';
import { parseConstraints, satisfiesConstraints } from '../../spec/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { comparableSpec } from './comparable-spec.ts';
import { isDisplaced } from './replacement.ts';

export function stateOf(task: Task): TaskState {
  return task.status?.state ?? TaskState.NEW;
}

/** @returns whether the task has not ended. Its container may exist, and its addresses are in use. */
export function isAlive(task: Task): boolean {
  return stateOf(task) <= TaskState.RUNNING;
}

/** @returns whether the task stands for a standalone container on a swarm's network. */
export function isAttachment({ spec }: Task): boolean {
  return spec?.runtime.case === 'attachment';
}

/** @returns whether the task should run now or later. For a job: run to completion. */
export function isWanted(task: Task): boolean {
  return task.desiredState <= TaskState.COMPLETE;
}

/** @returns whether the task is a completed job task. It is neither restarted nor shut down. */
export function isDone(task: Task): boolean {
  return task.jobIteration !== undefined && stateOf(task) === TaskState.COMPLETE;
}

/** @returns whether the task of a service has done its work. Only its node can tell that from a stop with exit code 0. */
export function hasFinished(task: Task): boolean {
  return stateOf(task) === TaskState.COMPLETE && task.status?.container?.finished === true;
}

/** @returns the desired state of a released task. Job tasks should complete. */
export function startedState(task: Pick<Task, 'jobIteration'>): TaskState {
  return task.jobIteration === undefined ? TaskState.RUNNING : TaskState.COMPLETE;
}

/** @returns whether a node is shutting the task down. */
export function isStopping(task: Task): boolean {
  return !isWanted(task) && isAlive(task) && stateOf(task) >= TaskState.ASSIGNED;
}

/** @returns when an object was created, in ms since the epoch. */
export function createdMs({ meta }: Pick<Task, 'meta'>): number {
  return meta?.createdAt ? timestampMs(meta.createdAt) : 0;
}

/** @returns the version of a service's spec, or of the one that a task was created for. */
export const versionOf = ({ specVersion }: Service | Task): bigint => specVersion?.index ?? 0n;

export const isSameSlot = (a: Task, b: Task): boolean => a.serviceId === b.serviceId && a.slot === b.slot;

/** Raises the desired state of a task, and never lowers it. */
export function setDesiredState(tx: WriteTransaction, id: string, desired: TaskState): void {
  const stored = tx.get('task', id);
  if (stored && stored.desiredState < desired) tx.update('task', { ...stored, desiredState: desired });
}

/** Sets a state that the manager decides: NEW, PENDING, ASSIGNED or ORPHANED. */
export function setStatus(task: Task, now: number, state: TaskState, message: string, remark?: Wait): void {
  task.status = create(TaskStatusSchema, { timestamp: timestampFromMs(now), state, message, ...explained(remark) });
}

export interface NewTask {
  readonly cluster: Cluster | undefined;
  readonly service: Service;
  /** Counted from 1 in a replicated service and from 0 in a replicated job. 0 in a global service. */
  readonly slot: bigint;
  /** The node for a global service, else ''. */
  readonly nodeId: string;
  /** `held`: prepared (READY), but not started before it is released. */
  readonly start: 'now' | 'held';
  /** The node that has the image. */
  readonly preparedNode?: string | undefined;
  readonly now: number;
}

/** @returns whether the service's tasks are not all known to work with its spec. */
export const isUnfinished = ({ updateStatus }: Service): boolean =>
  [UpdateState.UPDATING, UpdateState.PAUSED].includes(updateStatus?.state ?? 0);

export const isUpdating = ({ updateStatus }: Service): boolean =>
  [UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED].includes(updateStatus?.state ?? 0);

/** @returns the spec with another version's tasks. The ports in the label skein.https belong to those. */
export function withTasksOf(
  spec: ServiceSpec,
  model: Pick<ServiceSpec, 'task' | 'endpoint' | 'annotations'>,
): ServiceSpec {
  const { key } = skeinLabels.https;
  const routes = model.annotations?.labels[key];
  const labels = { ...spec.annotations?.labels, ...(routes !== undefined && { [key]: routes }) };
  const annotations = spec.annotations && { ...spec.annotations, labels };
  return { ...spec, task: model.task, endpoint: model.endpoint, annotations };
}

/** @returns the service as the task's successor gets it. After a failed update, that is with the task's own spec. */
export function templateOf(service: Service, task: Task, keepsSpec = false): Service {
  const { spec, updateStatus } = service;
  const hasFailed = updateStatus?.isRefused || updateStatus?.state === UpdateState.PAUSED;
  if (!(keepsSpec || hasFailed) || !spec) return service;
  return {
    ...service,
    spec: withTasksOf(spec, { task: task.spec, endpoint: task.endpoint?.spec, annotations: task.serviceAnnotations }),
    specVersion: task.specVersion,
  };
}

/** @returns a new task with the service's current spec, in state NEW. */
export function newTask({ cluster, service, slot, nodeId, start, preparedNode, now }: NewTask): Task {
  const spec = clone(ServiceSpecSchema, service.spec ?? create(ServiceSpecSchema));
  const jobIteration = isJob(service) ? { index: service.jobStatus?.jobIteration?.index ?? 0n } : undefined;
  const task = create(TaskSchema, {
    id: newObjectId(),
    serviceId: service.id,
    slot,
    nodeId,
    preparedNode,
    jobIteration,
    spec: spec.task ?? create(TaskSpecSchema),
    specVersion: { index: versionOf(service) },
    serviceAnnotations: spec.annotations ?? {},
    endpoint: { spec: spec.endpoint },
    logDriver: spec.task?.logDriver ?? cluster?.spec?.taskDefaults?.logDriver,
  });
  task.desiredState = start === 'held' ? TaskState.READY : startedState(task);
  setStatus(task, now, TaskState.NEW, 'created');
  return task;
}

/** @returns whether the service is a job (swarmkit's replicated-job and global-job). */
export function isJob(service: Service): boolean {
  const mode = service.spec?.mode.case;
  return mode === 'replicatedJob' || mode === 'globalJob';
}

export const isDown = (node: Node | undefined): boolean => node?.status?.state === NodeStatus_State.DOWN;

/** Not even its kernel answers, so it runs no containers that the others could reach. */
export const isGone = (node: Node | undefined): boolean => isDown(node) && !node?.status?.hostAnswers;
export const isDrained = (node: Node | undefined): boolean => node?.spec?.availability === NodeSpec_Availability.DRAIN;

/** @returns whether a node can keep tasks: it exists and is neither down nor drained. */
export function isUsable(node: Node | undefined): node is Node {
  return node !== undefined && !isDown(node) && !isDrained(node);
}

/** @returns whether a node meets a task spec's placement constraints, which were checked when the spec was accepted. */
export function satisfiesPlacement(node: Node, spec: TaskSpec | undefined): boolean {
  const constraints = spec?.placement?.constraints ?? [];
  return constraints.length === 0 || satisfiesConstraints(node, parseConstraints(constraints));
}

/** @returns whether neither task is an update of the other. Placement and registry credentials replace no running task. */
export function hasSameSpec(a: Task, b: Task): boolean {
  const endpointOf = ({ endpoint }: Task) => endpoint?.spec ?? create(EndpointSpecSchema);
  return (
    equals(TaskSpecSchema, withoutPlacement(a), withoutPlacement(b)) &&
    equals(EndpointSpecSchema, endpointOf(a), endpointOf(b))
  );
}

/** @returns whether a change from one template to the other replaces no running task, apart from the fields that managers set. */
export function isSameTemplate(a: TaskSpec | undefined, b: TaskSpec | undefined): boolean {
  const unpinned = (spec: TaskSpec | undefined): TaskSpec => {
    const copy = withoutPlacement({ spec });
    copy.https = TaskSpec_HttpsPart.NONE;
    if (copy.runtime.case === 'container') copy.runtime.value.imagePin = undefined;
    return copy;
  };
  return equals(TaskSpecSchema, unpinned(a), unpinned(b));
}

/** @returns the image on a manager that tasks with this spec run. */
export function imagePinOf(spec: TaskSpec | undefined): ImagePin | undefined {
  return spec?.runtime.case === 'container' ? spec.runtime.value.imagePin : undefined;
}

function withoutPlacement({ spec }: Pick<Task, 'spec'>): TaskSpec {
  const copy = comparableSpec(spec);
  copy.placement = undefined;
  if (copy.runtime.case === 'container') copy.runtime.value.pullOptions = undefined;
  return copy;
}

/** @returns whether the task gives way to one with the service's present spec. */
export const isOutdated = (tx: ReadTransaction, service: Service, task: Task): boolean =>
  isDisplaced(task) || hasOldSpec(tx, service, task);

/**
 * @returns whether a task differs from its service's spec and must be replaced. Changed placement constraints do not
 * count while the task's node meets them. Changed registry credentials do not count once the task has its image
 * (swarmkit manager/orchestrator/task.go).
 */
export function hasOldSpec(tx: ReadTransaction, service: Service, task: Task): boolean {
  if (versionOf(task) === versionOf(service)) return false;
  const wanted = comparableSpec(service.spec?.task);
  const actual = comparableSpec(task.spec);
  const node = tx.get('node', task.nodeId);
  if (node && satisfiesPlacement(node, wanted)) {
    wanted.placement = create(PlacementSchema);
    actual.placement = create(PlacementSchema);
  }
  const hasImage = isWanted(task) && stateOf(task) >= TaskState.READY && stateOf(task) <= TaskState.RUNNING;
  if (hasImage && wanted.runtime.case === 'container' && actual.runtime.case === 'container')
    wanted.runtime.value.pullOptions = actual.runtime.value.pullOptions;
  // dockerd drops the pin when it updates a service.
  if (!imagePinOf(wanted) && actual.runtime.case === 'container') actual.runtime.value.imagePin = undefined;
  // dockerd keeps the networks of early clients outside the template. Their first update here moves them into it.
  if (actual.networks.length === 0 && wanted.networks.length > 0) actual.networks = attachedNetworks(task);
  const noEndpoint = create(EndpointSpecSchema);
  return (
    !equals(TaskSpecSchema, wanted, actual) ||
    !equals(EndpointSpecSchema, service.spec?.endpoint ?? noEndpoint, task.endpoint?.spec ?? noEndpoint)
  );
}

function attachedNetworks({ networks }: Task): NetworkAttachmentConfig[] {
  return networks.flatMap(({ network, aliases, driverAttachmentOpts }) =>
    network && !network.spec?.ingress
      ? create(NetworkAttachmentConfigSchema, { target: network.id, aliases, driverAttachmentOpts })
      : [],
  );
}

const explained = (wait: Wait | undefined) => ({ err: wait ? wordsFor(wait) : '', waits: storedWaits(wait) });

/** Tells users in the task's status why it waits. The same reason is not written again. */
export function explainWait(tx: WriteTransaction, task: Task, now: number, wait: Wait | undefined): void {
  const [{ status }, reason] = [task, explained(wait)];
  if (!status || (status.err === reason.err && status.waits[0]?.kind === wait?.kind)) return;
  tx.update('task', { ...task, status: { ...status, ...reason, timestamp: timestampFromMs(now) } });
}

/** @returns whether the task has been given to a node, and has not ended. */
export const isOnNode = (task: Task): boolean => isAlive(task) && stateOf(task) >= TaskState.ASSIGNED;

/** @returns whether the task runs and should run, as far as the manager knows. */
export const isServing = (task: Task): boolean => isWanted(task) && stateOf(task) === TaskState.RUNNING;

/** @returns whether the task runs, and has not missed its time to listen. */
export const isReady = (task: Task): boolean => stateOf(task) === TaskState.RUNNING && !task.status?.container?.isLate;

/** Servers take minutes to boot. With the minute that the mark of a shutdown lasts, they get five. */
const rebootMs = 240_000;

/** @returns whether the node's host has announced a shutdown, and may still return in time. */
export const isRebooting = ({ status }: Node, now: number): boolean => now < (status?.vacatedUntilMs ?? 0) + rebootMs;

/** Time for draining connections, SIGKILL and reporting, on top of a task's grace period. */
const stopOverheadMs = 15_000;
/** swarmkit manager/orchestrator/restart: defaultOldTaskTimeout. */
const leastStopMs = 60_000;

/** @returns how long a task may take to stop. */
export function stopTimeoutMs({ spec }: Task): number {
  const grace = spec?.runtime.case === 'container' ? spec.runtime.value.stopGracePeriod : undefined;
  return Math.max(leastStopMs, grace ? durationMs(grace) + stopOverheadMs : 0);
}
