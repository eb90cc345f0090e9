/** Reads the record of the services that have had their data alone. `recorder.ts` writes it. */
import type { DataWriter, Service } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { claimsIn } from '../claims.ts';
import { serviceName } from '../data.ts';
import type { DataPlace } from './places.ts';

export const dataWritersIn = (tx: ReadTransaction): readonly DataWriter[] => tx.rows('writer');
export const keyOf = ({ path, volume }: DataPlace): string => path ?? volume;

/** @returns false if the user has removed the volume. A new one of its name has had no writer. */
export const isOfLastingCopy = (tx: ReadTransaction, { place, data }: DataWriter): boolean =>
  data === '' ||
  claimsIn(tx)
    .ofVolume(place)
    .some((claim) => claim.data === data);

/** @returns whether no two slots of the service have written to one copy. A renamed service inherits that. */
export function hadAlone(tx: ReadTransaction, service: Service, place: DataPlace): boolean {
  const entries = dataWritersIn(tx).filter((entry) => entry.place === keyOf(place) && isOfLastingCopy(tx, entry));
  const own = entries.find((entry) => entry.service === serviceName(service));
  const former = entries.filter((entry) => !tx.findByName('service', entry.service));
  return own?.isAlone ?? (former.length > 0 && former.every(({ isAlone }) => isAlone));
}
