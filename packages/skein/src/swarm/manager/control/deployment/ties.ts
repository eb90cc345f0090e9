/** Tells the user which services will not fail over, why, and how to change that. */
import type { VolumeCheck } from '../../../../base/engine-api/index.ts';
import type { Service } from '../../../../base/swarmkit/gen/objects_pb.js';
import { Mount_Type } from '../../../../base/swarmkit/gen/types_pb.js';
import { cacheLabel, volumesLabel } from '../../../spec/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { describeVolume, isPath } from '../../data/claims.ts';
import { copiesOf, type Inventories } from '../../data/copies.ts';
import { bindsOf, dataOf, mountsOf, policyOf, type SlotSpec, serviceName, shares, sourceOf } from '../../data/data.ts';
import { failoverLabel } from '../../data/failover.ts';
import { sharedWith } from '../../data/fellows.ts';
import { hasOnlyUnnamedData } from '../../data/leaving.ts';
import { satisfiesPlacement } from '../../model/tasks.ts';
import { isOnSharedStorage } from './sharing.ts';

/** More would not fit on a line. */
const namedTies = 3;

/** A tie keeps a service on its node. */
interface Tie {
  readonly text: string;
  /** This advice ends the tie, besides the remedies for all data. */
  readonly remedy?: string;
  /** The tie is that only one node has this path. Other ties are data. */
  readonly lonePath?: string;
}

const anonymous: Tie = { text: 'its anonymous volumes' };

/** @returns whether the spec shows such a volume. An image may have more. */
const keepsAnonymous = (service: Service): boolean =>
  shares(service) &&
  mountsOf(service.spec?.task).some(({ type, source }) => type === Mount_Type.VOLUME && source === '');

/** @returns whether the service could fail over, if it had no data. Otherwise a note would be noise. */
function couldFailOver(tx: ReadTransaction, service: Service): boolean {
  const { mode, annotations, task } = service.spec ?? {};
  return (
    mode?.case === 'replicated' &&
    annotations?.labels[failoverLabel] !== 'never' &&
    tx.list('node').filter((node) => satisfiesPlacement(node, task)).length > 1
  );
}

/** @returns the first slot, if the service has a choice of nodes but waits for its data. A scaled service has the same ties. */
const waitingSlot = (tx: ReadTransaction, service: Service | undefined): SlotSpec | undefined =>
  service && couldFailOver(tx, service) && policyOf(tx, service) !== 'follow'
    ? { service, slot: 1n, spec: service.spec?.task }
    : undefined;

function tiesOfSlot(tx: ReadTransaction, slot: SlotSpec, inventories: Inventories): Tie[] {
  const mounted = mountsOf(slot.spec).map((mount) => sourceOf(mount, slot));
  const data = (hasOnlyUnnamedData(tx, slot) ? [] : dataOf(tx, slot))
    .map(({ volume }) => volume)
    .filter((volume) => !isShared(inventories, volume));
  const ofData = data.map((volume): Tie => {
    const remedy = isPath(volume)
      ? 'mount a path that it only reads with :ro'
      : `label a disposable volume ${cacheLabel}=true`;
    return mounted.includes(volume) ? { text: describeVolume(volume), remedy } : anonymous;
  });
  // A service that only reads a directory stays with the one that writes it.
  const ofOthers = (data.length === 0 ? sharedWith(tx, slot.service) : []).map((volume) => ({
    text: describeVolume(volume),
  }));
  const ofFiles = bindsOf(slot)
    .filter((path) => !data.includes(path) && isOnOneNode(tx, slot, inventories, path))
    .map((lonePath) => ({ text: describeVolume(lonePath), lonePath }));
  return [...ofData, ...(keepsAnonymous(slot.service) ? [anonymous] : []), ...ofOthers, ...ofFiles];
}

/** A spec does not show that a path or an external volume is on shared storage. */
function isShared(inventories: Inventories, volume: string): boolean {
  const copies = copiesOf(inventories, volume);
  return isOnSharedStorage(inventories, volume) || (copies.length > 0 && copies.every(({ kind }) => kind === 'free'));
}

function isOnOneNode(tx: ReadTransaction, { spec }: SlotSpec, inventories: Inventories, path: string): boolean {
  const nodes = tx.list('node').filter((node) => satisfiesPlacement(node, spec));
  const others = nodes.map(({ id }) => inventories.get(id)?.paths?.[path]).filter((state) => state !== 'missing');
  return others.length === 1 && others[0] === 'filled';
}

function listOf(items: readonly string[]): string {
  const all = [...new Set(items)];
  return all.slice(0, namedTies).join(', ') + (all.length > namedTies ? ` and ${all.length - namedTies} more` : '');
}

function noteOf(service: Service, ties: readonly Tie[]): string {
  const paths = ties.flatMap(({ lonePath }) => lonePath ?? []);
  const choices = [
    ...new Set(ties.flatMap(({ remedy }) => remedy ?? [])),
    'use shared storage',
    `or label the service ${volumesLabel}=follow to start without the data`,
  ];
  const steps = [
    ...(paths.length < ties.length ? [choices.join(', ')] : []),
    ...(paths.length > 0 ? [`copy ${listOf(paths)} to the other nodes`] : []),
  ];
  return `Note: ${serviceName(service)} will not fail over, because it stays with ${listOf(ties.map(({ text }) => text))}. To change that, ${steps.join('. Also ')}`;
}

/** @returns undefined for a service that fails over, or has no other node anyway. */
export function tiesOf(
  tx: ReadTransaction,
  service: Service,
  inventories: Inventories,
): VolumeCheck['Ties'][number] | undefined {
  const slot = waitingSlot(tx, service);
  const ties = slot ? tiesOfSlot(tx, slot, inventories) : [];
  if (ties.length === 0) return undefined;
  const IsOfImage = !keepsAnonymous(service) && ties.every((tie) => tie === anonymous);
  return { Service: serviceName(service), Note: noteOf(service, ties), IsOfImage };
}

/** @returns whether the nodes have to be asked for `newTieNote`. */
export function mayGainTie(tx: ReadTransaction, service: Service, before: Service | undefined): boolean {
  const [now = [], earlier = []] = [service, before].map((each) => {
    const slot = waitingSlot(tx, each);
    return slot && [...bindsOf(slot), ...tiesOfSlot(tx, slot, new Map()).map(({ text }) => text)];
  });
  return now.some((tie) => !earlier.includes(tie));
}

/** @returns the note, unless the service had all its ties before. */
export function newTieNote(
  tx: ReadTransaction,
  service: Service,
  before: Service | undefined,
  inventories: Inventories,
): string | undefined {
  const [now = [], earlier = []] = [service, before].map((each) => {
    const slot = waitingSlot(tx, each);
    return slot && tiesOfSlot(tx, slot, inventories);
  });
  return now.some(({ text }) => !earlier.some((tie) => tie.text === text)) ? noteOf(service, now) : undefined;
}
