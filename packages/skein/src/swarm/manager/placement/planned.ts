/** The service and the slots that a spec would give, before it is stored. */
import { create } from '@bufbuild/protobuf';
import { type Service, ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { allPorts, readScopes, separatePorts } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import type { SlotSpec } from '../data/data.ts';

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
