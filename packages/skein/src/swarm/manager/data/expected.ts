/** Tells a node which copies a task may use, and tells the user if one of them is new. */

import { create } from '@bufbuild/protobuf';
import type { Wait } from '../../../base/containers/task-waits.ts';
import { isRetired, lastGeneration, type VolumeIdentity } from '../../../base/containers/volume-identity.ts';
import { hasFeature, newObjectId } from '../../../base/index.ts';
import {
  type ExpectedVolume,
  ExpectedVolumeSchema,
  type Task,
  type VolumeClaim,
} from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { askUser, decision } from './cases.ts';
import {
  claimsIn,
  claimsOn,
  isCurrent,
  isPath,
  isSettled,
  isStale,
  isWriter,
  Kind,
  Need,
  nextGeneration,
  nodeName,
  Role,
  State,
} from './claims.ts';
import { copiesOf, copyIn, generationsOf, type Inventories, wasRemoved } from './copies.ts';
import {
  currentClaims,
  type Datum,
  dataOf,
  kindOf,
  mountsOf,
  type SlotSpec,
  serviceName,
  waitsByDefault,
} from './data.ts';
import { hostsOf } from './guests.ts';
import { isSlot, type PlacedWith } from './users.ts';
import { stopsFirst } from './writers/rivals.ts';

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
  const own = currentClaims(tx, slot);
  const hosts = hostsOf(tx, slot, situation.placed, situation.inventories);
  return dataOf(tx, slot).flatMap((datum) => {
    const { volume, kind, role } = datum;
    const claim = own.find((each) => each.volume === volume);
    // No spec has asked to share an anonymous volume.
    const isExclusive = role === Role.WRITER && (stopsFirst(tx, slot, volume) || Boolean(claim?.serviceId));
    const isKept = claim?.nodeId === nodeId && claim.need === Need.EXISTING && claim.userId === slot.service.id;
    let copy: Copy = { need: isPath(volume) && isKept ? Need.EXISTING : Need.ANY };
    if (kind === Kind.LOCAL) copy = copyFor(copyFacts(situation, slot, datum, nodeId));
    // With `follow`, a reader leaves a writer whose node cannot run it.
    const away = hosts.flatMap((host) =>
      host.volume === volume && !host.nodeIds.includes(nodeId) ? host.nodeIds : [],
    );
    const beside = [...new Set([...(copy.beside ?? []), ...away])];
    return create(ExpectedVolumeSchema, { ...copy, beside, volume, role, isExclusive, target: claim?.target });
  });
}

/** The tasks of a global service have no claims. Their node knows whether it has had the volume. */
export function expectedOfGlobal(tx: ReadTransaction, { spec, serviceId }: Task, now: number): ExpectedVolume[] {
  if (!waitsByDefault(tx) || tx.get('service', serviceId)?.spec?.mode.case !== 'global') return [];
  return mountsOf(spec)
    .filter((mount) => kindOf(tx, mount) === Kind.LOCAL && !mount.readOnly && /^[\w.-]+$/.test(mount.source))
    .map(({ source: volume }) =>
      create(ExpectedVolumeSchema, { volume, need: Need.ANY, generation: nextGeneration(now, []) }),
    );
}

interface CopyFacts extends Datum {
  /** The slot's current claim, on any node. */
  readonly former: VolumeClaim | undefined;
  /** A current claim on this node's copy: the slot's own, or else another slot's. */
  readonly used: VolumeClaim | undefined;
  /** What a task that is placed on this node has been told to create or take over. */
  readonly ordered: ExpectedVolume | undefined;
  readonly hasAnswered: boolean;
  readonly exists: boolean;
  readonly identity: VolumeIdentity | undefined;
  /** The store or the disk says that another copy has replaced this one. */
  readonly isReplaced: boolean;
  readonly wasLeftBySlot: boolean;
  /** The generation that outranks all known ones. */
  readonly generation: number;
  /** For a copy that may lack the data: the nodes that may have it. */
  readonly beside: () => string[];
  readonly mayLackData: boolean;
}

function copyFacts(situation: Situation, slot: SlotSpec, datum: Datum, nodeId: string): CopyFacts {
  const { tx, inventories, placed, now } = situation;
  const [claims, { volume }] = [claimsIn(tx), datum];
  const [here, copy] = [claimsOn(tx, volume, nodeId), copyIn(inventories.get(nodeId), volume)];
  const former = claims.ofVolume(volume).find((claim) => isCurrent(claim) && isSlot(claim, slot));
  const isOld = isStale(claims, volume, nodeId);
  const users = isOld ? [] : here.filter(isCurrent);
  const orders = placed(volume).flatMap((user) => (user.nodeId === nodeId && user.expected) || []);
  return {
    ...datum,
    former,
    used: users.find((claim) => claim === former) ?? users[0],
    ordered: orders.find(({ need }) => need !== Need.EXISTING),
    hasAnswered: inventories.has(nodeId),
    exists: copy !== undefined,
    identity: copy?.identity,
    isReplaced: isOld || copy?.identity?.successor !== undefined,
    wasLeftBySlot: here.some((claim) => claim.state === State.LEFT && isSlot(claim, slot)),
    generation: nextGeneration(now, generationsOf(claims, inventories, volume)),
    // A writer that fails over knows where its data is, and its remark says so.
    beside: () => (former && isWriter(datum) ? [] : besideOf(situation, volume, nodeId)),
    mayLackData: copy?.isEmpty !== false,
  };
}

const sameAs = ({ data, generation, need, beside }: Required<Copy>): Copy => ({ data, generation, need, beside });
/** A writer's next copy continues its data, so that the generations of both copies can be compared. */
const nextData = (facts: CopyFacts): string => (isWriter(facts) && facts.former?.data) || newObjectId();
const newCopy = (facts: CopyFacts): Copy => ({
  data: nextData(facts),
  generation: facts.generation,
  need: Need.EMPTY,
  beside: facts.beside(),
});
const warningOf = ({ mayLackData, beside }: CopyFacts): Copy => (mayLackData ? { beside: beside() } : {});

const copyFor = decision<CopyFacts, Copy>(
  'Which copy does a task get on its node?',
  {
    'the slot returns to its own copy': ({ used, former }) =>
      used && used === former && { ...sameAs(used), beside: [] },
    // Tasks that go to one node together have to agree on their new copy.
    'another task is about to create it': ({ ordered, used, identity, former, beside }) =>
      ordered &&
      !used &&
      ordered.generation >= lastGeneration(identity) && {
        ...sameAs(ordered),
        // The other task may know where the data is, and so name no node. A slot without a claim needs that warning.
        ...(!former && ordered.need === Need.EMPTY && { beside: beside() }),
      },
    // The new generation is a trace on the disk, for a restored store that has forgotten the failover.
    'a writer fails over to a valid copy': ({ role, former, identity, isReplaced, used, generation }) =>
      role === Role.WRITER &&
      former &&
      identity &&
      !isReplaced &&
      (used ?? identity).data === identity.data && { data: identity.data, generation, need: Need.CHOSEN },
    'the slot joins the copy of another slot': ({ used }) => used && sameAs(used),
    // Its earlier data is better than none.
    'the slot fails over to a copy that it had left': (facts) =>
      facts.former &&
      facts.wasLeftBySlot &&
      facts.exists &&
      !isRetired(facts.identity) && { data: nextData(facts), generation: facts.generation, need: Need.CHOSEN },
    // The node keeps the stale copy under another name.
    'a stale copy is in the way': (facts) => facts.isReplaced && newCopy(facts),
    'the node has a valid copy without a claim': (facts) =>
      facts.identity && { data: facts.identity.data, generation: facts.identity.generation, ...warningOf(facts) },
    'the slot fails over to a node without a copy': (facts) => facts.former && facts.hasAnswered && newCopy(facts),
    // The node takes its valid copy, or creates one.
    'the slot is new, or the node has not answered': (facts) =>
      (!facts.former || !facts.hasAnswered) && { generation: facts.generation, need: Need.ANY, ...warningOf(facts) },
  },
  askUser,
);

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
  const nodeIds = new Set([
    ...claims.ofVolume(volume).flatMap((claim) => (isCurrent(claim) && claim.role !== Role.READER ? claim.nodeId : [])),
    ...copiesOf(inventories, volume).flatMap((copy) =>
      copy.identity?.successor || copy.kind !== 'local' ? [] : copy.nodeId,
    ),
    ...[...inventories].flatMap(([id, { missingDisks }]) => (missingDisks?.[volume] ? id : [])),
    ...tx.list('node').flatMap((node) => (hasFeature(node, 'volumes') && !inventories.has(node.id) ? node.id : [])),
  ]);
  return [...nodeIds]
    .filter((id) => id !== nodeId && !isEmpty(id) && !isStale(claims, volume, id))
    .slice(0, namedNodes);
}

/** @returns undefined unless the slot has left data on another node, or gets a new volume beside another of that name. */
export function remarkOf(
  { tx, inventories, placed }: Situation,
  slot: SlotSpec,
  nodeId: string,
  expected: readonly ExpectedVolume[],
): Wait | undefined {
  const claims = claimsIn(tx);
  const written = expected.flatMap(({ volume, role }) => (role === Role.READER ? [] : volume));
  const left = claims
    .ofSlot(serviceName(slot.service), slot.slot)
    .filter((claim) => claim.state !== State.GIVEN_UP && claim.nodeId !== nodeId && written.includes(claim.volume));
  // A task of the slot that has not started yet has no claim, but may write before this one replaces it.
  const starting = written.flatMap((volume) =>
    placed(volume)
      .filter((user) => isSlot(user, slot) && isWriter(user) && user.kind === Kind.LOCAL && user.nodeId !== nodeId)
      .map((user) => ({ volume, nodeId: user.nodeId })),
  );
  // The new name also ends the doctor's warning about the copy, which may have the only real data.
  const renamed = expected.filter(
    ({ volume, need }) => need === Need.EMPTY && claimsOn(tx, volume, nodeId).some(({ state }) => state === State.LEFT),
  );
  const isKnown = (volume: string, id: string): boolean =>
    inventories.has(id) || claims.ofVolume(volume).some((claim) => claim.nodeId === id);
  const remarks = [
    ...new Set([...left, ...starting].map((old) => `the old ${old.volume} is on ${nodeName(tx, old.nodeId)}`)),
    ...renamed.map(({ volume }) => `the old ${volume} stays on ${nodeName(tx, nodeId)} as ${volume}.replaced-ID`),
    ...expected.flatMap(({ volume, beside }) =>
      beside.map(
        (id) =>
          `${nodeName(tx, id)} ${isKnown(volume, id) ? 'has' : 'does not answer, and may have'} another volume ${volume}`,
      ),
    ),
  ];
  return remarks.length > 0 ? { kind: 'new-volume', detail: remarks.join(', ') } : undefined;
}
