/** Finds the data that the services of a deployment share. */
import { isSystemPath } from '../../../../base/host/system-path.ts';
import type { Service } from '../../../../base/swarmkit/gen/objects_pb.js';
import { Mount_Type } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { isPath } from '../../data/claims.ts';
import type { Inventories } from '../../data/copies.ts';
import { dataOf, mountsOf, serviceName } from '../../data/data.ts';
import type { Sharing } from '../../data/fellows.ts';
import { contains } from '../../data/paths.ts';
import { slotsOf } from '../../placement/planned.ts';

export const namesOf = ({ services }: Sharing): string => services.map(serviceName).join(' and ');

/** @returns the volumes that all slots of the service have in common. */
export function sharedVolumes(tx: ReadTransaction, service: Service): string[] {
  const [first = [], second = []] = [1n, 2n].map((slot) =>
    dataOf(tx, { service, slot, spec: service.spec?.task }).flatMap(({ volume }) => (isPath(volume) ? [] : volume)),
  );
  return first.filter((volume) => second.includes(volume));
}

/** @returns for a service, the directories of the host that it has in common with another task, of which one writes. */
export function sharedPaths(services: readonly Service[], inventories: Inventories): (service: Service) => string[] {
  const binds = services.flatMap((service) =>
    mountsOf(service.spec?.task)
      .filter(({ type, source }) => type === Mount_Type.BIND && !isSystemPath(source) && !source.includes('{{'))
      .filter(({ source }) => !isOnSharedStorage(inventories, source))
      .map(({ source, readOnly }) => ({ service, source, readOnly })),
  );
  const written = binds
    .filter(({ readOnly }) => !readOnly)
    .map(({ source }) => {
      const users = new Set(
        binds.flatMap((bind) => (contains(source, bind.source) || contains(bind.source, source) ? bind.service : [])),
      );
      const isShared = users.size > 1 || [...users].some((service) => slotsOf(service).length > 1);
      return { source, users, isShared };
    });
  return (service) => written.flatMap(({ source, users, isShared }) => (isShared && users.has(service) ? source : []));
}

export const isOnSharedStorage = (inventories: Inventories, path: string): boolean =>
  inventories.values().some(({ paths }) => paths?.[path] === 'shared');
