/** Tells the user of writers that no file or label allows: in the command that adds one, and in the doctor. */
import type { Service } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { UpdateConfig_UpdateOrder } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { describeVolume, Role, slotName } from '../data/claims.ts';
import type { Inventories } from '../data/copies.ts';
import { dataOf, policyOf, type SlotSpec, serviceName, slotSpecOf } from '../data/data.ts';
import { placesOf } from '../data/writers/places.ts';
import {
  type Holder,
  holdersOf,
  holds,
  isExclusive,
  type Rival,
  rivalsOf,
  whereIs,
  writerOf,
} from '../data/writers/rivals.ts';
import { remedyFor, wayToShare } from '../data/writers/rule.ts';
import { isServing } from '../model/tasks.ts';
import { answersIn, DryRun } from '../placement/dry-run.ts';
import { serviceOf, slotsOf } from '../placement/planned.ts';

export function orderWarning(tx: ReadTransaction, spec: ServiceSpec | undefined): string | undefined {
  const startsFirst = [spec?.update, spec?.rollback].some(
    (each) => each?.order === UpdateConfig_UpdateOrder.START_FIRST,
  );
  if (!spec || !startsFirst || spec.mode.case !== 'replicated') return undefined;
  const service = serviceOf(tx, spec);
  const slot = { service, slot: 1n, spec: spec.task };
  const places = placesOf(tx, slot);
  const tied = dataOf(tx, slot).find(({ role }) => role === Role.WRITER);
  const guarded = places.find((place) => isExclusive(tx, service, place));
  const exclusive = guarded ?? (policyOf(tx, service) === 'wait' ? tied : undefined);
  if (exclusive)
    return `WARNING: despite start-first, the old task of ${serviceName(service)} stops first, because ${describeVolume(exclusive.volume)} has one writer: to let both write, ${wayToShare([writerOf(slot)])}`;
  // The successor of a task with a plugin's volume always waits.
  const common = dataOf(tx, slot).length > 0 && places.find(({ reach }) => reach === 'node');
  if (!common) return undefined;
  return `WARNING: with start-first, two tasks of ${serviceName(service)} write to ${describeVolume(common.volume)} at once: for a database, use stop-first`;
}

/** @returns the slots to which the planned service gives data which they do not write yet, if another slot may be in their way. */
export function addedWriters(tx: ReadTransaction, service: Service): SlotSpec[] {
  const added = slotsOf(service).filter((slot) => placesOf(tx, slot).some((place) => !holds(tx, slot, place)));
  const others = [...holdersOf(tx), ...added.slice(0, 2).map((slot) => ({ ...slot, nodeId: '' }))];
  return added.some((slot) => rivalsOf(tx, slot, others).length > 0) ? added : [];
}

/** @returns a warning for the first slot that will wait for another writer, or write beside it. */
export function writerWarning(
  tx: ReadTransaction,
  service: Service,
  inventories: Inventories,
  now: number,
): string | undefined {
  const dryRun = new DryRun(tx, now, { services: [service] });
  const holders = holdersOf(tx);
  for (const slot of addedWriters(tx, service)) {
    const name = slotName(writerOf(slot));
    const rivals = rivalsOf(tx, slot, holders).filter(({ place, nodeId }) => !holds(tx, slot, place, nodeId));
    const choice = dryRun.schedule({ task: dryRun.taskOf(slot), answers: answersIn(inventories) });
    if ('ask' in choice) return undefined;
    if ('wait' in choice)
      return choice.wait.kind === 'second-writer' ? `WARNING: ${name} has to wait: ${choice.wait.detail}` : undefined;
    const nodeId = choice.load.node.id;
    const rival = rivals.find((each) => meets(each, nodeId));
    if (rival)
      return `WARNING: ${name} will write to ${whereIs(tx, rival)} beside ${slotName(rival.present)}, which destroys a database: ${adviceFor(rival)}`;
    holders.push({ ...slot, nodeId });
  }
  return undefined;
}

/** Tasks on any nodes may use a server or a plugin's volume, unless a file says otherwise. */
const meets = ({ place, nodeId, isEnforced }: Rival, node: string): boolean =>
  place.reach === 'node' ? nodeId === node : isEnforced;

/** For writers that no rule keeps apart. */
function adviceFor({ objection, arriving, present }: Rival): string {
  if (objection === 'twin' || objection === 'renamed') return remedyFor(objection, arriving, present);
  const isOneStack = arriving.stack !== '' && arriving.stack === present.stack;
  const limit = isOneStack
    ? 'to allow only the writers of the file, deploy it with "skein stack deploy"'
    : 'remove one of them, or give it another volume or path';
  return `${limit}. If both should write, ${wayToShare([arriving, present])}`;
}

export interface UndeclaredWriters {
  readonly service: string;
  readonly slots: readonly [string, string];
  /** Such as `volume data on node1`. */
  readonly where: string;
  readonly remedy: string;
}

/** @returns one pair of running tasks for each copy that has such writers. */
export function undeclaredWriters(tx: ReadTransaction): UndeclaredWriters[] {
  const running = tx.list('task').flatMap((task): Holder | [] => {
    const slot = isServing(task) ? slotSpecOf(tx, task) : undefined;
    return slot && placesOf(tx, slot).length > 0 ? { ...slot, nodeId: task.nodeId } : [];
  });
  const found = new Map<string, UndeclaredWriters>();
  for (const holder of running) {
    const isRemote = placesOf(tx, holder).some(({ reach }) => reach !== 'node');
    const near = isRemote ? running : running.filter(({ nodeId }) => nodeId === holder.nodeId);
    const rival = rivalsOf(tx, holder, near).find((each) => meets(each, holder.nodeId));
    if (!rival) continue;
    const { objection, arriving, present, isEnforced } = rival;
    const where = whereIs(tx, rival);
    const remedy = isEnforced ? remedyFor(objection, arriving, present) : adviceFor(rival);
    const [first = '', second = ''] = [arriving, present].map(slotName).sort();
    if (!found.has(where)) found.set(where, { service: arriving.service, slots: [first, second], where, remedy });
  }
  return [...found.values()];
}
