/** Answers questions about the stored timeline. */
import type { Timeline } from '../../../base/engine-api/index.ts';
import type { ReadTransaction } from '../../store/index.ts';

export interface TimelineQuery {
  /** Milliseconds since the epoch. */
  readonly since?: number | undefined;
  readonly service?: string | undefined;
  readonly node?: string | undefined;
  readonly stacks?: readonly string[] | undefined;
  readonly limit?: number | undefined;
}

export function readTimeline(tx: ReadTransaction, query: TimelineQuery = {}): Timeline {
  const { since = 0, service, node, stacks, limit = Infinity } = query;
  const wanted = tx
    .rows('event')
    .filter(({ Last }) => Date.parse(Last) >= since)
    .filter(({ Services }) => service === undefined || Services.includes(service))
    .filter(({ Nodes }) => node === undefined || Nodes.includes(node))
    .filter(({ Stack }) => stacks === undefined || stacks.includes(Stack));
  const latest = new Set(wanted.toSorted((a, b) => Date.parse(a.Last) - Date.parse(b.Last)).slice(-limit));
  return {
    Entries: wanted.filter((each) => latest.has(each)).sort((a, b) => Date.parse(a.Time) - Date.parse(b.Time)),
    Warnings: [],
  };
}
