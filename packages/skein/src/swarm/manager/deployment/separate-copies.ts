/** Warns about the services of a stack that name one volume, but do not ask to share it. */
import type { Service } from '../../../base/swarmkit/gen/objects_pb.js';
import { volumesLabel } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { satisfiesPlacement } from '../tasks.ts';
import { Kind, Role } from '../volumes/claims.ts';
import { dataOf, isMovable, serviceName, shares } from '../volumes/data.ts';
import { stackOf } from './planned.ts';

/** Jobs and readers go to the writer by themselves. */
const writtenBy = (tx: ReadTransaction, service: Service | undefined): string[] =>
  (service && isMovable(service) ? dataOf(tx, { service, slot: 1n, spec: service.spec?.task }) : []).flatMap(
    ({ volume, kind, role }) => (kind === Kind.LOCAL && role === Role.WRITER ? volume : []),
  );

/** It needs no answer of a node, so it also holds while the other service has no task yet. */
export function separateCopyWarning(
  tx: ReadTransaction,
  service: Service,
  before: Service | undefined,
): string | undefined {
  const stack = stackOf(service);
  const earlier = writtenBy(tx, before);
  const added = writtenBy(tx, service).filter((volume) => !earlier.includes(volume));
  if (stack === undefined || shares(service) || added.length === 0) return undefined;
  const nodesOf = (...services: Service[]): number =>
    tx.list('node').filter((node) => services.some(({ spec }) => satisfiesPlacement(node, spec?.task))).length;
  for (const other of tx.list('service').filter((each) => each.id !== service.id && stackOf(each) === stack)) {
    const volume = writtenBy(tx, other).find((each) => added.includes(each));
    if (volume !== undefined && nodesOf(service, other) > 1)
      return `WARNING: ${serviceName(service)} and ${serviceName(other)} write to volume ${volume}, but on different nodes they get separate copies: to share one, label both ${volumesLabel}=share, and give the other up with "skein volume assign --from OLD_NODE ${volume} NODE"`;
  }
  return undefined;
}
