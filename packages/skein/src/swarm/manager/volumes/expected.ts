/** Tells a node which copies a task may use, and explains it if the node's disk disagrees. */
import { create } from '@bufbuild/protobuf';
import { isRetired, lastGeneration } from '../../../base/containers/volume-identity.ts';
import { hasFeature, newObjectId } from '../../../base/index.ts';
import {
  type ExpectedVolume,
  ExpectedVolumeSchema,
  type Task,
  type VolumeClaim,
} from '../../../base/swarmkit/gen/objects_pb.js';
import { checkCopy, type Expected, type Refusal } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { hasDefault } from '../defaults.ts';
import { newVolume } from '../tasks.ts';
import {
  claimsIn,
  isCurrent,
  isPath,
  isSettled,
  isStale,
  Kind,
  Need,
  newerThan,
  nextGeneration,
  nodeName,
  Role,
  State,
} from './claims.ts';
import { copiesOf, copyIn, generationsOf, type Inventories, unseenSuccessor, wasRemoved } from './copies.ts';
import { type Datum, dataOf, kindOf, mountsOf, policyOf, type SlotSpec, serviceName } from './data.ts';
import { isSlot, ownersOf, type PlacedWith } from './users.ts';

/** More names would not help. */
const namedNodes = 3;

type Copy = Partial<Pick<ExpectedVolume, 'data' | 'generation' | 'need' | 'beside'>>;

export interface Situation {
  readonly tx: ReadTransaction;
  readonly inventories: Inventories;
  readonly placed: PlacedWith;
  /** Milliseconds since the epoch. */
  readonly now: number;
}

export function expectedOn(situation: Situation, slot: SlotSpec, nodeId: string): ExpectedVolume[] {
  const { tx } = situation;
  const own = claimsIn(tx).ofSlot(serviceName(slot.service), slot.slot).filter(isCurrent);
  return dataOf(tx, slot).flatMap((datum) => {
    const { volume, kind, role } = datum;
    const claim = own.find((each) => each.volume === volume);
    // No spec has asked to share an anonymous volume.
    const isExclusive = role === Role.WRITER && (policyOf(tx, slot.service) === 'wait' || Boolean(claim?.serviceId));
    const isKept = claim?.nodeId === nodeId && claim.need === Need.EXISTING && claim.userId === slot.service.id;
    let copy: Copy = { need: isPath(volume) && isKept ? Need.EXISTING : Need.ANY };
    if (kind === Kind.LOCAL) copy = copyFor(situation, slot, datum, nodeId);
    return create(ExpectedVolumeSchema, { ...copy, volume, role, isExclusive });
  });
}

/** The tasks of a global service have no claims. Their node knows whether it has had the volume. */
export function expectedOfGlobal(tx: ReadTransaction, { spec, serviceId }: Task, now: number): ExpectedVolume[] {
  if (!hasDefault(tx, 'volumes') || tx.get('service', serviceId)?.spec?.mode.case !== 'global') return [];
  return mountsOf(spec)
    .filter((mount) => kindOf(tx, mount) === Kind.LOCAL && !mount.readOnly && /^[\w.-]+$/.test(mount.source))
    .map(({ source: volume }) =>
      create(ExpectedVolumeSchema, { volume, need: Need.ANY, generation: nextGeneration(now, []) }),
    );
}

function copyFor(situation: Situation, slot: SlotSpec, { volume, role }: Datum, nodeId: string): Copy {
  const { tx, inventories, now } = situation;
  const claims = claimsIn(tx);
  const all = claims.ofVolume(volume);
  const isOld = isStale(claims, volume, nodeId);
  const here = all.filter((claim) => claim.nodeId === nodeId && isCurrent(claim) && !isOld);
  const used = here.find((claim) => isSlot(claim, slot)) ?? here[0];
  const copy = copyIn(inventories.get(nodeId), volume);
  const identity = copy?.identity;
  const generation = nextGeneration(now, generationsOf(claims, inventories, volume));
  const former = all.find((claim) => isCurrent(claim) && isSlot(claim, slot));
  // Tasks that fail over to one node together have to agree on their new copy.
  const ordered = situation
    .placed(volume)
    .find((user) => user.nodeId === nodeId && (user.expected?.need ?? Need.EXISTING) !== Need.EXISTING)?.expected;
  if (ordered && !used && ordered.generation >= lastGeneration(identity))
    return { data: ordered.data, generation: ordered.generation, need: ordered.need, beside: ordered.beside };
  const isValid = identity && !identity.successor && !isOld && (!used || used.data === identity.data);
  // Also a failover to another slot's copy has to leave a trace on the disk.
  if (isValid && role === Role.WRITER && former && former !== used)
    return { data: identity.data, generation, need: Need.CHOSEN };
  if (used)
    return {
      data: used.data,
      generation: used.generation,
      need: used.need,
      beside: used === former ? [] : used.beside,
    };
  const unseen = unseenSuccessor(claims, inventories, volume);
  if (unseen?.nodeId === nodeId) return { data: unseen.data, generation: unseen.generation };
  const data = (role === Role.WRITER && former?.data) || newObjectId();
  const hasLeft = all.some((claim) => claim.nodeId === nodeId && claim.state === State.LEFT && isSlot(claim, slot));
  if (former && hasLeft && copy && !isRetired(identity)) return { data, generation, need: Need.CHOSEN };
  const beside = former && role === Role.WRITER ? [] : besideOf(situation, volume, nodeId);
  if (isOld || identity?.successor) return { data, generation, need: Need.EMPTY, beside };
  const mayBeElsewhere = copy?.isEmpty !== false || unseen !== undefined;
  if (identity) return { data: identity.data, generation: identity.generation, ...(mayBeElsewhere && { beside }) };
  if (former && inventories.has(nodeId)) return { data, generation, need: Need.EMPTY, beside };
  return { generation, need: Need.ANY, ...(mayBeElsewhere && { beside }) };
}

/** @returns the other nodes that have a volume of this name, and then those that could not be asked. */
function besideOf({ tx, inventories }: Situation, volume: string, nodeId: string): string[] {
  const claims = claimsIn(tx);
  const isEmpty = (id: string): boolean => {
    const copy = copyIn(inventories.get(id), volume);
    // An empty volume may stand in for one whose disk is missing.
    const isLost = (claim: VolumeClaim): boolean =>
      claim.nodeId === id &&
      isSettled(claim) &&
      claim.data !== copy?.identity?.data &&
      !wasRemoved(claim, inventories.get(id));
    return copy?.isEmpty === true && !claims.ofVolume(volume).some(isLost);
  };
  const unseen = unseenSuccessor(claims, inventories, volume);
  const nodeIds = new Set([
    ...claims.ofVolume(volume).flatMap((claim) => (isCurrent(claim) && claim.role !== Role.READER ? claim.nodeId : [])),
    ...copiesOf(inventories, volume).flatMap((copy) =>
      copy.identity?.successor || copy.kind !== 'local' ? [] : copy.nodeId,
    ),
    ...(unseen && !inventories.has(unseen.nodeId) ? [unseen.nodeId] : []),
    ...tx.list('node').flatMap((node) => (hasFeature(node, 'volumes') && !inventories.has(node.id) ? node.id : [])),
  ]);
  return [...nodeIds]
    .filter((id) => id !== nodeId && !isEmpty(id) && !isStale(claims, volume, id))
    .slice(0, namedNodes);
}

/** @returns '' unless the slot has left data on another node, or gets a new volume beside another of that name. */
export function remarkOf(
  { tx, inventories }: Situation,
  slot: SlotSpec,
  nodeId: string,
  expected: readonly ExpectedVolume[],
): string {
  const claims = claimsIn(tx);
  const written = expected.flatMap(({ volume, role }) => (role === Role.READER ? [] : volume));
  const left = claims
    .ofSlot(serviceName(slot.service), slot.slot)
    .filter((claim) => claim.state !== State.GIVEN_UP && claim.nodeId !== nodeId && written.includes(claim.volume));
  const unclaimed = expected.flatMap(({ volume, beside }) =>
    ownersOf(tx, volume, inventories)
      .filter((owner) => isSlot(owner, slot) && ![nodeId, ...beside].includes(owner.nodeId))
      .map((owner) => ({ ...owner, volume })),
  );
  const isKnown = (volume: string, id: string): boolean =>
    inventories.has(id) || claims.ofVolume(volume).some((claim) => claim.nodeId === id);
  const remarks = [
    ...[...left, ...unclaimed].map((old) => `the old ${old.volume} is on ${nodeName(tx, old.nodeId)}`),
    ...expected.flatMap(({ volume, beside }) =>
      beside.map(
        (id) =>
          `${nodeName(tx, id)} ${isKnown(volume, id) ? 'has' : 'does not answer, and may have'} another volume ${volume}`,
      ),
    ),
  ];
  return remarks.length > 0 ? newVolume + remarks.join(', ') : '';
}

/** @returns why the node would not start a task with these volumes, and what the user can do. */
export function disagreementOf(
  { tx, inventories }: Pick<Situation, 'tx' | 'inventories'>,
  volumes: readonly Expected[],
  nodeId: string,
): Refusal | undefined {
  const inventory = inventories.get(nodeId);
  const node = tx.get('node', nodeId);
  const name = nodeName(tx, nodeId);
  for (const expected of volumes) {
    const { volume } = expected;
    const newer = newerThan(claimsIn(tx), expected);
    const copy = copyIn(inventory, volume);
    let refusal: Refusal | undefined = newer && { fault: 'replaced', text: 'is not the newest copy' };
    if (
      !refusal &&
      inventory &&
      node &&
      hasFeature(node, 'volume-identity') &&
      !isPath(volume) &&
      (copy?.kind ?? 'local') === 'local'
    ) {
      const facts = { exists: copy !== undefined, identity: copy?.identity, removals: inventory.removals ?? [] };
      const verdict = checkCopy(expected, facts, '');
      if ('fault' in verdict) refusal = verdict;
    }
    if (isRival(tx, volume, nodeId)) refusal ??= { fault: 'lost', text: 'is newer than the copy that its service has' };
    if (!refusal) continue;
    const newest = newestOf(tx, inventories, expected);
    const remedy = remedyFor({ tx, inventories }, volume, nodeId, newest);
    return {
      fault: newest ? 'replaced' : refusal.fault,
      text: `volume ${volume} on ${name} ${refusal.text}: ${remedy}`,
    };
  }
  return undefined;
}

/** @returns whether a copy waits for the user's choice. One that another slot has written all along stays in use. */
function isRival(tx: ReadTransaction, volume: string, nodeId: string): boolean {
  const here = claimsIn(tx)
    .ofVolume(volume)
    .filter((claim) => claim.nodeId === nodeId);
  const written = here.flatMap((claim) => (isCurrent(claim) && claim.role === Role.WRITER ? claim.data : []));
  return here.some(({ state, data }) => state === State.NEWER && !written.includes(data));
}

/** A newer copy may have begun empty. So only one that a move or a user has put in this one's place is recommended. */
function remedyFor(
  { tx, inventories }: Pick<Situation, 'tx' | 'inventories'>,
  volume: string,
  nodeId: string,
  newest: string | undefined,
): string {
  const assign = (target: string): string => `"skein volume assign --from ${nodeName(tx, nodeId)} ${volume} ${target}"`;
  if (newest === undefined || newest === nodeId)
    return `mount its disk, or choose a copy or an imported backup with ${assign('NODE')}, or no data with its flag --empty`;
  // `assign` decides about all volumes of a slot at once.
  const claims = claimsIn(tx)
    .ofVolume(volume)
    .flatMap((claim) =>
      claim.nodeId === nodeId && isCurrent(claim) ? claimsIn(tx).ofSlot(claim.service, claim.slot) : [],
    );
  const isSplit = claims.some(
    (claim) => isCurrent(claim) && claim.kind === Kind.LOCAL && newestOf(tx, inventories, claim) !== newest,
  );
  const identity = copyIn(inventories.get(nodeId), volume)?.identity;
  const there = nodeName(tx, newest);
  const successor = identity?.successor?.nodeId === newest ? identity.successor : undefined;
  const choice = `compare them in "skein volume ls --cluster", and choose with ${assign('NODE')}`;
  // A move may have failed after it had sealed its source.
  const target = copyIn(inventories.get(newest), volume);
  if (successor && target && (target.identity?.generation ?? 0) < successor.generation)
    return `${there} has only an older one: ${choice}`;
  if (successor?.how === 'moved' && target && target.identity?.data !== identity?.data)
    return `${there} has another one of that name: ${choice}`;
  return isRetired(identity) && successor && !isSplit
    ? `the newest one is on ${there}: use it with ${assign(there)}, or name another node if that copy is lost for good`
    : `${there} has a newer one: ${choice}`;
}

/** @returns the node whose copy has followed the expected one, as far as the nodes and the store tell. */
function newestOf(tx: ReadTransaction, inventories: Inventories, expected: Expected): string | undefined {
  const places = copiesOf(inventories, expected.volume).flatMap(({ nodeId, identity }) =>
    identity && (identity.data === expected.data || expected.data === '')
      ? (identity.successor ?? { ...identity, nodeId })
      : [],
  );
  return [...places, newerThan(claimsIn(tx), expected) ?? []]
    .flat()
    .filter(({ generation }) => generation > expected.generation)
    .sort((a, b) => b.generation - a.generation)[0]?.nodeId;
}
