/** Brings the claims on a node and the identities on its disk into line. Neither overrules the other: a disagreement stays. */

import {
  isRetired,
  lastGeneration,
  type Successor,
  type VolumeIdentity,
} from '../../../base/containers/volume-identity.ts';
import { hasFeature, newObjectId } from '../../../base/index.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Inventory, NodeVolume, VolumeOrder } from '../../rpc/index.ts';
import { checkCopy } from '../../spec/index.ts';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { isOnNode, isWanted } from '../tasks.ts';
import { donorsOn } from './adoption.ts';
import {
  type Claims,
  claimsIn,
  isCurrent,
  isPath,
  isStale,
  Kind,
  kinds,
  moveOf,
  Need,
  newClaim,
  Role,
  State,
  slotName,
  writeClaims,
} from './claims.ts';
import { wasRemoved } from './copies.ts';
import { policyOf, serviceName, shares } from './data.ts';

export type Mark = Extract<VolumeOrder, { op: 'mark' }>;

/** The ID of a claim's last user, if an earlier release has made the claim and the service is gone. */
const unknownUser = 'removed';
const hows: Partial<Record<State, Successor['how']>> = {
  [State.MOVED]: 'moved',
  [State.GIVEN_UP]: 'assigned',
  [State.LEFT]: 'left',
};

/** @param before the claims when the node was asked. It may have answered too early for others. @returns the changes for its disk. */
export function correctClaims(
  tx: WriteTransaction,
  nodeId: string,
  inventory: Inventory,
  before: ReadonlySet<VolumeClaim>,
): Mark[] {
  const correction = new Correction(tx, nodeId, inventory);
  const { all } = claimsIn(tx);
  const isOpen = (claim: VolumeClaim): boolean => before.has(claim) && !moveOf(tx, claim.volume, nodeId);
  const unsure = new Set(all.flatMap((claim) => (claim.nodeId === nodeId && !isOpen(claim) ? claim.volume : [])));
  writeClaims(
    tx,
    all.flatMap((claim) => (isOpen(claim) ? correction.of(claim) : claim)),
  );
  const strays = inventory.volumes.flatMap((copy) => (unsure.has(copy.name) ? [] : correction.ofStray(copy)));
  writeClaims(tx, [...claimsIn(tx).all, ...strays, ...correction.ofAnonymous()]);
  return [...correction.marks.values()];
}

/** @returns the claim of the copy that has replaced a stale one, once its identity is known. */
export function successorOf(tx: ReadTransaction, stale: VolumeClaim): VolumeClaim | undefined {
  const others = claimsIn(tx)
    .ofVolume(stale.volume)
    .filter((claim) => isCurrent(claim) && claim.nodeId !== stale.nodeId);
  const next =
    others.find((claim) => slotName(claim) === slotName(stale)) ??
    others.find((claim) => claim.data === stale.data && claim.data !== '') ??
    others.find((claim) => claim.role === Role.WRITER) ??
    others[0];
  return next?.data ? next : undefined;
}

/** @returns the claim itself if nothing changes, so that the store is not written. */
function changed(claim: VolumeClaim, fields: Partial<VolumeClaim>): VolumeClaim {
  const isSame = Object.entries(fields).every(([key, value]) => claim[key as keyof VolumeClaim] === value);
  return isSame ? claim : { ...claim, ...fields };
}

class Correction {
  /** By volume. */
  readonly marks = new Map<string, Mark>();
  readonly #tx: WriteTransaction;
  readonly #nodeId: string;
  readonly #inventory: Inventory;
  readonly #copies: ReadonlyMap<string, NodeVolume>;
  readonly #hasIdentities: boolean;
  readonly #uncorrected: Claims;

  constructor(tx: WriteTransaction, nodeId: string, inventory: Inventory) {
    this.#tx = tx;
    this.#nodeId = nodeId;
    this.#inventory = inventory;
    this.#uncorrected = claimsIn(tx);
    this.#copies = new Map(inventory.volumes.map((volume) => [volume.name, volume]));
    this.#hasIdentities = hasFeature(tx.get('node', nodeId) ?? {}, 'volume-identity');
  }

  of(stored: VolumeClaim): VolumeClaim | [] {
    const { volume } = stored;
    const copy = this.#copies.get(volume);
    if (stored.nodeId !== this.#nodeId) {
      const isThere = copy && !copy.isEmpty && !copy.identity?.successor;
      if (isThere || !stored.beside.includes(this.#nodeId)) return stored;
      return { ...stored, beside: stored.beside.filter((id) => id !== this.#nodeId) };
    }
    const userId = stored.userId || (this.#tx.findByName('service', stored.service)?.id ?? unknownUser);
    const claim = changed(stored, { userId, ...(copy && { kind: kinds[copy.kind], plugin: copy.plugin ?? '' }) });
    if (isPath(volume))
      return this.#inventory.paths?.[volume] === 'shared' ? changed(claim, { kind: Kind.FREE }) : claim;
    if (claim.kind !== Kind.LOCAL) return copy || this.#isInUse(claim) ? claim : [];
    // The copy gets its identity when its node has been upgraded.
    if (copy && !this.#hasIdentities) return claim.data === '' ? claim : changed(claim, { need: Need.CHOSEN });
    return isCurrent(claim) ? this.#ofCurrent(claim, copy) : this.#ofStale(claim, copy);
  }

  #ofCurrent(claim: VolumeClaim, copy: NodeVolume | undefined): VolumeClaim | [] {
    const identity = copy?.identity;
    if (identity && (claim.data === '' || (identity.data === claim.data && identity.generation >= claim.generation))) {
      const generation = identity.successor && claim.data !== '' ? claim.generation : identity.generation;
      return changed(claim, { data: identity.data, generation, need: Need.EXISTING });
    }
    // The first task creates these.
    if (claim.need === Need.EMPTY || claim.need === Need.ANY) return claim;
    const facts = { exists: copy !== undefined, identity, removals: this.#inventory.removals ?? [] };
    const verdict = checkCopy(claim, facts, newObjectId());
    if ('identity' in verdict) {
      const isOwner = claim.role === Role.WRITER && claim.service !== '';
      if (isOwner || !this.marks.has(claim.volume))
        this.#mark(claim.volume, identity, { ...verdict.identity, ...(isOwner && { owner: slotName(claim) }) });
      return claim;
    }
    const service = this.#tx.findByName('service', claim.service);
    const isAwaited = service?.id === claim.userId && policyOf(this.#tx, service) !== 'follow';
    // Files in a new volume are a backup that the user has restored.
    const isOver =
      this.#wasRemoved(claim) && !this.#isInUse(claim) && (!isAwaited || (copy && !copy.isEmpty && !identity));
    return isOver ? [] : claim;
  }

  #ofStale(claim: VolumeClaim, copy: NodeVolume | undefined): VolumeClaim | [] {
    // The data may come back with its disk, and nobody has decided about it yet.
    const isUndecided = claim.state === State.LEFT || claim.state === State.NEWER;
    if (!copy) return isUndecided && !this.#wasRemoved(claim) ? claim : [];
    const { identity } = copy;
    const next = successorOf(this.#tx, claim);
    const outranks =
      identity && next && identity.generation > next.generation && (claim.data === '' || claim.data === next.data);
    const isOther =
      (outranks && claim.state !== State.NEWER && isStale(claimsIn(this.#tx), claim.volume, this.#nodeId)) ||
      (claim.data !== '' && (identity?.data !== claim.data || identity.generation > claim.generation));
    if (isOther) return [];
    const how = hows[claim.state];
    const isMarked = isRetired(identity) || identity?.successor?.how === how;
    if (identity && (isMarked || !isStale(claimsIn(this.#tx), claim.volume, this.#nodeId)))
      return changed(claim, { data: identity.data, generation: identity.generation, need: Need.EXISTING });
    if (how && next && isStale(claimsIn(this.#tx), claim.volume, this.#nodeId)) {
      const generation = Math.max(next.generation, (identity?.generation ?? 0) + 1);
      const successor = { how, nodeId: next.nodeId, node: next.hostname, generation };
      this.#mark(claim.volume, identity, { data: next.data, generation: 0, ...identity, successor });
    }
    return claim;
  }

  /** @returns claims for a copy of a slot's data that the store does not know. */
  ofStray({ name: volume, identity }: NodeVolume): VolumeClaim[] {
    const tx = this.#tx;
    if (!identity || moveOf(tx, volume, this.#nodeId)) return [];
    const { data, generation } = identity;
    const claims = claimsIn(tx).ofVolume(volume);
    const isExpected = tx
      .tasksByNode(this.#nodeId)
      .some(
        (task) =>
          isOnNode(task) &&
          task.expectedVolumes.some((each) => each.volume === volume && each.generation === generation),
      );
    const isExplained = claims.some(
      (claim) =>
        claim.nodeId === this.#nodeId && (claim.data === '' || claim.data === data || claim.need === Need.EMPTY),
    );
    const current = claims.filter((claim) => isCurrent(claim) && claim.data === data);
    // In a generation that the store has forgotten, the owner may have joined the copy of another slot.
    const isRemembered = this.#uncorrected
      .ofVolume(volume)
      .some((claim) => claim.nodeId === this.#nodeId && claim.generation >= generation);
    if (isExpected || (isExplained && isRemembered)) return [];
    const common = { volume, nodeId: this.#nodeId, data, generation };
    const ofOwner = claims.filter(
      (claim) =>
        isCurrent(claim) && claim.data !== '' && claim.nodeId !== this.#nodeId && slotName(claim) === identity.owner,
    );
    const related = isExplained ? ofOwner : [...current, ...ofOwner];
    const [first] = related;
    // One claim stops all slots of the same data. The owner may have come from other data.
    const older = related.filter((claim) => claim.generation < generation);
    const outdated = older.filter((claim, index) => index === 0 || claim.data !== data);
    if (outdated.length > 0)
      return outdated.map(({ service, slot }) => newClaim(tx, { ...common, state: State.NEWER, service, slot }));
    if (isExplained || !first || identity.successor || lastGeneration(identity) === first.generation) return [];
    return [
      newClaim(tx, { ...common, state: State.LEFT, need: Need.CHOSEN, service: first.service, slot: first.slot }),
    ];
  }

  /** Only the node knows the volumes of an image. */
  ofAnonymous(): VolumeClaim[] {
    const [tx, nodeId] = [this.#tx, this.#nodeId];
    const owners = [...tx.tasksByNode(nodeId).filter(isWanted), ...donorsOn(tx, nodeId)];
    return this.#inventory.volumes.flatMap(({ name: volume, slot: label }) => {
      const task = label && owners.find((each) => `${each.serviceId}.${each.slot}` === label);
      const service = task && tx.get('service', task.serviceId);
      if (!task || !service || !shares(service) || claimsIn(tx).ofVolume(volume).some(isCurrent)) return [];
      const { id } = service;
      return newClaim(tx, {
        volume,
        nodeId,
        service: serviceName(service),
        slot: task.slot,
        serviceId: id,
        userId: id,
      });
    });
  }

  #mark(volume: string, before: VolumeIdentity | undefined, after: VolumeIdentity): void {
    this.marks.set(volume, { op: 'mark', volume, before, after });
  }

  #wasRemoved(claim: VolumeClaim): boolean {
    return !this.#hasIdentities || wasRemoved(claim, this.#inventory);
  }

  #isInUse(claim: VolumeClaim): boolean {
    const tasks = isCurrent(claim) ? this.#tx.tasksByNode(this.#nodeId) : [];
    return tasks.some(
      (task) => isOnNode(task) && task.slot === claim.slot && task.serviceAnnotations?.name === claim.service,
    );
  }
}
