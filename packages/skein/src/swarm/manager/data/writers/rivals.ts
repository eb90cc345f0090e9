/** Applies the rule of one writer to the swarm's services and tasks. */
import type { Wait } from '../../../../base/containers/task-waits.ts';
import { declarationIn, skeinLabels } from '../../../../base/labels/index.ts';
import type { Service, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import { volumesLabel } from '../../../spec/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { createdMs, isOnNode, isWanted } from '../../model/tasks.ts';
import { describeVolume, Kind, nodeName, slotName } from '../claims.ts';
import { currentClaims, mountsOf, policyOf, type SlotSpec, serviceName, stackOf } from '../data.ts';
import { type DataPlace, overlaps, placesOf } from './places.ts';
import { hadAlone } from './record.ts';
import { asksToShare, type Objection, objectionTo, remedyFor, type Writer } from './rule.ts';

type Slot = Pick<SlotSpec, 'service' | 'slot'>;
/** A slot that has a task on a node, or is between two tasks. */
export type Holder = SlotSpec & { readonly nodeId: string };

export interface Conflict {
  readonly objection: Objection;
  readonly arriving: Writer;
  readonly present: Writer;
}

/** A slot that writes to the same data as the arriving one, although no file or label allows that. */
export interface Rival extends Conflict {
  readonly nodeId: string;
  /** Of the arriving slot. */
  readonly place: DataPlace;
  /** The arriving slot has to keep away. Otherwise the user gets a warning. */
  readonly isEnforced: boolean;
}

/** Stored services never change. */
const labelsRead = new WeakMap<Service, Omit<Writer, 'slot' | 'isSurplus'>>();

function programOf({ spec }: Service): Pick<Writer, 'program' | 'environment'> {
  const {
    image = '',
    command,
    args,
    env = [],
  } = spec?.task?.runtime.case === 'container' ? spec.task.runtime.value : {};
  return {
    program: JSON.stringify([image.replace(/(:[^/@]*)?(@.*)?$/, ''), command, args]),
    environment: JSON.stringify(env),
  };
}

function readLabels(service: Service): Omit<Writer, 'slot' | 'isSurplus'> {
  const labels = service.spec?.annotations?.labels ?? {};
  const declaration = declarationIn(labels);
  const value = skeinLabels.volumes.values.find((each) => each === labels[volumesLabel]);
  // Without the record, it is unknown whose label it is.
  const isShareImplied = value === 'share' && (declaration?.isShareImplied ?? skeinLabels.deployment.key in labels);
  return {
    service: serviceName(service),
    stack: stackOf(service) ?? '',
    ...programOf(service),
    deploymentId: service.deploymentId,
    wish: isShareImplied ? undefined : value,
    isShareImplied,
    declaration,
  };
}

export function writerOf({ service, slot }: Slot): Writer {
  const read = labelsRead.getOrInsertComputed(service, readLabels);
  const { mode } = service.spec ?? {};
  const declared = BigInt(read.declaration?.replicas ?? 1);
  // Scaling down may leave gaps between the slots' numbers.
  const isSurplus = mode?.case === 'replicated' && mode.value.replicas > declared && slot > declared;
  return { ...read, slot, isSurplus };
}

/** `share` keeps the users of a global plugin's volume on one node, so only the label `follow` lets several nodes write to it. */
export const isSpread = (service: Service, { reach }: Pick<DataPlace, 'reach'>): boolean =>
  reach === 'plugin' && writerOf({ service, slot: 1n }).wish === 'follow';

/** @returns whether only one slot of the service may write to a copy, whatever its file and the swarm's default say. */
export const staysAlone = (tx: ReadTransaction, service: Service, place: DataPlace): boolean =>
  !asksToShare(writerOf({ service, slot: 1n })) && !isSpread(service, place) && hadAlone(tx, service, place);

/** @returns whether the service is guarded for this form of data. Without a file's record, Skein cannot know who may use a server. */
export function isGuarded(tx: ReadTransaction, service: Service, { reach }: Pick<DataPlace, 'reach'>): boolean {
  const writer = writerOf({ service, slot: 1n });
  if (asksToShare(writer) || isSpread(service, { reach })) return false;
  if (writer.declaration) return true;
  return reach !== 'server' && policyOf(tx, service) === 'wait';
}

/** @returns whether each task of the service is meant to be the only one that writes to its copy. */
export function writesAlone(tx: ReadTransaction, service: Service, place: DataPlace): boolean {
  const writer = writerOf({ service, slot: 1n });
  const { mode } = service.spec ?? {};
  const replicas = writer.declaration?.replicas ?? (mode?.case === 'replicated' ? Number(mode.value.replicas) : 1);
  return !asksToShare(writer) && (replicas <= 1 || staysAlone(tx, service, place));
}

export const isExclusive = (tx: ReadTransaction, service: Service, place: DataPlace): boolean =>
  isGuarded(tx, service, place) || staysAlone(tx, service, place);

/** For plain volumes and those of global plugins, which `wait` guards. @returns why the slots cannot both write. */
export function conflictOn(tx: ReadTransaction, arriving: Slot, present: Slot): Conflict | undefined {
  const isEnforced = [arriving, present].some(
    ({ service }) => policyOf(tx, service) === 'wait' || isGuarded(tx, service, { reach: 'node' }),
  );
  const conflict = isEnforced ? conflictOf(arriving, present) : undefined;
  // `barredByWriters` keeps a renamed service away.
  return conflict?.objection === 'twin' || conflict?.objection === 'renamed' ? undefined : conflict;
}

export function conflictOf(slot: Slot, other: Slot): Conflict | undefined {
  const [arriving, present] = [writerOf(slot), writerOf(other)];
  const objection = objectionTo(arriving, present);
  return objection && { objection, arriving, present };
}

/** @returns whether a slot's old task has to stop before its new one starts, also with `start-first`. */
export const stopsFirst = (tx: ReadTransaction, slot: SlotSpec, volume: string): boolean =>
  policyOf(tx, slot.service) === 'wait' ||
  placesOf(tx, slot).some((place) => place.volume === volume && isExclusive(tx, slot.service, place));

/** @param where such as `volume data on node1`. */
export const explainConflict = (where: string, { objection, arriving, present }: Conflict): Wait => ({
  kind: 'second-writer',
  service: present.service,
  detail: `${where} belongs to ${slotName(present)}, and a second writer could destroy it: ${remedyFor(objection, arriving, present)}`,
});

export const whereIs = (tx: ReadTransaction, { place, nodeId }: Rival): string =>
  describeVolume(place.volume) + (place.reach === 'node' ? ` on ${nodeName(tx, nodeId)}` : '');

/** A slot holds the data of its last task until it is scaled away. Otherwise a rival would slip in at each restart. */
function holdersIn(tx: ReadTransaction, service: Service): Holder[] {
  const placed = tx
    .tasksByService(service.id)
    .filter((task) => task.nodeId !== '' && task.desiredState !== TaskState.REMOVE);
  const holding = (tasks: readonly Task[]): Task[] => {
    const present = tasks.filter((task) => isOnNode(task) && isWanted(task));
    return present.length > 0 ? present : tasks.toSorted((a, b) => createdMs(a) - createdMs(b)).slice(-1);
  };
  return [...Map.groupBy(placed, ({ slot }) => slot).values()]
    .flatMap(holding)
    .map(({ slot, spec, nodeId }) => ({ service, slot, spec, nodeId }));
}

export const hasMounts = ({ spec, previousSpec }: Service): boolean =>
  [spec, previousSpec].some((each) => mountsOf(each?.task).length > 0);

/** @returns the slots that may write to some data. */
export function holdersOf(tx: ReadTransaction, services: readonly Service[] = tx.list('service')): Holder[] {
  return services.filter(hasMounts).flatMap((service) => holdersIn(tx, service));
}

/** @returns whether the slot writes there already. Its next task then adds no writer. */
export function holds(tx: ReadTransaction, { service, slot }: Slot, place: DataPlace, nodeId?: string): boolean {
  // A move takes all writers along.
  const isMovedThere = currentClaims(tx, { service, slot }).some(
    (claim) => claim.kind === Kind.LOCAL && claim.volume === place.volume && claim.nodeId === nodeId,
  );
  const isAnyNode = nodeId === undefined || place.reach !== 'node' || isMovedThere;
  return holdersIn(tx, service).some(
    (holder) =>
      holder.slot === slot &&
      (isAnyNode || holder.nodeId === nodeId) &&
      placesOf(tx, holder).some((held) => overlaps(held, place)),
  );
}

export function rivalsOf(tx: ReadTransaction, slot: SlotSpec, holders: readonly Holder[]): Rival[] {
  const places = placesOf(tx, slot);
  const lone = places.filter((place) => staysAlone(tx, slot.service, place));
  return (places.length === 0 ? [] : holders).flatMap((holder) => {
    // The slot's service may have a spec that is not stored yet.
    const service = holder.service.id === slot.service.id ? slot.service : holder.service;
    const other = { service, slot: holder.slot };
    const conflict = conflictOf(slot, other);
    const isFellow = service === slot.service && holder.slot !== slot.slot;
    const held = conflict || (isFellow && lone.length > 0) ? placesOf(tx, holder) : [];
    const { nodeId } = holder;
    return places
      .filter((own) => held.some((each) => overlaps(own, each)))
      .flatMap((place): Rival | [] => {
        if (isFellow && lone.includes(place)) {
          const [arriving, present] = [writerOf(slot), writerOf(other)];
          return { objection: 'raised', arriving, present, nodeId, place, isEnforced: true };
        }
        const both = [slot.service, service];
        if (!conflict || both.every((each) => isSpread(each, place))) return [];
        const isEnforced = conflict.objection !== 'twin' && both.some((each) => isGuarded(tx, each, place));
        return { ...conflict, nodeId, place, isEnforced };
      });
  });
}

/** @returns why the slot cannot go to some nodes, by node. */
export function barredByWriters(tx: ReadTransaction, slot: SlotSpec | undefined): Map<string, Wait> {
  if (!slot || placesOf(tx, slot).length === 0) return new Map();
  const mayObject = (service: Service): boolean =>
    service.id === slot.service.id || [slot.service, service].some((each) => isGuarded(tx, each, { reach: 'node' }));
  return barredBy(tx, slot, rivalsOf(tx, slot, holdersOf(tx, tx.list('service').filter(mayObject))));
}

/** A renamed service keeps off all nodes: on another one, it would start without its data. */
function barredBy(tx: ReadTransaction, slot: SlotSpec, rivals: readonly Rival[]): Map<string, Wait> {
  const barred = new Map<string, Wait>();
  for (const rival of rivals) {
    const { place, nodeId, objection, isEnforced } = rival;
    if (!isEnforced || (place.reach === 'node' && barred.has(nodeId)) || holds(tx, slot, place, nodeId)) continue;
    const isEverywhere =
      place.reach !== 'node' || (['successor', 'renamed'].includes(objection) && !holds(tx, slot, place));
    const why = explainConflict(whereIs(tx, rival), rival);
    for (const id of isEverywhere ? tx.list('node').map((node) => node.id) : [nodeId]) barred.set(id, why);
  }
  return barred;
}
