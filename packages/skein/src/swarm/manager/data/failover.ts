/**
 * Decides about tasks on nodes that the manager cannot reach. Their containers are probably still running, so a
 * replacement is a risk: a second copy may write to the same data, or start without it (ADR 0011).
 */

import type { Wait } from '../../../base/containers/task-waits.ts';
import { rpcInvalid } from '../../../base/index.ts';
import { skeinLabels } from '../../../base/labels/index.ts';
import type { Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability, type ServiceSpec, type TaskSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { type Fence, type Mount, Mount_Type, NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { messages } from '../model/sessions.ts';
import { isDown, isDrained, isOnNode, isSameSlot, isWanted, satisfiesPlacement } from '../model/tasks.ts';
import { nodeName, slotName } from './claims.ts';
import { dataOf, hasData, mountsOf, policyOf, slotSpecOf } from './data.ts';
import { hasOnlyUnnamedData } from './leaving.ts';
import { unmetNeed } from './needs.ts';
import { writesToPlugin } from './plugins.ts';
import { placesOf } from './writers/places.ts';
import { writesAlone } from './writers/rivals.ts';

/** Label of a service that chooses when a task on an unreachable node is replaced. */
export const failoverLabel = skeinLabels.failover.key;
const policies = skeinLabels.failover.values;
type Policy = (typeof policies)[number];

/** @throws RpcError InvalidArgument for an unknown policy, even if the service has it already. */
export function checkFailover(spec: ServiceSpec): void {
  const label = spec.annotations?.labels[failoverLabel];
  if (label !== undefined && !isPolicy(label))
    throw rpcInvalid(`label ${failoverLabel}: ${label} is not one of ${policies.join(', ')}`);
}

function isPolicy(text: string): text is Policy {
  return (policies as readonly string[]).includes(text);
}

function failoverOf(service: Service, task: Task): Policy {
  const label = service.spec?.annotations?.labels[failoverLabel] ?? '';
  if (isPolicy(label)) return label;
  // A replacement would do the work of a run twice.
  if (service.scheduleStatus) return 'never';
  return writesData(task.spec) ? 'patient' : 'fast';
}

/** @returns whether a task can write to data that outlives it. Each container has its own anonymous volumes. */
function writesData(spec: TaskSpec | undefined): boolean {
  const outlives = ({ type, source, readOnly }: Mount) =>
    !readOnly && type !== Mount_Type.TMPFS && !(type === Mount_Type.VOLUME && source === '');
  return mountsOf(spec).some(outlives);
}

/** @returns whether the task only needs its node back: the node is down, but may still run the task. */
export function isUnreachable(tx: ReadTransaction, task: Task): boolean {
  const node = tx.get('node', task.nodeId);
  if (!node || !isDown(node) || isDrained(node)) return false;
  return isWanted(task) && isOnNode(task) && satisfiesPlacement(node, task.spec);
}

/** @returns whether an unreachable task may be replaced now. */
export function mayFailOver(tx: ReadTransaction, service: Service, task: Task): boolean {
  const policy = failoverOf(service, task);
  const isBound = (): boolean => hasData(tx, task) || writesToPlugin(tx, task) || writesAloneToServer(tx, task);
  if (tx.get('node', task.nodeId)?.status?.hostAnswers && isBound()) return false;
  if (policy !== 'patient') return policy === 'fast';
  const couldRun = (node: Node) =>
    node.id !== task.nodeId &&
    node.status?.state === NodeStatus_State.READY &&
    node.spec?.availability === NodeSpec_Availability.ACTIVE &&
    satisfiesPlacement(node, service.spec?.task) &&
    !unmetNeed(tx, task, node);
  return hasMissedHeartbeats(tx, task) && tx.list('node').some(couldRun);
}

/** @returns whether the task would go to another node if its own were lost. */
export function everFailsOver(tx: ReadTransaction, service: Service, task: Task): boolean {
  const slot = { service, slot: task.slot, spec: task.spec };
  const waitsForData = dataOf(tx, slot).length > 0 && !hasOnlyUnnamedData(tx, slot);
  return failoverOf(service, task) !== 'never' && (!waitsForData || policyOf(tx, service) === 'follow');
}

/** @returns whether a new task may start without its data, which is on a node that is down. */
export function mayLeaveDownNode(tx: ReadTransaction, service: Service, task: Task, node: Node): boolean {
  const policy = failoverOf(service, task);
  if (node.status?.hostAnswers) return false;
  if (policy === 'never') return !tx.tasksByNode(node.id).some((old) => isOnNode(old) && isSameSlot(old, task));
  return policy === 'fast' || hasMissedHeartbeats(tx, { nodeId: node.id });
}

/** @returns whether to stop waiting for a stopping task, because its node is not expected to report. */
export function isGivenUp(tx: ReadTransaction, service: Service, task: Task): boolean {
  const node = tx.get('node', task.nodeId);
  if (node && !isDown(node)) return false;
  return failoverOf(service, task) === 'fast' || hasMissedHeartbeats(tx, task);
}

export const asksForFailover = (service: Service | undefined): boolean =>
  ['fast', 'patient'].includes(service?.spec?.annotations?.labels[failoverLabel] ?? '');

function writesAloneToServer(tx: ReadTransaction, task: Task): boolean {
  const slot = slotSpecOf(tx, task);
  return (slot ? placesOf(tx, slot) : []).some(
    (place) => slot && place.reach === 'server' && writesAlone(tx, slot.service, place),
  );
}

/** @returns the fence of the task's node, if that stops the task when the host is cut off. */
function fenceOf(tx: ReadTransaction, { id, nodeId }: Task): Fence | undefined {
  const fence = tx.get('node', nodeId)?.status?.fence;
  return fence?.armedIds.includes(id) ? fence : undefined;
}

/** @returns whether a task on a lost host has stopped: its fence has closed, or the user says so by draining or removing the node. */
export function hasStoppedWriting(tx: ReadTransaction, task: Task): boolean {
  const node = tx.get('node', task.nodeId);
  if (!node) return true;
  if (!isDown(node)) return false;
  const isConfirmed = isDrained(node) && !node.status?.hostAnswers;
  return isConfirmed || fenceOf(tx, task)?.isClosed === true;
}

/** For a plugin's volume. Without a fence, the label is the user's word that the storage keeps the old host out. */
export function isWrittenOff(tx: ReadTransaction, service: Service | undefined, task: Task): boolean {
  if (hasStoppedWriting(tx, task)) return true;
  if (!service || fenceOf(tx, task) || tx.get('node', task.nodeId)?.status?.hostAnswers) return false;
  return asksForFailover(service) && isGivenUp(tx, service, task);
}

/** @param data such as `volume data`. @returns why a task waits for a writer whose node is down. */
export function explainLostWriter(tx: ReadTransaction, writer: Task, data: string): Wait {
  const witnesses = fenceOf(tx, writer)?.order?.witnesses.map(({ nodeId }) => nodeName(tx, nodeId));
  const byItself = witnesses
    ? `it counts as stopped when ${witnesses.join(' and ')} cannot reach that host for a while. Or, `
    : '';
  const name = slotName({ service: writer.serviceAnnotations?.name ?? '', slot: writer.slot });
  const detail = `${nodeName(tx, writer.nodeId)} is down, and ${name} may still write to ${data} there: ${byItself}if that host is off, drain or remove it`;
  return { kind: 'lost-writer', detail };
}

function hasMissedHeartbeats(tx: ReadTransaction, { nodeId }: Pick<Task, 'nodeId'>): boolean {
  return tx.get('node', nodeId)?.status?.message !== messages.hostGone;
}
