/** Judges a *stray*: a copy with an identity that no claim describes. A restore of the managers leaves strays. */
import { lastGeneration, type VolumeIdentity } from '../../../base/containers/volume-identity.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { NodeVolume } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { isOnNode, isWanted } from '../model/tasks.ts';
import { decision } from './cases.ts';
import {
  type Claims,
  claimsIn,
  claimsOn,
  hows,
  isCurrent,
  isWriter,
  maximumClaims,
  moveOf,
  Need,
  newClaim,
  State,
  slotName,
  unknownUser,
  unseenUser,
} from './claims.ts';
import { unheardNodes } from './roll-call.ts';

interface Stray {
  readonly identity: VolumeIdentity;
  readonly isExpected: boolean;
  /** A claim on this node is about the same data. `isRemembered`: one had this generation before the node answered. */
  readonly isClaimed: boolean;
  readonly isRemembered: boolean;
  /** The current claims whose slots may have written this copy: those of the same data, and its owner's. */
  readonly related: readonly VolumeClaim[];
  /** The slot that the copy names, if that has no current claim for the volume. */
  readonly forgotten: Pick<VolumeClaim, 'service' | 'slot' | 'serviceId'> | undefined;
}
type Finding = Partial<Omit<VolumeClaim, '$typeName'>>;

/** @param uncorrected the claims before this answer of the node. */
export function strayClaims(
  tx: ReadTransaction,
  nodeId: string,
  { name: volume, identity, slot: label }: NodeVolume,
  uncorrected: Claims,
): VolumeClaim[] {
  if (!identity || moveOf(tx, volume, nodeId)) return [];
  const { data, generation } = identity;
  const current = claimsIn(tx).ofVolume(volume).filter(isCurrent);
  const isClaimed = claimsOn(tx, volume, nodeId).some(
    (each) => ['', data].includes(each.data) || each.need === Need.EMPTY,
  );
  const expected = tx
    .tasksByNode(nodeId)
    .flatMap((task) => (isOnNode(task) && isWanted(task) ? task.expectedVolumes : []));
  const findings = findingsOf({
    identity,
    isExpected: expected.some((each) => each.volume === volume && each.generation === generation),
    isClaimed,
    isRemembered: uncorrected
      .ofVolume(volume)
      .some((each) => each.nodeId === nodeId && each.userId !== unseenUser && each.generation >= generation),
    related: [
      ...current.filter((claim) => !isClaimed && claim.data === data),
      // In a generation that the store has forgotten, the owner may have joined the copy of another slot.
      ...current.filter(
        (claim) =>
          isWriter(claim) && claim.generation > 0 && claim.nodeId !== nodeId && slotName(claim) === identity.owner,
      ),
    ],
    forgotten: current.some((claim) => slotName(claim) === identity.owner) ? undefined : slotOf(identity.owner, label),
  });
  // At other times, a slot has no claim because the user has removed its copy.
  const mayBeForgotten = !isClaimed || unheardNodes(tx, volume).includes(nodeId);
  const ofWriters = writersClaims(tx, nodeId, volume, identity, findings).filter(
    ({ state }) => mayBeForgotten || state === State.NEWER,
  );
  // A copy that is newer for one slot must not be marked as replaced.
  const isNewer = ofWriters.some(({ state }) => state === State.NEWER);
  // At the limit, a new claim would push out another one, which the next answer brings back.
  const hasRoom = uncorrected.all.length < maximumClaims;
  return [...findings.filter(({ state }) => !isNewer || state !== State.LEFT), ...ofWriters]
    .filter(({ state }) => hasRoom || state === State.NEWER)
    .map((finding) => ({ ...newClaim(tx, { volume, nodeId, data, generation }), ...finding }));
}

/** Other slots than the owner may have joined the copy since the backup. @returns the claims that `findings` lack. */
function writersClaims(
  tx: ReadTransaction,
  nodeId: string,
  volume: string,
  { writers = {}, successor }: VolumeIdentity,
  findings: readonly Finding[],
): Finding[] {
  if (successor) return [];
  return Object.entries(writers).flatMap(([name, startedIn]): Finding | [] => {
    const slot = slotOf(name);
    const isFound = findings.some(
      (each) => each.state !== State.LEFT && each.service === slot?.service && each.slot === slot?.slot,
    );
    if (!slot || isFound) return [];
    const claims = claimsIn(tx)
      .ofSlot(slot.service, slot.slot)
      .filter((claim) => claim.volume === volume);
    const current = claims.find(isCurrent);
    if (claims.some((claim) => claim.nodeId === nodeId)) return [];
    if (!current) return { ...slot, userId: unknownUser, startedIn };
    // A slot that only reads now has gone to another service's data.
    return isWriter(current) && (current.startedIn || current.generation) < startedIn
      ? { ...slot, state: State.NEWER }
      : [];
  });
}

/** @param label `SERVICE_ID.SLOT` on a volume that stands for an anonymous one. */
function slotOf(name = '', label = ''): Stray['forgotten'] {
  const [, service, slot] = /^(.+)\.(\d+)$/.exec(name) ?? [];
  return service && slot ? { service, slot: BigInt(slot), serviceId: label.replace(/\.\d+$/, '') } : undefined;
}

/** Without the ID of its service, the slot yields to another one that the store knows as the copy's writer. */
const ownersClaim = ({ forgotten, identity }: Stray): Finding[] | undefined =>
  forgotten && !identity.successor ? [{ ...forgotten, userId: unknownUser }] : undefined;

const findingsOf = decision<Stray, Finding[]>(
  'Which claims does a copy on a disk need?',
  {
    'the store knows this generation': ({ isClaimed, isRemembered }) => isClaimed && isRemembered && [],
    'a task is starting on it, and will claim it': ({ isExpected }) => isExpected && [],
    // One claim stops all slots of the same data. The owner needs its own if it has come from other data.
    "it is newer than a slot's copy": (stray) => {
      const {
        related,
        identity: { data, generation },
      } = stray;
      const older = related.filter((claim) => claim.generation < generation);
      const stopped = older.filter((claim, index) => index === 0 || claim.data !== data);
      const newer = stopped.map(({ service, slot }) => ({ state: State.NEWER, service, slot }));
      return newer.length > 0 && [...newer, ...(ownersClaim(stray) ?? [])];
    },
    // Its disk has gone back to a snapshot.
    'its files were moved to a copy in use': ({ related, isClaimed, identity }) =>
      !isClaimed &&
      !identity.successor &&
      related.some(({ data, earlier }) => data === identity.data && earlier.includes(identity.generation)) && [
        { state: State.MOVED, need: Need.CHOSEN },
      ],
    // It does not name its successor yet. The claim leads to that mark.
    'a slot has left it for a newer copy': ({ related: [first], isClaimed, identity }) =>
      first &&
      !isClaimed &&
      !identity.successor &&
      lastGeneration(identity) !== first.generation && [
        { state: State.LEFT, need: Need.CHOSEN, service: first.service, slot: first.slot },
      ],
    'it names a slot that the store has forgotten': ownersClaim,
    // The successor's node may be down. Its claim keeps a new slot from starting without the data.
    'it names a successor that the store has forgotten': ({ related, isClaimed, forgotten, identity: { successor } }) =>
      successor &&
      !isClaimed &&
      related.length === 0 && [
        {
          ...forgotten,
          state: [State.MOVED, State.GIVEN_UP].find((each) => hows[each] === successor.how) ?? State.LEFT,
        },
        {
          ...forgotten,
          userId: unseenUser,
          nodeId: successor.nodeId,
          hostname: successor.node,
          generation: successor.generation,
        },
      ],
  },
  // The copy stays without a claim. If a new slot finds several such copies, it waits for the user's choice.
  () => [],
);
