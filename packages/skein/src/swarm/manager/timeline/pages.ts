/** The timeline in the store: internal secrets with a few entries each, so that a new entry is a small change. */
import * as z from 'zod';
import type { Timeline, TimelineEntry } from '../../../base/engine-api/index.ts';
import { timelineEntryShape } from '../../../base/engine-api/own-answers.ts';
import type { Secret } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, WriteTransaction } from '../../store/index.ts';
import { deleteInternal, putInternal } from '../model/internal-secrets.ts';

const prefix = 'skein-timeline/';
const pageShape = z.array(timelineEntryShape);

/** Undefined: the page cannot be read, so it stays as it is. */
type Page = readonly TimelineEntry[] | undefined;

/** Cached by object: the store replaces an object when it changes. */
const decoded = new WeakMap<Secret, Page>();

/** @returns undefined unless the secret has JSON of this shape. */
export function jsonOf<Value>({ spec }: Secret, shape: z.ZodType<Value>): Value | undefined {
  try {
    return shape.safeParse(JSON.parse(Buffer.from(spec?.data ?? []).toString())).data;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** @returns the pages by their numbers, the oldest first. */
export function pagesOf(tx: ReadTransaction): Map<number, Page> {
  const pages = tx.list('secret').flatMap((secret) => {
    const name = secret.spec?.annotations?.name ?? '';
    if (!name.startsWith(prefix)) return [];
    if (!decoded.has(secret)) decoded.set(secret, jsonOf(secret, pageShape));
    return [[Number(name.slice(prefix.length)), decoded.get(secret)] as const];
  });
  return new Map(pages.toSorted(([one], [other]) => one - other));
}

export function putPage(tx: WriteTransaction, number: number, entries: readonly TimelineEntry[]): void {
  if (entries.length === 0) deleteInternal(tx, prefix + number);
  else putInternal(tx, prefix + number, Buffer.from(JSON.stringify(entries)));
}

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
  const pages = [...pagesOf(tx).values()];
  const wanted = pages
    .flatMap((page) => page ?? [])
    .filter(({ Last }) => Date.parse(Last) >= since)
    .filter(({ Services }) => service === undefined || Services.includes(service))
    .filter(({ Nodes }) => node === undefined || Nodes.includes(node))
    .filter(({ Stack }) => stacks === undefined || stacks.includes(Stack));
  const latest = new Set(wanted.toSorted((a, b) => Date.parse(a.Last) - Date.parse(b.Last)).slice(-limit));
  return {
    Entries: wanted.filter((each) => latest.has(each)).sort((a, b) => Date.parse(a.Time) - Date.parse(b.Time)),
    Warnings: pages.includes(undefined) ? ['this manager cannot read a part of the timeline'] : [],
  };
}
