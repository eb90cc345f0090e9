/** Remembers which services have had their data alone. The record outlives them, as their data does. */
import { create } from '@bufbuild/protobuf';
import {
  type DataWriter,
  DataWriterSchema,
  type Service,
  type Task,
  type VolumeClaim,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../../store/index.ts';
import type { LoopTask } from '../../model/loop.ts';
import { hasRun } from '../adoption.ts';
import { claimsIn, isCurrent, isSettled, isWriter, Kind } from '../claims.ts';
import { mountsOf, serviceName } from '../data.ts';
import { type DataPlace, overlaps, placesOf } from './places.ts';
import { dataWritersIn, isOfLastingCopy, keyOf } from './record.ts';
import { holdersOf, writerOf } from './rivals.ts';

/** About 100 KB. The oldest entries of removed services go first. */
const maximumEntries = 1_000;

/** The loop that keeps the record. */
export const writerRecorder: LoopTask = {
  name: 'writer recorder',
  notice: (events) =>
    events.some(({ table, object }) =>
      table === 'task' ? mountsOf((object as Task).spec).length > 0 : ['service', 'cluster', 'claim'].includes(table),
    ),
  run: ({ store }) => void store.update(record),
};

function record(tx: WriteTransaction): void {
  const idOf = ({ service, place }: DataWriter): string => `${service} ${place}`;
  const entries = new Map(
    dataWritersIn(tx).flatMap((entry) => (isOfLastingCopy(tx, entry) ? [[idOf(entry), entry]] : [])),
  );
  for (const service of tx.list('service'))
    for (const { place, isAlone } of usesOf(tx, service)) {
      const name = serviceName(service);
      const claims = keyOf(place) === place.volume ? writtenClaims(tx, name, place) : [];
      const data = claims.find((claim) => claim.kind === Kind.LOCAL && isSettled(claim))?.data;
      const entry = create(DataWriterSchema, { service: name, place: keyOf(place), data: data ?? '', isAlone });
      const known = entries.get(idOf(entry));
      if (known?.isAlone !== isAlone || (known.data === '' && data)) entries.set(idOf(entry), entry);
    }
  const all = [...entries.values()];
  const removed = all.filter(({ service }) => !tx.findByName('service', service));
  const dropped = new Set(removed.slice(0, Math.max(0, all.length - maximumEntries)));
  tx.setRows('writer', all.filter((entry) => !dropped.has(entry)).slice(0, maximumEntries));
}

const writtenClaims = (tx: ReadTransaction, service: string, { volume }: DataPlace): VolumeClaim[] =>
  claimsIn(tx)
    .ofVolume(volume)
    .filter((claim) => claim.service === service && isCurrent(claim) && isWriter(claim));

/** @returns the data of which it is known whether several of the service's slots write to one copy. */
function usesOf(tx: ReadTransaction, service: Service): { place: DataPlace; isAlone: boolean }[] {
  const { mode, task } = service.spec ?? {};
  if (mode?.case !== 'replicated' || mountsOf(task).length === 0) return [];
  const started = new Set(tx.tasksByService(service.id).flatMap((each) => (hasRun(each) ? each.slot : [])));
  const held = holdersOf(tx, [service])
    .filter(({ slot }) => started.has(slot))
    .flatMap((holder) => placesOf(tx, holder).map((place) => ({ ...holder, place })));
  // An earlier release may have scaled it away.
  if (mode.value.replicas === 0n)
    return placesOf(tx, { service, slot: 1n, spec: task })
      .filter((place) => writtenClaims(tx, serviceName(service), place).length === 1)
      .map((place) => ({ place, isAlone: true }));
  // The replicas of a first deployment start one by one, and `service scale` does not change the file.
  const replicas = writerOf({ service, slot: 1n }).declaration?.replicas ?? Number(mode.value.replicas);
  const isComplete = new Set(held.map(({ slot }) => slot)).size >= replicas;
  return [...Map.groupBy(held, ({ place }) => keyOf(place)).values()].flatMap((users) => {
    const isShared = users.some((one) =>
      users.some(
        (other) =>
          one.slot !== other.slot &&
          overlaps(one.place, other.place) &&
          (one.place.reach !== 'node' || one.nodeId === other.nodeId),
      ),
    );
    return users[0] && (isShared || isComplete) ? { place: users[0].place, isAlone: !isShared } : [];
  });
}
