/** The files of a project travel as a packed tree in secrets. A label of the container lists their targets. */
import * as z from 'zod';
import { invalid } from '../errors.ts';
import { skeinLabels } from '../labels/index.ts';

export const sentFilesLabel = skeinLabels.sentFiles.key;

/** @returns the target of the secret that has a part of the tree. */
export const partTarget = (target: string, index: number): string => (index === 0 ? target : `${target}//${index + 1}`);

/** @throws SkeinError InvalidArgument */
export function sentTargets(labels: Readonly<Record<string, string>> | null | undefined): string[] {
  const value = labels?.[sentFilesLabel] ?? '[]';
  try {
    return z.array(z.string().startsWith('/')).parse(JSON.parse(value));
  } catch (error) {
    throw invalid(`the label ${sentFilesLabel} is not a list of paths: remove it, and deploy the stack again`, error);
  }
}
