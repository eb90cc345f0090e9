/** Changes the claims of a slot when its task has begun to run. */
import type { ExpectedVolume, Task, VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import type { Expected } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { decision } from './cases.ts';
import { asStale, isCurrent, isPath, isWriter, Need, newClaim, Role, State } from './claims.ts';
import { mountedBy, type SlotSpec, serviceName, ties } from './data.ts';
import { isSlot } from './users.ts';

interface Start {
  readonly claims: readonly VolumeClaim[];
  /** The slot's current claim. `isAtHome`: it is on the task's node. */
  readonly former: VolumeClaim | undefined;
  readonly isAtHome: boolean;
  /** The claim for the copy that the task has got. */
  readonly next: VolumeClaim;
  /** Undefined if a leader of an earlier release has placed the task. */
  readonly expected: ExpectedVolume | undefined;
  readonly isLatest: boolean;
  /** The slot has written to its former copy, and no other node has those files. */
  readonly leavesData: boolean;
}

/** @param isLatest false for a task that the slot may have given up since. It may add a missing claim, but replaces none. */
export function withClaims(
  tx: ReadTransaction,
  before: readonly VolumeClaim[],
  slot: SlotSpec,
  { nodeId, expectedVolumes }: Task,
  isLatest: boolean,
): readonly VolumeClaim[] {
  const user = { nodeId, service: serviceName(slot.service), slot: slot.slot, userId: slot.service.id };
  return mountedBy(tx, slot).reduce((claims, datum) => {
    const { volume, kind, role } = datum;
    const expected = expectedVolumes.find((each) => each.volume === volume);
    const former = claims.find((claim) => claim.volume === volume && isSlot(claim, slot) && isCurrent(claim));
    const { serviceId = '', target = '' } = former ?? {};
    const copy = { ...afterStart(expected), beside: expected?.beside ?? [], serviceId, target };
    const next = newClaim(tx, { ...datum, ...user, ...copy });
    const leavesData = ties(tx, kind, slot.service) && !isPath(volume) && role !== Role.READER;
    return claimsAfter({ claims, former, isAtHome: former?.nodeId === nodeId, next, expected, isLatest, leavesData });
  }, before);
}

const claimsAfter = decision<Start, readonly VolumeClaim[]>(
  'What do the claims say when a task has started?',
  {
    "it is the slot's first copy": (start) => !start.former && withNext(start),
    'the slot uses its copy again': ({ isAtHome, former, expected, isLatest, ...start }) =>
      isAtHome &&
      former &&
      !(isLatest && expected && expected.generation > former.generation) &&
      withUser({ ...start, expected }, former),
    'the slot has a newer copy on the same node': (start) => start.isAtHome && withNext(start),
    'the slot has given this task up': ({ isLatest, claims }) => !isLatest && claims,
    // Two tasks of a slot may fail over at once.
    'a later failover has overtaken this one': ({ next, former, claims }) =>
      isWriter(next) && next.data !== '' && next.generation < (former?.generation ?? 0) && claims,
    // That copy may have the only real data, so the user decides about it.
    'the slot has left data on its former node': (start) =>
      start.former && start.leavesData && withNext(start, asStale(start.former, State.LEFT)),
    'the slot has left no data behind': (start) => !start.leavesData && withNext(start),
  },
  ({ claims }) => claims,
);

/** After a start, the copy exists. So a claim no longer allows a task to create it. */
function afterStart({
  data = '',
  generation = 0,
  need = Need.ANY,
}: Partial<Expected> = {}): Pick<VolumeClaim, 'data' | 'generation' | 'need'> {
  if (need === Need.ANY) return { data, generation, need: Need.EXISTING };
  return { data, generation, need: need === Need.EMPTY ? Need.CREATED : need };
}

/** Notes the service that uses the copy now. The list stays the same if nothing changes, so that the store is not written. */
function withUser(
  { claims, next, expected }: Pick<Start, 'claims' | 'next' | 'expected'>,
  former: VolumeClaim,
): Start['claims'] {
  const { role, userId } = next;
  let { need } = expected?.generation === former.generation ? afterStart(former) : former;
  if (isPath(next.volume)) need = Need.EXISTING;
  if (former.role === role && former.userId === userId && former.need === need) return claims;
  return claims.map((claim) => (claim === former ? { ...claim, role, userId, need } : claim));
}

/** Adds the new claim, and removes the claims on the same copy that it outdates. @param left replaces the former claim. */
function withNext({ claims, former, next, expected }: Start, ...left: VolumeClaim[]): VolumeClaim[] {
  const hasNewIdentity = expected !== undefined && expected.need !== Need.EXISTING && expected.need !== Need.ANY;
  const isOutdated = (claim: VolumeClaim): boolean => {
    if (claim.volume !== next.volume || claim.nodeId !== next.nodeId) return false;
    if (hasNewIdentity && !isCurrent(claim)) return true;
    // An earlier leader may have put a reader or a job on a stale copy, which stays stale.
    const isOwn = claim.service === '' || (claim.service === next.service && claim.slot === next.slot);
    return isOwn && (hasNewIdentity || isWriter(next));
  };
  return [...claims.flatMap((claim) => (claim === former ? left : isOutdated(claim) ? [] : claim)), next];
}
