/** The swarm's record of where the slots' data is. It outlives services and nodes. */
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import type { Successor } from '../../../base/containers/volume-identity.ts';
import {
  VolumeClaim_Kind as Kind,
  VolumeClaim_Need as Need,
  VolumeMove_Phase as Phase,
  VolumeClaim_Role as Role,
  VolumeClaim_State as State,
  type VolumeClaim,
  VolumeClaimSchema,
  type VolumeMove,
} from '../../../base/swarmkit/gen/objects_pb.js';
import type { VolumeKind } from '../../spec/index.ts';
import type { ReadTransaction, StoreEvent, WriteTransaction } from '../../store/index.ts';

export { Kind, Need, Phase, Role, State };

/** About 1.3 MB. All of them fit into one transaction. */
export const maximumClaims = 6_000;

export const kinds: Readonly<Record<VolumeKind, Kind>> = { local: Kind.LOCAL, mounted: Kind.MOUNTED, free: Kind.FREE };

/** The disk of a replaced copy stores this word for each state of its claim. */
export const hows: Partial<Record<State, Successor['how']>> = {
  [State.MOVED]: 'moved',
  [State.GIVEN_UP]: 'assigned',
  [State.LEFT]: 'left',
};

/** Stands in for the ID of a claim's last user, if the store does not know that service. */
export const unknownUser = 'removed';
/** The same for a copy that only another copy's disk names. A move may have failed before that copy arrived. */
export const unseenUser = 'unseen';

/** @returns whether the event changes what the swarm knows about its data. */
export const concernsData = ({ table }: StoreEvent): boolean =>
  table === 'claim' || table === 'move' || table === 'writer' || table === 'restore';

export interface Claims {
  readonly all: readonly VolumeClaim[];
  ofSlot(service: string, slot: bigint): readonly VolumeClaim[];
  ofVolume(volume: string): readonly VolumeClaim[];
  ofNode(nodeId: string): readonly VolumeClaim[];
}

/** Stored lists never change. */
const indexes = new WeakMap<readonly VolumeClaim[], Claims>();

export const claimsIn = (tx: ReadTransaction): Claims => indexes.getOrInsertComputed(tx.rows('claim'), indexOf);

function indexOf(all: readonly VolumeClaim[]): Claims {
  const [bySlot, byVolume] = [Map.groupBy(all, slotName), Map.groupBy(all, ({ volume }) => volume)];
  const byNode = Map.groupBy(all, ({ nodeId }) => nodeId);
  return {
    all,
    ofSlot: (service, slot) => bySlot.get(slotName({ service, slot })) ?? [],
    ofVolume: (volume) => byVolume.get(volume) ?? [],
    ofNode: (nodeId) => byNode.get(nodeId) ?? [],
  };
}

/** @returns the claims on one node's copy. */
export const claimsOn = (tx: ReadTransaction, volume: string, nodeId: string): VolumeClaim[] =>
  claimsIn(tx)
    .ofVolume(volume)
    .filter((claim) => claim.nodeId === nodeId);

export const slotName = ({ service, slot }: Pick<VolumeClaim, 'service' | 'slot'>): string => `${service}.${slot}`;
export const isCurrent = ({ state }: VolumeClaim): boolean => state === State.CURRENT;
export const isWriter = ({ role }: Pick<VolumeClaim, 'role'>): boolean => role === Role.WRITER;
/** @returns whether the copy may have the only real data, although no slot uses it. */
export const isUndecided = ({ state }: VolumeClaim): boolean => state === State.LEFT || state === State.NEWER;
/** @returns whether the copy need not exist yet, because the next task may create it. */
export const isOrdered = ({ need }: Pick<VolumeClaim, 'need'>): boolean => need === Need.EMPTY || need === Need.ANY;
export const isPath = (volume: string): boolean => volume.startsWith('/');
export const describeVolume = (volume: string): string => `${isPath(volume) ? 'path' : 'volume'} ${volume}`;

/** @returns whether the node has shown that its disk agrees with the claim. */
export const isSettled = ({ data, need }: VolumeClaim): boolean => data !== '' && need === Need.EXISTING;

/** @returns whether docs/internals/volumes.md lists the claim's state. A later release may have stored another one. */
export const isLegal = ({ state, need }: VolumeClaim): boolean =>
  state === State.CURRENT ? need in Need : state in State && (need === Need.EXISTING || need === Need.CHOSEN);

/** Generations follow the clock, so that a decision also outranks those that a restored store has forgotten. */
export const nextGeneration = (now: number, known: readonly number[]): number =>
  known.reduce((next, generation) => Math.max(next, generation + 1), Math.floor(now));

/** @returns the claim for a copy that its slots give up. The node has yet to mark it. */
export const asStale = (claim: VolumeClaim, state: State): VolumeClaim => ({
  ...claim,
  state,
  data: isSettled(claim) ? claim.data : '',
  need: Need.CHOSEN,
  beside: [],
  earlier: [],
});

/** @returns the newest copy that the store had not known of, if that outranks this one. */
export function newerThan(
  claims: Claims,
  { volume, data, generation }: Pick<VolumeClaim, 'volume' | 'data' | 'generation'>,
): VolumeClaim | undefined {
  const all = claims.ofVolume(volume);
  const slots = all.filter((claim) => isCurrent(claim) && claim.data === data && data !== '').map(slotName);
  return all
    .filter((claim) => claim.state === State.NEWER && claim.generation > generation)
    .filter((claim) => claim.data === data || slots.includes(slotName(claim)))
    .sort((a, b) => b.generation - a.generation)[0];
}

/** A move that a restored store has forgotten leaves a sealed source without one. @returns whether that generation is in use. */
export const hasSuccessor = (claims: Claims, volume: string, generation: number): boolean =>
  claims
    .ofVolume(volume)
    .some((claim) => isCurrent(claim) && claim.userId !== unseenUser && claim.generation >= generation);

/** @returns whether the copy on a node was superseded, and no slot has written to it since. */
export function isStale(claims: Claims, volume: string, nodeId: string): boolean {
  const ofCopy = claims.ofVolume(volume).filter((claim) => claim.nodeId === nodeId);
  return !ofCopy.every(isCurrent) && !ofCopy.some((claim) => isCurrent(claim) && claim.role === Role.WRITER);
}

/** @returns the host name, also of a removed node that has data. */
export function nodeName(tx: ReadTransaction, nodeId: string): string {
  const known = tx.get('node', nodeId)?.description?.hostname;
  return known || claimsIn(tx).all.find((claim) => claim.nodeId === nodeId)?.hostname || nodeId;
}

export const nodeList = (tx: ReadTransaction, nodeIds: readonly string[]): string =>
  nodeIds
    .map((nodeId) => nodeName(tx, nodeId))
    .sort()
    .join(', ');

export function newClaim(
  tx: ReadTransaction,
  fields: Omit<MessageInitShape<typeof VolumeClaimSchema>, '$typeName'> & { nodeId: string },
): VolumeClaim {
  return create(VolumeClaimSchema, { ...fields, hostname: nodeName(tx, fields.nodeId) });
}

/** Once a slot's older copy is gone, there is nothing to choose. Its claim passes to the newest copy, whose node may be down. */
function withNewerInherited(before: Claims, claims: readonly VolumeClaim[]): VolumeClaim[] {
  return claims.flatMap((claim) => {
    if (claim.state !== State.NEWER) return claim;
    const isOlder = (each: VolumeClaim): boolean =>
      isCurrent(each) && each.volume === claim.volume && slotName(each) === slotName(claim);
    if (claims.some(isOlder)) return claim;
    const older = before.ofVolume(claim.volume).find(isOlder);
    // The older claim may lack an identity, by which `newerThan` finds the copies.
    const [own] = before
      .ofSlot(claim.service, claim.slot)
      .filter(({ volume, state }) => volume === claim.volume && state === State.NEWER)
      .sort((a, b) => b.generation - a.generation);
    if (!older || (newerThan(before, older) ?? own)?.nodeId !== claim.nodeId) return [];
    const { nodeId, hostname, data, generation } = claim;
    return { ...older, nodeId, hostname, data, generation, need: Need.EXISTING, beside: [], earlier: [] };
  });
}

/** Beyond the limit, the oldest ones of removed services go first. */
export function writeClaims(tx: WriteTransaction, wanted: readonly VolumeClaim[]): void {
  const claims = withNewerInherited(claimsIn(tx), wanted);
  const surplus = claims.length - maximumClaims;
  const dropped = new Set(
    surplus > 0 ? claims.filter(({ service }) => !tx.findByName('service', service)).slice(0, surplus) : [],
  );
  tx.setRows('claim', claims.filter((claim) => !dropped.has(claim)).slice(0, maximumClaims));
}

export const changeClaims = (
  tx: WriteTransaction,
  change: (claim: VolumeClaim) => VolumeClaim | readonly VolumeClaim[],
): void => writeClaims(tx, claimsIn(tx).all.flatMap(change));

export const movesIn = (tx: ReadTransaction): readonly VolumeMove[] => tx.rows('move');
export const copiedBy = ({ volumes, leftBehind }: VolumeMove): string[] =>
  volumes.filter((each) => !leftBehind.includes(each));
export const isUnderWay = ({ phase }: VolumeMove): boolean => phase < Phase.DONE;

/** @returns the move that is under way to or from a copy. */
export function moveOf(tx: ReadTransaction, volume: string, nodeId: string): VolumeMove | undefined {
  return movesIn(tx).find(
    (move) => isUnderWay(move) && move.volumes.includes(volume) && [move.from, move.to].includes(nodeId),
  );
}

/** Ended moves that are kept for their commands. */
const keptMoves = 20;

/** Changes a move. Nothing else writes the list. */
export function writeMove(tx: WriteTransaction, move: VolumeMove): void {
  const all = [...movesIn(tx).filter(({ id }) => id !== move.id), move];
  const ended = all.filter((each) => !isUnderWay(each)).slice(-keptMoves);
  tx.setRows('move', [...ended, ...all.filter(isUnderWay)]);
}
