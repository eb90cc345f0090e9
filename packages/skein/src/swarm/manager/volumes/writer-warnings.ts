/** Warnings for the command that adds a writer to some data. */
import { create } from '@bufbuild/protobuf';
import { type Service, ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { UpdateConfig_UpdateOrder } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { Role } from './claims.ts';
import { dataOf, policyOf, serviceName } from './data.ts';
import { describeVolume } from './homes.ts';

const serviceOf = (tx: ReadTransaction, spec: ServiceSpec): Service =>
  create(ServiceSchema, { id: tx.findByName('service', spec.annotations?.name ?? '')?.id ?? 'new', spec });

export function orderWarning(tx: ReadTransaction, spec: ServiceSpec | undefined): string | undefined {
  const startsFirst = [spec?.update, spec?.rollback].some(
    (each) => each?.order === UpdateConfig_UpdateOrder.START_FIRST,
  );
  if (!spec || !startsFirst || spec.mode.case !== 'replicated') return undefined;
  const service = serviceOf(tx, spec);
  const written = dataOf(tx, { service, slot: 1n, spec: spec.task }).find(({ role }) => role === Role.WRITER);
  if (!written) return undefined;
  const what = describeVolume(written.volume);
  return policyOf(tx, service) === 'wait'
    ? `WARNING: despite start-first, the old task of ${serviceName(service)} stops first, because ${what} has one writer: to let both write, add the label skein.volumes=share`
    : `WARNING: with start-first, two tasks of ${serviceName(service)} write to ${what} at once: for a database, use stop-first`;
}
