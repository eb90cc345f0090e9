/** `volume assign`: the user decides which copy of a volume is the valid one. */

import { invalid, newObjectId, SkeinError } from '../../../base/index.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../base/swarmkit/gen/types_pb.js';
import type { Inventory, NodeVolume } from '../../rpc/index.ts';
import type { WriteTransaction } from '../../store/index.ts';
import { askUser, decision } from '../data/cases.ts';
import {
  claimsIn,
  claimsOn,
  isCurrent,
  isPath,
  isStale,
  isWriter,
  Kind,
  moveOf,
  Need,
  nextGeneration,
  nodeName,
  Phase,
  Role,
  State,
  slotName,
  writeMove,
} from '../data/claims.ts';
import { copyIn, generationsOf } from '../data/copies.ts';
import { userOf } from '../data/data.ts';
import { type Group, groupOf, rehome, rehomeAll, tasksElsewhere, tasksUsing } from '../data/groups.ts';
import { giveVolumes } from '../data/owners.ts';
import { noteChoice } from '../data/roll-call.ts';
import { placedOn, type User } from '../data/users.ts';
import { conflictOn } from '../data/writers/rivals.ts';
import { replaceTasks } from '../goals/moves/stop.ts';
import { stateOf } from '../model/tasks.ts';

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
  const isAnother = group.nodeId !== to || [...copies.values()].some(({ need }) => need === Need.EMPTY);
  // A task that has not started may wait for the former copy.
  const tasks = tasksUsing(tx, group.nodeId, group.volumes).filter(
    (task) => isAnother || stateOf(task) < TaskState.RUNNING,
  );
  // One that is failing over would undo the decision.
  const leaving = tasksElsewhere(tx, group.claims);
  giveVolumes(tx, named);
  replaceTasks(tx, [...new Set([...tasks, ...leaving])], now);
  rehome(tx, group, to, State.GIVEN_UP, (each) => ({ ...copies.get(each), startedIn: 0, earlier: [] }));
  noteChoice(tx, named);
  return { group, warnings };
}

interface Choice {
  readonly volume: string;
  /** The name of the chosen node, and why it has not answered, if so. */
  readonly name: string;
  readonly silence: string | undefined;
  readonly copy: NodeVolume | undefined;
  readonly mayBeEmpty: boolean;
  /** The claim that changes its node, and a claim of another slot on the chosen copy. */
  readonly former: VolumeClaim | undefined;
  readonly user: VolumeClaim | undefined;
  readonly isElsewhere: boolean;
  readonly isStale: boolean;
  readonly generation: number;
}

function chosenCopy(
  tx: WriteTransaction,
  { to, mayBeEmpty, answer }: Assignment,
  { nodeId, claims: moved }: Group,
  volume: string,
  generation: number,
): Partial<VolumeClaim> {
  const isElsewhere = nodeId !== to;
  const own = moved.filter((claim) => claim.volume === volume);
  const users = isElsewhere ? claimsOn(tx, volume, to).filter(isCurrent) : [];
  if (nodeId !== to) requireOneWriter(tx, volume, own, [...users, ...placedOn(tx, to, volume)]);
  const [silence, copy] = typeof answer === 'string' ? [answer] : [undefined, copyIn(answer, volume)];
  const claims = { former: own.find(isWriter) ?? own[0], user: users[0], isStale: isStale(claimsIn(tx), volume, to) };
  const name = nodeName(tx, to);
  const choice = choiceOf({ ...claims, volume, name, silence, copy, mayBeEmpty, isElsewhere, generation });
  if (typeof choice !== 'string') return choice;
  throw invalid(`${choice}: use "skein volume move" or "skein volume import", or start without data with --empty`);
}

const isReplaced = ({ copy, isStale }: Choice): boolean => isStale || copy?.identity?.successor !== undefined;
const continued = ({ former, copy, generation }: Choice, need: Need): Partial<VolumeClaim> => ({
  data: former?.data || copy?.identity?.data || newObjectId(),
  generation,
  need,
});

/** @returns why the tasks would find no data there. The slot's own volume may well be empty, but a strange one is a mistake. */
function lackOf({ volume, name, silence, copy, former, isElsewhere, isStale }: Choice): string | undefined {
  if (silence !== undefined) return `cannot tell whether ${name} has volume ${volume} (${silence})`;
  if (!copy) return `${name} has no volume ${volume}`;
  const isOwn = !isElsewhere || isStale || (copy.identity !== undefined && copy.identity.data === former?.data);
  return copy.isEmpty && copy.kind === 'local' && !isOwn ? `volume ${volume} on ${name} is empty` : undefined;
}

/** A string is a refusal. */
const choiceOf = decision<Choice, Partial<VolumeClaim> | string>(
  'Which copy does "volume assign" make the valid one?',
  {
    'the node lacks the data, and the user has not accepted that': (choice) => !choice.mayBeEmpty && lackOf(choice),
    'the node does not answer, or the volume has no identity': ({ silence, former, generation }) =>
      (silence !== undefined || (former && former.kind !== Kind.LOCAL)) && { data: '', generation, need: Need.ANY },
    'the slots join the copy of another slot': (choice) => {
      const { user, copy, former, generation } = choice;
      if (!user || isReplaced(choice) || copy?.identity?.data !== user.data) return false;
      // A writer's new generation is a trace on the disk, for a restored store that has forgotten this decision.
      return former && isWriter(former) && copy.identity.generation >= user.generation
        ? { data: user.data, generation, need: Need.CHOSEN }
        : { data: user.data, generation: user.generation, need: user.need };
    },
    // The node keeps a stale copy under another name.
    'the user wants a new volume': (choice) =>
      choice.mayBeEmpty && (!choice.copy || isReplaced(choice)) && continued(choice, Need.EMPTY),
    "the user wants the node's copy": (choice) => choice.copy && continued(choice, Need.CHOSEN),
  },
  askUser,
);

function requireOneWriter(
  tx: WriteTransaction,
  volume: string,
  arriving: readonly User[],
  present: readonly User[],
): void {
  const writersOf = (users: readonly User[]) =>
    users.flatMap((user) => {
      const slot = user.role === Role.WRITER && user.kind === Kind.LOCAL ? userOf(tx, { ...user, volume }) : undefined;
      return slot ? { user, slot } : [];
    });
  for (const { slot } of writersOf(arriving)) {
    const other = writersOf(present).find((each) => conflictOn(tx, slot, each.slot))?.user;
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
    writeMove(tx, {
      ...move,
      phase: Phase.FAILED,
      isWaiting: false,
      error: `volume ${volume} was assigned to ${name}`,
    });
  }
  return holder;
}
