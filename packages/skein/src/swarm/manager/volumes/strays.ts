/** Judges a *stray*: a copy with an identity that no claim describes. A restore of the managers leaves strays. */
import { lastGeneration, type VolumeIdentity } from '../../../base/containers/volume-identity.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { NodeVolume } from '../../rpc/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { isOnNode } from '../tasks.ts';
import { decision } from './cases.ts';
import { type Claims, claimsIn, claimsOn, isCurrent, moveOf, Need, newClaim, State, slotName } from './claims.ts';

interface Stray {
  readonly identity: VolumeIdentity;
  readonly isExpected: boolean;
  /** A claim on this node is about the same data. `isRemembered`: one had this generation before the node answered. */
  readonly isClaimed: boolean;
  readonly isRemembered: boolean;
  /** The current claims whose slots may have written this copy: those of the same data, and its owner's. */
  readonly related: readonly VolumeClaim[];
}
type Finding = Pick<VolumeClaim, 'state' | 'need' | 'service' | 'slot'>;

/** @param uncorrected the claims before this answer of the node. */
export function strayClaims(
  tx: ReadTransaction,
  nodeId: string,
  { name: volume, identity }: NodeVolume,
  uncorrected: Claims,
): VolumeClaim[] {
  if (!identity || moveOf(tx, volume, nodeId)) return [];
  const { data, generation } = identity;
  const current = claimsIn(tx).ofVolume(volume).filter(isCurrent);
  const isClaimed = claimsOn(tx, volume, nodeId).some(
    (each) => ['', data].includes(each.data) || each.need === Need.EMPTY,
  );
  const expected = tx.tasksByNode(nodeId).flatMap((task) => (isOnNode(task) ? task.expectedVolumes : []));
  const findings = findingsOf({
    identity,
    isExpected: expected.some((each) => each.volume === volume && each.generation === generation),
    isClaimed,
    isRemembered: uncorrected.ofVolume(volume).some((each) => each.nodeId === nodeId && each.generation >= generation),
    related: [
      ...current.filter((claim) => !isClaimed && claim.data === data),
      // In a generation that the store has forgotten, the owner may have joined the copy of another slot.
      ...current.filter((claim) => claim.data !== '' && claim.nodeId !== nodeId && slotName(claim) === identity.owner),
    ],
  });
  return findings.map((finding) => newClaim(tx, { ...finding, volume, nodeId, data, generation }));
}

const findingsOf = decision<Stray, Finding[]>(
  'Which claims does a copy on a disk need?',
  {
    'the store knows this generation': ({ isClaimed, isRemembered }) => isClaimed && isRemembered && [],
    'a task is starting on it, and will claim it': ({ isExpected }) => isExpected && [],
    // One claim stops all slots of the same data. The owner needs its own if it has come from other data.
    "it is newer than a slot's copy": ({ related, identity: { data, generation } }) => {
      const older = related.filter((claim) => claim.generation < generation);
      const stopped = older.filter((claim, index) => index === 0 || claim.data !== data);
      return (
        stopped.length > 0 &&
        stopped.map(({ service, slot }) => ({ state: State.NEWER, need: Need.EXISTING, service, slot }))
      );
    },
    // It does not name its successor yet. The claim leads to that mark.
    'a slot has left it for a newer copy': ({ related: [first], isClaimed, identity }) =>
      first &&
      !isClaimed &&
      !identity.successor &&
      lastGeneration(identity) !== first.generation && [
        { state: State.LEFT, need: Need.CHOSEN, service: first.service, slot: first.slot },
      ],
  },
  // The copy stays without a claim. If a new slot finds several such copies, it waits for the user's choice.
  () => [],
);
