import { invalid } from '../../base/errors.ts';
import type { CheckName } from '../model/findings.ts';
import { availableChecks } from './diagnose.ts';

/**
 * @param only names of the checks to run. By default, all.
 * @throws SkeinError InvalidArgument for an unknown name.
 */
export function selectChecks(only: readonly string[], skip: readonly string[]): readonly CheckName[] {
  for (const name of [...only, ...skip]) {
    if (availableChecks.some((known) => known === name)) continue;
    throw invalid(`unknown check "${name}": use ${availableChecks.join(', ')}`);
  }
  const wanted = only.length > 0 ? only : availableChecks;
  return availableChecks.filter((name) => wanted.includes(name) && !skip.includes(name));
}
