/** Keeps the node's check of a limited stack's volumes from refusing a copy that an administrator has put in place. */
import { clone, equals } from '@bufbuild/protobuf';
import { checksVolume, type Labels, stackLabel, withGivenVolumes } from '../../../base/policy/index.ts';
import { ServiceSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { labelsOf } from '../addresses/policy.ts';

/** @returns the label for an imported volume, if exactly one limited stack mounts a volume of that name. */
export function ownerLabels(tx: ReadTransaction, volume: string): Labels {
  const users = tx.list('service').map(labelsOf);
  const [stack, ...others] = new Set(
    users.flatMap((labels) => (checksVolume(labels, volume) && labels[stackLabel]) || []),
  );
  return stack === undefined || others.length > 0 ? {} : { [stackLabel]: stack };
}

/** Lets the services that mount these volumes have them without their stack's label. */
export function giveVolumes(tx: WriteTransaction, volumes: readonly string[]): void {
  for (const stored of tx.list('service')) {
    const service = clone(ServiceSchema, stored);
    for (const annotations of [service.spec?.annotations, service.previousSpec?.annotations])
      if (annotations) annotations.labels = { ...withGivenVolumes(annotations.labels, volumes) };
    if (!equals(ServiceSchema, service, stored)) tx.update('service', service);
  }
}
