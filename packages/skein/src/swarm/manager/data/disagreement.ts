/** Explains why a node's disk contradicts the store, and what the user can do. */
import { isRetired, type VolumeIdentity } from '../../../base/containers/volume-identity.ts';
import { hasFeature } from '../../../base/index.ts';
import type { NodeVolume } from '../../rpc/index.ts';
import { checkCopy, type Expected, type Refusal } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { decision } from './cases.ts';
import {
  claimsIn,
  claimsOn,
  isCurrent,
  isPath,
  isWriter,
  Kind,
  newerThan,
  nodeName,
  State,
  slotName,
} from './claims.ts';
import { copiesOf, copyIn, type Inventories } from './copies.ts';

interface Knowledge {
  readonly tx: ReadTransaction;
  readonly inventories: Inventories;
}

/** @returns why the node would not start a task with these volumes, and what the user can do. */
export function disagreementOf(known: Knowledge, volumes: readonly Expected[], nodeId: string): Refusal | undefined {
  for (const expected of volumes) {
    const refusal = refusalOf(known, expected, nodeId);
    if (!refusal) continue;
    const newest = newestOf(known, expected);
    const remedy = remedyFor(remedyFacts(known, expected.volume, nodeId, newest));
    const disk = known.inventories.get(nodeId)?.missingDisks?.[expected.volume];
    const text = `volume ${expected.volume} on ${nodeName(known.tx, nodeId)} ${refusal.text}: ${remedy}${fellowsNote(known.tx, expected.volume, nodeId)}${disk ? `. ${disk}` : ''}`;
    return { fault: newest ? 'replaced' : refusal.fault, text };
  }
  return undefined;
}

/** @returns a sentence for advice to use `volume assign`, if that decides for several writers. */
export function fellowsNote(tx: ReadTransaction, volume: string, nodeId: string): string {
  const writers = claimsOn(tx, volume, nodeId).filter((claim) => isCurrent(claim) && isWriter(claim) && claim.service);
  const slots = [...new Set(writers.map(slotName))].sort();
  return slots.length > 1 ? `. The choice holds for ${slots.join(' and ')}, which have written to that copy` : '';
}

function refusalOf(known: Knowledge, expected: Expected, nodeId: string): Refusal | undefined {
  if (newerThan(claimsIn(known.tx), expected)) return { fault: 'replaced', text: 'is not the newest copy' };
  const refusal = refusalOfDisk(known, expected, nodeId);
  if (refusal) return refusal;
  // A newer copy waits for the user's choice, unless a slot has written to it all along, or was assigned to it since.
  const here = claimsOn(known.tx, expected.volume, nodeId);
  const written = here.filter(isCurrent).filter(isWriter);
  const isRival = here.some(
    ({ state, data, generation }) =>
      state === State.NEWER && !written.some((each) => each.data === data || each.generation > generation),
  );
  return isRival ? { fault: 'lost', text: 'is newer than the copy that its service has' } : undefined;
}

/** Runs the node's own check on its last answer. Only plain volumes have an identity. */
function refusalOfDisk({ tx, inventories }: Knowledge, expected: Expected, nodeId: string): Refusal | undefined {
  const inventory = inventories.get(nodeId);
  const copy = copyIn(inventory, expected.volume);
  if (!inventory || !hasFeature(tx.get('node', nodeId) ?? {}, 'volume-identity')) return undefined;
  if (isPath(expected.volume) || (copy && copy.kind !== 'local')) return undefined;
  if (inventory.missingDisks?.[expected.volume]) return { fault: 'lost', text: 'is missing' };
  const facts = { exists: copy !== undefined, identity: copy?.identity, removals: inventory.removals ?? [] };
  const verdict = checkCopy(expected, facts, '');
  return 'fault' in verdict ? verdict : undefined;
}

/** @returns the node whose copy has followed the expected one, as far as the nodes and the store tell. */
function newestOf({ tx, inventories }: Knowledge, expected: Expected): string | undefined {
  const places = copiesOf(inventories, expected.volume).flatMap(({ nodeId, identity }) =>
    identity && (identity.data === expected.data || expected.data === '')
      ? (identity.successor ?? { ...identity, nodeId })
      : [],
  );
  return (
    [...places, newerThan(claimsIn(tx), expected) ?? []]
      .flat()
      .filter(({ generation }) => generation > expected.generation)
      // A host that has joined again has another ID than the one that the older copy names.
      .sort(
        (a, b) => b.generation - a.generation || Number(inventories.has(b.nodeId)) - Number(inventories.has(a.nodeId)),
      )[0]?.nodeId
  );
}

interface RemedyFacts {
  /** The name of another node that has a newer copy, and that copy. */
  readonly there: string | undefined;
  readonly target: NodeVolume | undefined;
  /** Of the refused copy. `successor` is set only if it names that node. */
  readonly identity: VolumeIdentity | undefined;
  readonly successor: VolumeIdentity['successor'];
  /** The slot's other volumes have their newest copies on other nodes. */
  readonly isSplit: boolean;
  readonly assign: (node: string) => string;
}

function remedyFacts(known: Knowledge, volume: string, nodeId: string, newest = nodeId): RemedyFacts {
  const { tx, inventories } = known;
  const identity = copyIn(inventories.get(nodeId), volume)?.identity;
  const ofSlots = claimsOn(tx, volume, nodeId)
    .filter(isCurrent)
    .flatMap(({ service, slot }) => claimsIn(tx).ofSlot(service, slot));
  return {
    there: newest === nodeId ? undefined : nodeName(tx, newest),
    target: copyIn(inventories.get(newest), volume),
    identity,
    successor: identity?.successor?.nodeId === newest ? identity.successor : undefined,
    isSplit: ofSlots.some((each) => isCurrent(each) && each.kind === Kind.LOCAL && newestOf(known, each) !== newest),
    assign: (node) => `"skein volume assign --from ${nodeName(tx, nodeId)} ${volume} ${node}"`,
  };
}

const compare = ({ there, assign }: RemedyFacts, finding: string): string =>
  `${there} has ${finding}: compare them in "skein volume ls --cluster", and choose with ${assign('NODE')}`;

const remedyFor = decision<RemedyFacts, string>(
  'What can the user do about a refused copy?',
  {
    'no newer copy is known': ({ there, assign }) =>
      there === undefined &&
      `mount its disk, or choose a copy or an imported backup with ${assign('NODE')}, or no data with its flag --empty`,
    // A move may have failed after it had sealed its source.
    'the successor never arrived': (facts) =>
      facts.successor &&
      facts.target &&
      (facts.target.identity?.generation ?? 0) < facts.successor.generation &&
      compare(facts, 'only an older one'),
    "other data is in the place of a move's target": (facts) =>
      facts.successor?.how === 'moved' &&
      facts.target &&
      facts.target.identity?.data !== facts.identity?.data &&
      compare(facts, 'another one of that name'),
    // `assign` decides about all volumes of a slot at once, so they have to agree.
    'a move or the user has chosen the successor': ({ identity, successor, isSplit, there = '', assign }) =>
      successor &&
      isRetired(identity) &&
      !isSplit &&
      `the newest one is on ${there}: use it with ${assign(there)}, or name another node if that copy is lost for good`,
  },
  // The newer copy may have begun empty, so Skein recommends neither.
  (facts) => compare(facts, 'a newer one'),
);
