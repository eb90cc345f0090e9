/** The identity of a copy of a volume. The copy's record on the node's disk stores it (ADR 0027). */
import * as z from 'zod';

export const successorShape = z.object({
  /** `left`: a slot has failed over, and nobody has decided which copy counts. */
  how: z.enum(['moved', 'assigned', 'left']),
  nodeId: z.string(),
  /** The host name. */
  node: z.string(),
  generation: z.number(),
  move: z.string().optional(),
  /** When the move had the last write, in milliseconds by the clock of the copy's host. */
  since: z.number().optional(),
});

export const identityShape = z.object({
  /** The same in all copies that follow each other. */
  data: z.string(),
  /** Rises whenever another copy becomes the valid one. */
  generation: z.number(),
  /** The generations that these files had before, here or on the sources of their moves. Oldest first. */
  earlier: z.array(z.number()).optional(),
  /** The slot that writes it, such as `db.1`. */
  owner: z.string().optional(),
  /** Each slot that has written these files, with the generation of its last start. */
  writers: z.record(z.string(), z.number()).optional(),
  /** The copy that has replaced it. */
  successor: successorShape.optional(),
});

/** A copy that a user has removed. The node remembers that, because a lost disk looks the same otherwise. */
export const removalShape = identityShape.omit({ earlier: true, writers: true }).extend({ name: z.string() });

export type Successor = z.infer<typeof successorShape>;
export type VolumeIdentity = z.infer<typeof identityShape>;
export type VolumeRemoval = z.infer<typeof removalShape>;

/** @returns the latest generation that a copy knows of. */
export const lastGeneration = (identity: VolumeIdentity | undefined): number =>
  Math.max(identity?.generation ?? 0, identity?.successor?.generation ?? 0);

/** @returns whether a move or a user has replaced the copy. No container may mount it then. */
export const isRetired = (identity: VolumeIdentity | undefined): boolean =>
  identity?.successor !== undefined && identity.successor.how !== 'left';

/** These limits keep the records small. A copy that has dropped out of `earlier` counts as one with other data. */
const kept = { generations: 32, writers: 32 } as const;

/** @returns what the next generation of a copy's files remembers of this one. */
export const historyOf = ({
  earlier = [],
  generation,
  writers,
}: VolumeIdentity): Pick<VolumeIdentity, 'earlier' | 'writers'> => ({
  earlier: [...earlier, generation].slice(-kept.generations),
  ...(writers && { writers }),
});

export function withWriter(identity: VolumeIdentity, slot: string): VolumeIdentity {
  const others = Object.entries(identity.writers ?? {}).filter(([name]) => name !== slot);
  return {
    ...identity,
    writers: Object.fromEntries([...others, [slot, identity.generation] as const].slice(-kept.writers)),
  };
}

/** @returns the name that a copy had before it was set aside, or else its own. */
export const originalName = (volume: string): string => volume.replace(/\.replaced-[0-9a-z]+$/, '');

/**
 * A later generation proves nothing, because a failover or `assign --empty` begins one without files.
 * @returns whether `later` has the files of a replaced copy, or those that the user has chosen in their place.
 */
export function continues(later: VolumeIdentity, { generation, successor }: VolumeIdentity): boolean {
  if (!successor) return false;
  // Only a move's own seal names its target. A later mark names whichever copy was in use.
  const isMarked = successor.how === 'moved' && successor.move === undefined && generation > 0;
  return isMarked
    ? (later.earlier ?? []).includes(generation)
    : [later.generation, ...(later.earlier ?? [])].includes(successor.generation);
}

/** Ignores the owner. */
export function isSameIdentity(a: VolumeIdentity | undefined, b: VolumeIdentity | undefined): boolean {
  const key = (each: VolumeIdentity | undefined): string =>
    [each?.data, each?.generation, each?.successor?.how, each?.successor?.generation].join();
  return key(a) === key(b);
}
