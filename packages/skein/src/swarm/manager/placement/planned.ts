/** The service, the slots and the tasks that a spec would give, before they are stored. */

import { create } from '@bufbuild/protobuf';
import { proxyName } from '../../../base/labels/index.ts';
import {
  NetworkAttachmentSchema,
  type Service,
  ServiceSchema,
  type Task,
} from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts, readScopes, separatePorts } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { attachmentConfigs, findIngress, publishesThroughIngress } from '../addresses/index.ts';
import type { SlotSpec } from '../data/data.ts';
import { newTask, setStatus } from '../model/tasks.ts';

/** More slots of one service have nothing new to say. */
const checkedSlots = 100n;

export function serviceOf(tx: ReadTransaction, spec: ServiceSpec, deploymentId?: string): Service {
  const { name = '', labels = {} } = spec.annotations ?? {};
  const endpoint = separatePorts(readScopes(labels, allPorts(spec.endpoint)).ports);
  const stored = tx.findByName('service', name);
  const id = stored?.id ?? `new-${name}`;
  return create(ServiceSchema, { id, spec, endpoint, deploymentId: deploymentId ?? stored?.deploymentId ?? '' });
}

export function slotsOf(service: Service, spec = service.spec?.task): SlotSpec[] {
  const { mode } = service.spec ?? {};
  if (mode?.case !== 'replicated') return [{ service, slot: 0n, spec }];
  const length = Number(mode.value.replicas < checkedSlots ? mode.value.replicas : checkedSlots);
  return Array.from({ length }, (_, index) => ({ service, slot: BigInt(index + 1), spec }));
}

/** @returns the next task of a slot, as it is on a node. */
export function nextTask(tx: ReadTransaction, service: Service, slot: bigint, now: number): Task {
  const task = newTask({ cluster: undefined, service, slot, nodeId: '', start: 'now', now });
  setStatus(task, now, TaskState.ASSIGNED, '');
  const networks = [
    ...(publishesThroughIngress(service) ? [findIngress(tx)] : []),
    ...attachmentConfigs(service.spec).map(({ target }) => tx.get('network', target)),
    ...(service.spec?.task?.https ? [tx.findByName('network', proxyName)] : []),
  ].flatMap((network) => (network ? create(NetworkAttachmentSchema, { network }) : []));
  return { ...task, endpoint: service.endpoint, networks };
}
