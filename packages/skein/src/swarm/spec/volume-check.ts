/** Decides whether a node's copy of a volume is the one that a task may use. Nodes have the last word, and managers look ahead. */

import {
  historyOf,
  isRetired,
  lastGeneration,
  type VolumeIdentity,
  type VolumeRemoval,
  withWriter,
} from '../../base/containers/volume-identity.ts';
import {
  type ExpectedVolume,
  VolumeClaim_Need as Need,
  VolumeClaim_Role as Role,
  type Task,
} from '../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../base/swarmkit/gen/types_pb.js';

export type Expected = Pick<ExpectedVolume, 'volume' | 'data' | 'generation' | 'need'>;

export interface CopyFacts {
  readonly exists: boolean;
  readonly identity: VolumeIdentity | undefined;
  readonly removals: readonly VolumeRemoval[];
  /** Whether containers of the node mount it, which proves that it has existed. */
  readonly isKnown?: boolean;
  /** Whether one of them runs. */
  readonly isBusy?: boolean;
}

/** `lost`: the expected copy is not there. `replaced`: it is, but a newer one exists. */
export type Refusal = { readonly fault: 'lost' | 'replaced'; readonly text: string };
/** `setsAside`: the present copy gets another name, and the task a new one. */
export type Verdict = Refusal | { readonly identity: VolumeIdentity; readonly setsAside?: boolean };

/** @param newData for a copy that gets its first identity. */
export function checkCopy(expected: Expected, facts: CopyFacts, newData: string): Verdict {
  const { volume, data, generation, need } = expected;
  const { exists, identity, removals, isKnown = false } = facts;
  const lost = (text: string): Refusal => ({ fault: 'lost', text });
  // An order that is older than what the disk says comes from a restored store.
  const known = [identity, ...removals.filter(({ name }) => name === volume)];
  const isOvertaken = known.some((each) => lastGeneration(each) > generation);
  const isNews = !isOvertaken && generation > lastGeneration(identity);
  if (!exists) {
    const mayCreate = !isOvertaken && (need === Need.EMPTY || (need === Need.ANY && !isKnown));
    return mayCreate ? { identity: { data: data || newData, generation } } : lost('is missing');
  }
  if (isNews && data !== '' && (need === Need.CHOSEN || need === Need.EMPTY)) {
    const setsAside = need === Need.EMPTY && identity !== undefined;
    // Without the owner, a restored store could not tell whose data this is.
    const owner = !setsAside && identity?.data === data && identity.owner;
    const history = !setsAside && identity && historyOf(identity);
    return { identity: { data, generation, ...(owner && { owner }), ...history }, setsAside };
  }
  if (!identity && data !== '' && need === Need.CREATED && !isOvertaken) return { identity: { data, generation } };
  if (identity?.successor) return { fault: 'replaced', text: `was replaced by a copy on ${identity.successor.node}` };
  if (data === '') return { identity: identity ?? { data: newData, generation: Math.max(generation, 1) } };
  if (identity?.data !== data) return lost('is another one of that name');
  return identity.generation < generation ? lost('is an older copy') : { identity };
}

export type Step = 'prepare' | 'start';

/**
 * A task that is only prepared may never start, so its copy becomes the newest one in the step `start`.
 * @returns why the task waits, or what has to change on the disk first.
 */
export function admit(
  task: Task,
  expected: ExpectedVolume,
  facts: CopyFacts,
  step: Step,
  newData: string,
): { refusal: string } | { change: VolumeIdentity | 'set aside' | undefined } {
  const { volume, role, isExclusive } = expected;
  const verdict = checkCopy(expected, facts, newData);
  if ('fault' in verdict) {
    const anew = task.slot === 0n && !task.jobIteration ? `create ${volume}` : `assign --empty ${volume} NODE`;
    const remedy = facts.exists
      ? 'see "skein volume ls --cluster", and choose a copy with "skein volume assign"'
      : `mount its disk, or start without data after "skein volume ${anew}"`;
    return { refusal: `volume ${volume} on this node ${verdict.text}: ${remedy}` };
  }
  const { identity, setsAside } = verdict;
  if (setsAside && facts.isBusy) return { refusal: `waiting for the containers on the old volume ${volume} to stop` };
  if (setsAside) return { change: 'set aside' };
  if (!facts.exists || (step === 'prepare' && !isRetired(facts.identity))) return { change: undefined };
  if (role !== Role.WRITER || task.slot === 0n) return { change: identity };
  const slot = `${task.serviceAnnotations?.name}.${task.slot}`;
  const takesOver = isExclusive || identity.owner === undefined || expected.need === Need.CHOSEN;
  return { change: withWriter(takesOver ? { ...identity, owner: slot } : identity, slot) };
}

/**
 * @param other has a running container that mounts the volume. Undefined if no manager has assigned it.
 * @returns whether `task` has to wait until that has stopped. The scheduler keeps tasks apart that should both run.
 */
export function mustWaitFor(task: Task, own: ExpectedVolume, other: Task | undefined): boolean {
  const theirs = other?.expectedVolumes.find(({ volume }) => volume === own.volume);
  if (own.role !== Role.WRITER || theirs?.role === Role.READER) return false;
  if (other === undefined) return true;
  const isSameService = other.serviceId === task.serviceId;
  if (other.desiredState <= TaskState.COMPLETE) return own.isExclusive && isSameService && other.slot === task.slot;
  return own.isExclusive || theirs?.isExclusive === true || (!isSameService && other.desiredState === TaskState.REMOVE);
}
