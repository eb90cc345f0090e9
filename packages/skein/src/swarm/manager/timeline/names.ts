/** Finds the name under which the timeline knows a service or a node. */
import { invalid } from '../../../base/index.ts';
import type { ReadTransaction } from '../../store/index.ts';
import { stackOf } from './deployments.ts';
import { readTimeline } from './read.ts';

/**
 * @param reference a name, also of something that was removed, or the beginning of an ID.
 * @param stacks the only ones that the client may know of.
 * @throws SkeinError InvalidArgument if it matches nothing, so that a typo does not look like a quiet week.
 */
export function nameIn(
  tx: ReadTransaction,
  kind: 'service' | 'node',
  reference: string | null,
  stacks: readonly string[] | undefined,
): string | undefined {
  if (!reference) return undefined;
  const existing =
    kind === 'node'
      ? tx.list('node').map(({ id, description }) => ({ id, name: description?.hostname ?? '' }))
      : tx
          .list('service')
          .filter(({ spec }) => stacks?.includes(stackOf(spec?.annotations?.labels)) ?? true)
          .map(({ id, spec }) => ({ id, name: spec?.annotations?.name ?? '' }));
  const hasEntries = readTimeline(tx, { [kind]: reference, stacks, limit: 1 }).Entries.length > 0;
  if (hasEntries || existing.some(({ name }) => name === reference)) return reference;
  const [found, another] = existing.filter(({ id }) => id.startsWith(reference));
  if (found !== undefined && another === undefined) return found.name;
  throw invalid(`no ${kind} "${reference}" exists or has existed in the last week: see "docker ${kind} ls"`);
}
