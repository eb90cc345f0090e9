/** Keeps names apart from image IDs. `sha256:ID` also has the syntax of a repository with a tag. */
import { invalid } from '../../base/index.ts';
import { familiarName, type Reference } from '../registry/references.ts';

/** @throws SkeinError InvalidArgument, in Docker's words, for the repository `sha256`. */
export function requireUnambiguous(reference: Reference): void {
  if (familiarName(reference) === 'sha256')
    throw invalid('refusing to create an ambiguous tag using digest algorithm as name');
}

/**
 * Earlier releases wrote the ID of an image that was saved by its ID as its name, and stored such names.
 * @param name a full reference.
 */
export const isIdAsName = (name: string): boolean => /^docker\.io\/library\/sha256:[0-9a-f]{64}$/.test(name);
