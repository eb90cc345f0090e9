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
  /** The slot that writes it, such as `db.1`. */
  owner: z.string().optional(),
  /** The copy that has replaced it. */
  successor: successorShape.optional(),
});

/** A copy that a user has removed. The node remembers that, because a lost disk looks the same otherwise. */
export const removalShape = identityShape.extend({ name: z.string() });

export type Successor = z.infer<typeof successorShape>;
export type VolumeIdentity = z.infer<typeof identityShape>;
export type VolumeRemoval = z.infer<typeof removalShape>;

/** @returns the latest generation that a copy knows of. */
export const lastGeneration = (identity: VolumeIdentity | undefined): number =>
  Math.max(identity?.generation ?? 0, identity?.successor?.generation ?? 0);

/** @returns whether a move or a user has replaced the copy. No container may mount it then. */
export const isRetired = (identity: VolumeIdentity | undefined): boolean =>
  identity?.successor !== undefined && identity.successor.how !== 'left';

/** Ignores the owner. */
export function isSameIdentity(a: VolumeIdentity | undefined, b: VolumeIdentity | undefined): boolean {
  const key = (each: VolumeIdentity | undefined): string =>
    [each?.data, each?.generation, each?.successor?.how, each?.successor?.generation].join();
  return key(a) === key(b);
}
