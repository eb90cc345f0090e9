/** The timeline in the leader's memory. It folds repeats, and keeps the limits. */
import type { TimelineEntry, TimelineKind } from '../../../base/engine-api/index.ts';
import { printable } from '../../../base/index.ts';

export const limits = { ageMs: 7 * 24 * 3_600_000, entries: 2_000, names: 10 } as const;
const bytes = { text: 240, detail: 800, name: 64 } as const;
/** What happens again within this time is a repeat. */
const repeatMs = 3_600_000;
/** So many findings or changes of a node get entries of their own before they fold, because their order matters. */
const unfolded = 3;

export type Happening = Pick<TimelineEntry, 'Kind' | 'Level' | 'Text'> &
  Partial<Pick<TimelineEntry, 'Detail' | 'Who' | 'Services' | 'Nodes' | 'Stack'>>;

/** @returns printable text of at most so many bytes. */
export function shortened(text: string, most: number): string {
  const all = Buffer.from(printable(text));
  // A stream keeps back the bytes of a character that is cut.
  const start = () => new TextDecoder().decode(all.subarray(0, most - 3), { stream: true });
  return all.length <= most ? all.toString() : `${start()}…`;
}

const namesOf = (names: readonly string[]): string[] =>
  [...new Set(names.map((name) => shortened(name, bytes.name)))].slice(0, limits.names);
const isDeployment = (kind: TimelineKind): boolean => kind.startsWith('service-');

function entryOf(happening: Happening, now: number): TimelineEntry {
  const { Kind, Level, Text, Detail = '', Who = '', Services = [], Nodes = [], Stack = '' } = happening;
  const Time = new Date(now).toISOString();
  return {
    ...{ Time, Last: Time, Count: 1, Kind, Level },
    ...{ Text: shortened(Text, bytes.text), Detail: shortened(Detail, bytes.detail), Who: shortened(Who, bytes.text) },
    // A shortened name might be that of another stack, whose grant would see the entry.
    ...{ Services: namesOf(Services), Nodes: namesOf(Nodes), Stack: Stack.length <= bytes.text ? Stack : '' },
  };
}

function largest(entries: readonly TimelineEntry[], keyOf: (entry: TimelineEntry) => string): readonly TimelineEntry[] {
  const groups = [...Map.groupBy(entries, keyOf).values()];
  return groups.reduce((most, group) => (group.length > most.length ? group : most), []);
}

export class Book {
  #entries: readonly TimelineEntry[];

  constructor(entries: readonly TimelineEntry[]) {
    this.#entries = entries;
  }

  /** The oldest first. It is the same list until something changes. BOUNDED by `trim`. */
  get entries(): readonly TimelineEntry[] {
    return this.#entries;
  }

  /** @returns false if it only repeats an entry. */
  add(happening: Happening, now: number): boolean {
    const entry = entryOf(happening, now);
    const repeated = this.#repeatedBy(entry, now);
    if (!repeated) {
      this.#entries = [...this.#entries, entry];
      return true;
    }
    const { Time, Count, Nodes } = repeated;
    const folded = { ...entry, Time, Count: Count + 1, Nodes: namesOf([...Nodes, ...entry.Nodes]) };
    this.#entries = this.#entries.with(this.#entries.indexOf(repeated), folded);
    return false;
  }

  /** Beyond the limit, the noisiest source of the most frequent kind loses its oldest entry, so the rest of the week stays. */
  trim(now: number): void {
    const kept = new Set(this.#entries.filter(({ Last }) => now - Date.parse(Last) <= limits.ageMs));
    while (kept.size > limits.entries) {
      const ofKind = largest([...kept], ({ Kind }) => Kind);
      const [oldest] = largest(ofKind, ({ Services, Nodes }) => Services[0] ?? Nodes[0] ?? '');
      if (oldest) kept.delete(oldest);
    }
    if (kept.size < this.#entries.length) this.#entries = [...kept];
  }

  #repeatedBy({ Kind, Text, Detail, Who, Services, Stack }: TimelineEntry, now: number): TimelineEntry | undefined {
    // What follows a deployment is news.
    const deployed = this.#entries.findLastIndex(
      (entry) => isDeployment(entry.Kind) && Services.includes(entry.Services[0] ?? ''),
    );
    const same = this.#entries
      .slice(Math.max(deployed, 0))
      .filter((entry) => entry.Text === Text && entry.Kind === Kind && entry.Who === Who && entry.Stack === Stack)
      .filter((entry) => now - Date.parse(entry.Last) < repeatMs);
    const last = same.at(-1);
    if (isDeployment(Kind)) return last?.Detail === Detail ? last : undefined;
    const count = same.reduce((sum, entry) => sum + entry.Count, 0);
    return /^(finding|node)-/.test(Kind) && count < unfolded ? undefined : last;
  }
}
