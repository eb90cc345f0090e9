/** Brings the claims on a node and the identities on its disk into line. Neither overrules the other: a disagreement stays. */
import { isRetired, type VolumeIdentity } from '../../../base/containers/volume-identity.ts';
import { hasFeature, newObjectId } from '../../../base/index.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory, NodeVolume, VolumeOrder } from '../../rpc/index.ts';
import { checkCopy, isSharedStorage } from '../../spec/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { isOnNode } from '../model/tasks.ts';
import { anonymousClaims, isUnmounted } from './adoption.ts';
import { decision } from './cases.ts';
import {
  claimsIn,
  hows,
  isCurrent,
  isOrdered,
  isPath,
  isStale,
  isUndecided,
  isWriter,
  Kind,
  kinds,
  moveOf,
  Need,
  State,
  slotName,
  unknownUser,
  unseenUser,
  writeClaims,
} from './claims.ts';
import { copyIn, wasRemoved } from './copies.ts';
import { policyOf } from './data.ts';
import { noteAnswer } from './roll-call.ts';
import { strayClaims } from './strays.ts';

export type Mark = Extract<VolumeOrder, { op: 'mark' }>;

/** A claim, and the answer of its node. */
interface Facts {
  readonly tx: ReadTransaction;
  readonly claim: VolumeClaim;
  readonly inventory: Inventory;
  readonly copy: NodeVolume | undefined;
  readonly identity: VolumeIdentity | undefined;
  /** False for a node of 0.3.0. */
  readonly hasIdentities: boolean;
}

/** Without `claim`, the store forgets the copy. `mark` is the identity that the disk should get. */
interface Correction {
  readonly claim?: VolumeClaim;
  readonly mark?: VolumeIdentity;
}
const forget: Correction = {};

/** @param before the claims when the node was asked. It may have answered too early for others. @returns the changes for its disk. */
export function correctClaims(
  tx: WriteTransaction,
  nodeId: string,
  inventory: Inventory,
  before: ReadonlySet<VolumeClaim>,
): Mark[] {
  const uncorrected = claimsIn(tx);
  const hasIdentities = hasFeature(tx.get('node', nodeId) ?? {}, 'volume-identity');
  const isOpen = (claim: VolumeClaim): boolean => before.has(claim) && !moveOf(tx, claim.volume, nodeId);
  const marks = new Map<string, Mark>();
  const corrected = uncorrected.all.flatMap((stored) => {
    if (!isOpen(stored)) return stored;
    if (stored.nodeId !== nodeId) return withoutFalseAlarm(stored, nodeId, inventory);
    const { volume } = stored;
    const copy = copyIn(inventory, volume);
    const facts = {
      tx,
      claim: withDetails(tx, stored, copy),
      inventory,
      copy,
      identity: copy?.identity,
      hasIdentities,
    };
    const { claim, mark } = correctionOf(facts);
    // The mark of a reader or a job yields to any other.
    if (mark && !(marks.has(volume) && isCurrent(stored) && !isOwner(stored)))
      marks.set(volume, { op: 'mark', volume, before: copy?.identity, after: mark });
    return claim ?? [];
  });
  const unsure = new Set(uncorrected.ofNode(nodeId).flatMap((claim) => (isOpen(claim) ? [] : claim.volume)));
  writeClaims(tx, corrected);
  const strays = inventory.volumes.flatMap((copy) =>
    unsure.has(copy.name) ? [] : strayClaims(tx, nodeId, copy, uncorrected),
  );
  writeClaims(tx, [...claimsIn(tx).all, ...strays]);
  writeClaims(tx, [...claimsIn(tx).all, ...anonymousClaims(tx, nodeId, inventory)]);
  const isComplete = [...unsure].every((volume) => moveOf(tx, volume, nodeId));
  if (isComplete) noteAnswer(tx, nodeId, inventory);
  return [...marks.values()];
}

/** The doctor warns that a claim's volume was created beside one on this node. That ends if the node has no such data. */
function withoutFalseAlarm(claim: VolumeClaim, nodeId: string, inventory: Inventory): VolumeClaim {
  if (!claim.beside.includes(nodeId)) return claim;
  const copy = copyIn(inventory, claim.volume);
  if (inventory.missingDisks?.[claim.volume] || (copy && !copy.isEmpty && !copy.identity?.successor)) return claim;
  return { ...claim, beside: claim.beside.filter((id) => id !== nodeId) };
}

/** Adds what earlier releases did not store, and what only the node knows. */
function withDetails(tx: ReadTransaction, claim: VolumeClaim, copy: NodeVolume | undefined): VolumeClaim {
  const userId = claim.userId || (tx.findByName('service', claim.service)?.id ?? unknownUser);
  if (!copy) return changed(claim, { userId });
  const isScratch = copy.kind === 'free' && !copy.plugin && !isSharedStorage(copy.options.type ?? '');
  return changed(claim, {
    userId,
    kind: kinds[copy.kind],
    plugin: copy.plugin ?? '',
    isScratch,
    target: copy.target ?? '',
  });
}

/** Only a plain volume on a node of 0.4.0 or later has an identity to compare. */
function correctionOf(facts: Facts): Correction {
  const { claim, copy, inventory, hasIdentities } = facts;
  if (isPath(claim.volume))
    return { claim: inventory.paths?.[claim.volume] === 'shared' ? changed(claim, { kind: Kind.FREE }) : claim };
  if (copy?.isEmpty && copy.identity?.data === claim.data && isUnmounted(facts.tx, claim)) return forget;
  if (claim.kind !== Kind.LOCAL) return copy || isInUse(facts) ? { claim } : forget;
  // The copy gets its identity when its node has been upgraded.
  if (copy && !hasIdentities) return { claim: claim.data === '' ? claim : changed(claim, { need: Need.CHOSEN }) };
  if (isCurrent(claim)) return ofCurrent(facts);
  const isUnused = isStale(claimsIn(facts.tx), claim.volume, claim.nodeId);
  return ofStale({ ...facts, isUnused, next: successorOf(facts.tx, claim) });
}

const ofCurrent = decision<Facts, Correction>(
  "What does a node's answer do to a current claim?",
  {
    // A backup may be from before the node's first answer, and the copy may have made way for another slot's since.
    'the claim learns the identity': ({ claim, identity }) =>
      identity && claim.data === '' && (isOfSuccessor(claim, identity) ? { claim } : settled(claim, identity)),
    // With a successor, the claim keeps its generation. So the copy that has replaced this one outranks it.
    'the disk has the claimed data': ({ claim, identity }) =>
      identity?.data === claim.data &&
      identity.generation >= claim.generation &&
      settled(claim, identity.successor ? claim : identity),
    // A restored store has forgotten that the user has reset the volume, or that the slot has failed over to other data.
    'the slot has made a newer copy in its place': ({ claim, identity }) =>
      identity?.owner === slotName(claim) &&
      identity.generation >= claim.generation &&
      !identity.successor &&
      settled(claim, identity),
    'the next task creates the copy': ({ claim }) => isOrdered(claim) && { claim },
    // The node's own check tells whether the claim outranks the disk.
    'the disk has yet to get the identity': ({ claim, copy, identity, inventory: { removals = [] } }) => {
      const verdict = checkCopy(claim, { exists: copy !== undefined, identity, removals }, newObjectId());
      const owner = isOwner(claim) && { owner: slotName(claim) };
      return 'identity' in verdict && { claim, mark: { ...verdict.identity, ...owner } };
    },
    'the user has removed the copy, and no service waits for it': (facts) =>
      isRemoved(facts) && !isInUse(facts) && !isAwaited(facts) && forget,
    // They are a backup that the user has restored.
    'the user has removed the copy, and put files into a new one': (facts) =>
      isRemoved(facts) && !isInUse(facts) && facts.copy?.isEmpty === false && !facts.identity && forget,
  },
  // The copy is missing, or another one. The claim stays, so the slot's task waits and says why.
  ({ claim }) => ({ claim }),
);

/** `isUnused`: no slot writes to the copy. `next`: the claim of the copy that has replaced it. */
type StaleFacts = Facts & { readonly isUnused: boolean; readonly next: VolumeClaim | undefined };

const ofStale = decision<StaleFacts, Correction>(
  "What does a node's answer do to any other claim?",
  {
    'the copy is gone, and nobody needs it': (facts) =>
      !facts.copy && (!isUndecided(facts.claim) || isRemoved(facts)) && forget,
    // In this case and the next, strays.ts judges the copy as one that the store does not know.
    'the disk has other data, or a later generation': ({ claim, copy, identity }) =>
      copy && claim.data !== '' && (identity?.data !== claim.data || identity.generation > claim.generation) && forget,
    'the copy is newer than its supposed successor': ({ claim, identity, next, isUnused }) =>
      identity &&
      next &&
      identity.generation > next.generation &&
      ['', next.data].includes(claim.data) &&
      claim.state !== State.NEWER &&
      isUnused &&
      forget,
    'the disk says what the claim says': ({ claim, identity }) =>
      identity && (isRetired(identity) || identity.successor?.how === hows[claim.state]) && settled(claim, identity),
    // A successor on its disk would stop that slot.
    'another slot writes to the copy': ({ claim, identity, isUnused }) =>
      identity && !isUnused && settled(claim, identity),
    'the disk has yet to name the successor': ({ claim, copy, identity, next, isUnused }) => {
      const how = hows[claim.state];
      if (!copy || !how || !next || !isUnused) return false;
      const generation = Math.max(next.generation, (identity?.generation ?? 0) + 1);
      const successor = { how, nodeId: next.nodeId, node: next.hostname, generation };
      return { claim, mark: { data: next.data, generation: 0, ...identity, successor } };
    },
  },
  // The data may come back with its disk, for example. The claim stays until the user decides.
  ({ claim }) => ({ claim }),
);

/** @returns the claim of the copy that has replaced a stale one, once its identity is known. */
export function successorOf(tx: ReadTransaction, stale: VolumeClaim): VolumeClaim | undefined {
  const others = claimsIn(tx)
    .ofVolume(stale.volume)
    .filter((claim) => isCurrent(claim) && claim.nodeId !== stale.nodeId);
  const next =
    others.find((claim) => slotName(claim) === slotName(stale)) ??
    others.find((claim) => claim.data === stale.data && claim.data !== '') ??
    others.find(isWriter) ??
    others[0];
  return next?.data ? next : undefined;
}

/** @returns the claim itself if nothing changes, so that the store is not written. */
function changed(claim: VolumeClaim, fields: Partial<VolumeClaim>): VolumeClaim {
  const isSame = Object.entries(fields).every(([key, value]) => claim[key as keyof VolumeClaim] === value);
  return isSame ? claim : { ...claim, ...fields };
}

/** All claims have to fit into one write of the store. */
const keptGenerations = 3;

function settled(claim: VolumeClaim, identity: VolumeIdentity): Correction {
  const earlier = isCurrent(claim) ? (identity.earlier ?? []).slice(-keptGenerations) : [];
  return {
    claim: changed(claim, {
      data: identity.data,
      generation: identity.generation,
      need: Need.EXISTING,
      ...(earlier.join() !== claim.earlier.join() && { earlier }),
      ...(claim.userId === unseenUser && { userId: unknownUser }),
    }),
  };
}

const isOfSuccessor = (claim: VolumeClaim, { generation, writers }: VolumeIdentity): boolean =>
  isOwner(claim) &&
  claim.generation > 0 &&
  generation > claim.generation &&
  writers?.[slotName(claim)] === undefined &&
  writers !== undefined;

const isOwner = (claim: VolumeClaim): boolean => isWriter(claim) && claim.service !== '';

function isRemoved({ claim, inventory, hasIdentities }: Facts): boolean {
  if (!hasIdentities) return true;
  // The task's start has given the copy an identity, so its removal has left a trace, even if the claim never learned it.
  if (claim.data === '' && claim.generation > 0)
    return (inventory.removals ?? []).some(({ name }) => name === claim.volume);
  return wasRemoved(claim, inventory);
}

const isInUse = ({ tx, claim }: Facts): boolean =>
  isCurrent(claim) &&
  tx
    .tasksByNode(claim.nodeId)
    .some((task) => isOnNode(task) && task.slot === claim.slot && task.serviceAnnotations?.name === claim.service);

/** @returns whether the service that has used the copy still exists, and waits for its data. */
function isAwaited({ tx, claim }: Facts): boolean {
  const service = tx.findByName('service', claim.service);
  return service?.id === claim.userId && policyOf(tx, service) !== 'follow';
}
