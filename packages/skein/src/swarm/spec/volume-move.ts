/** Computes the identities of a move's source and target. */
import { continues, historyOf, type Successor, type VolumeIdentity } from '../../base/containers/volume-identity.ts';
import { type CopyFacts, checkCopy, type Expected, type Refusal } from './volume-check.ts';

/** @returns the identity as it was before this move sealed the copy. */
export function withoutSeal(identity: VolumeIdentity | undefined, move: string): VolumeIdentity | undefined {
  if (identity?.successor?.move !== move) return identity;
  const { successor: _, ...rest } = identity;
  return rest;
}

/**
 * @param sealedAt set at the end of the last round. The target has every write then, and no container gets this copy again.
 * @returns the identity of the source, unless it is not the valid copy.
 */
export function checkSource(
  expected: Expected,
  facts: CopyFacts,
  { move, successor, sealedAt }: { move: string; successor: Successor; sealedAt: number | undefined },
): Refusal | { identity: VolumeIdentity } {
  const verdict = checkCopy(
    expected,
    { ...facts, identity: withoutSeal(facts.identity, move) },
    `${move}-${expected.volume}`,
  );
  if ('fault' in verdict) return verdict;
  const { identity, setsAside } = verdict;
  if (setsAside || identity.generation >= successor.generation)
    return { fault: 'replaced', text: 'has changed since the move began' };
  // The target may have begun to use its copy, so a repeated round keeps the seal.
  if (facts.identity?.successor?.move === move) return { identity: facts.identity };
  return {
    identity: sealedAt === undefined ? identity : { ...identity, successor: { ...successor, move, since: sealedAt } },
  };
}

/** @param generation undefined for a move that an earlier release has begun. @returns the identity of the target's copy. */
export const arrivedAs = (
  source: VolumeIdentity | undefined,
  generation: number | undefined,
): VolumeIdentity | undefined =>
  source && {
    data: source.data,
    ...(source.owner && { owner: source.owner }),
    generation: generation ?? source.generation + 1,
    ...historyOf(source),
  };

/** @returns whether a copy that the managers call stale agrees. That of an earlier release has no identity. */
export const wasMovedAway = (identity: VolumeIdentity | undefined): boolean =>
  !identity || identity.successor?.how === 'moved';

/** A source that began empty after a failover lacks the files of the target's stale copy, which may be the last one. */
export const mayOverwrite = (source: VolumeIdentity | undefined, stale: VolumeIdentity | undefined): boolean =>
  source !== undefined && stale !== undefined && continues(source, stale);
