/** `volume assign`: the user decides which copy of a volume is the valid one. */
import { invalid, newObjectId, SkeinError } from '../../../base/index.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory } from '../../rpc/index.ts';
import type { WriteTransaction } from '../../store/index.ts';
import { stateOf } from '../tasks.ts';
import {
  claimsIn,
  isCurrent,
  isPath,
  isStale,
  Kind,
  moveOf,
  Need,
  nextGeneration,
  nodeName,
  Phase,
  Role,
  State,
  slotName,
} from './claims.ts';
import { copyIn, generationsOf } from './copies.ts';
import { userOf } from './data.ts';
import { type Group, groupOf, rehome, rehomeAll, replaceTasks, tasksElsewhere, tasksUsing } from './groups.ts';
import { writeMove } from './mover.ts';
import { mayWriteTogether, placedOn, type User } from './users.ts';

export interface Assignment {
  readonly volume: string;
  /** Node IDs. */
  readonly from: string;
  readonly to: string;
  readonly mayBeEmpty: boolean;
  /** The answer of `to`, or why there is none. */
  readonly answer: Inventory | string;
  readonly now: number;
}

/** @throws SkeinError if the tasks would start without data, or beside another writer. */
export function assignCopy(tx: WriteTransaction, assignment: Assignment): { group: Group; warnings: string[] } {
  const { volume, to, now, answer } = assignment;
  const inventory = typeof answer === 'string' ? undefined : answer;
  const inventories = new Map(inventory ? [[to, inventory]] : []);
  const generationOf = (volumes: readonly string[]): number =>
    nextGeneration(now, [
      ...volumes.flatMap((each) => generationsOf(claimsIn(tx), inventories, each)),
      ...volumes.flatMap((each) => moveOf(tx, each, assignment.from)?.generation ?? []),
    ]);
  // Above that of a cancelled move, whose target may have its copy already.
  const first = generationOf(groupOf(tx, volume, assignment.from).volumes);
  const group = groupOf(tx, volume, cancelMoves(tx, assignment, first));
  const generation = Math.max(first, generationOf(group.volumes));
  const named = group.volumes.filter((each) => !isPath(each));
  const copies = new Map(named.map((each) => [each, chosenCopy(tx, assignment, group, each, generation)]));
  const warnings = named.flatMap((each) => {
    const isOlder =
      group.nodeId !== to &&
      copies.get(each)?.need === Need.CHOSEN &&
      copyIn(inventory, each)?.identity?.successor?.how === 'moved';
    return isOlder
      ? `the copy of ${each} on ${nodeName(tx, to)} lacks what was written since it was moved away. To undo this: skein volume assign ${each} ${nodeName(tx, group.nodeId)}`
      : [];
  });
  const isReplaced = group.nodeId !== to || [...copies.values()].some(({ need }) => need === Need.EMPTY);
  // A task that has not started may wait for the former copy.
  const tasks = tasksUsing(tx, group.nodeId, group.volumes).filter(
    (task) => isReplaced || stateOf(task) < TaskState.RUNNING,
  );
  // One that is failing over would undo the decision.
  const leaving = tasksElsewhere(tx, group.claims);
  replaceTasks(tx, [...new Set([...tasks, ...leaving])], now);
  rehome(tx, group, to, State.GIVEN_UP, (each) => copies.get(each) ?? {});
  return { group, warnings };
}

function chosenCopy(
  tx: WriteTransaction,
  { to, mayBeEmpty, answer }: Assignment,
  { nodeId, claims: moved }: Group,
  volume: string,
  generation: number,
): Partial<VolumeClaim> {
  const name = nodeName(tx, to);
  const own = moved.filter((claim) => claim.volume === volume);
  const users = claimsIn(tx)
    .ofVolume(volume)
    .filter((claim) => claim.nodeId === to && nodeId !== to && isCurrent(claim));
  if (nodeId !== to) requireOneWriter(tx, volume, own, [...users, ...placedOn(tx, to, volume)]);
  const copy = typeof answer === 'string' ? undefined : copyIn(answer, volume);
  const former = own.find(({ role }) => role === Role.WRITER) ?? own[0];
  // A volume of the slot may well be empty, but a stray one is a mistake.
  const isStray =
    copy?.isEmpty && copy.kind === 'local' && nodeId !== to && (!copy.identity || copy.identity.data !== former?.data);
  if ((!copy || (isStray && !isStale(claimsIn(tx), volume, to))) && !mayBeEmpty) {
    let finding = copy ? `volume ${volume} on ${name} is empty` : `${name} has no volume ${volume}`;
    if (typeof answer === 'string') finding = `cannot tell whether ${name} has volume ${volume} (${answer})`;
    throw invalid(`${finding}: use "skein volume move" or "skein volume import", or start without data with --empty`);
  }
  if (typeof answer === 'string' || (former && former.kind !== Kind.LOCAL))
    return { data: '', generation, need: Need.ANY };
  const isOld = copy?.identity?.successor !== undefined || isStale(claimsIn(tx), volume, to);
  const [user] = users;
  if (user && copy && !isOld && copy.identity?.data === user.data) {
    // A writer that joins has to leave a trace on the disk, for a store that forgets this decision.
    const isJoined = former?.role === Role.WRITER && copy.identity.generation >= user.generation;
    return isJoined
      ? { data: user.data, generation, need: Need.CHOSEN }
      : { data: user.data, generation: user.generation, need: user.need };
  }
  const data = former?.data || copy?.identity?.data || newObjectId();
  return { data, generation, need: !copy || (mayBeEmpty && isOld) ? Need.EMPTY : Need.CHOSEN };
}

function requireOneWriter(
  tx: WriteTransaction,
  volume: string,
  arriving: readonly User[],
  present: readonly User[],
): void {
  const writersOf = (users: readonly User[]) =>
    users.flatMap((user) => {
      const slot = user.role === Role.WRITER && user.kind === Kind.LOCAL ? userOf(tx, { ...user, volume }) : undefined;
      return slot ? { user, service: slot.service } : [];
    });
  for (const { user, service } of writersOf(arriving)) {
    const other = writersOf(present).find(
      (each) => slotName(each.user) !== slotName(user) && !mayWriteTogether(tx, service, each.service),
    )?.user;
    if (other)
      throw new SkeinError(
        'Conflict',
        `volume ${volume} on ${nodeName(tx, other.nodeId)} belongs to ${slotName(other)}, and a second writer could destroy it: choose another node`,
      );
  }
}

/** Ends the moves that an assignment overrules. @returns the node that has the valid copy in place of `from` then. */
function cancelMoves(tx: WriteTransaction, { volume, from, to }: Assignment, generation: number): string {
  const name = nodeName(tx, to);
  const { volumes } = groupOf(tx, volume, from);
  let holder = from;
  for (const move of new Set(volumes.flatMap((each) => moveOf(tx, each, from) ?? moveOf(tx, each, to) ?? []))) {
    if (move.phase === Phase.INSTALL) {
      if (move.to === to)
        throw new SkeinError(
          'Conflict',
          `${name} has not put volume ${volume} in place yet: wait, or assign it to ${nodeName(tx, move.from)}`,
        );
      // The claims name the target already, but only the source is sure to have the data.
      rehomeAll(tx, { volumes: move.volumes, from: move.to, to: move.from, generation }, State.GIVEN_UP);
      if (move.to === from && move.volumes.includes(volume)) holder = move.from;
    }
    writeMove(tx, { ...move, phase: Phase.FAILED, error: `volume ${volume} was assigned to ${name}` });
  }
  return holder;
}
