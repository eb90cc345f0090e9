/** The journal's second file, `objects.json`: how far each object has come in either direction. */
import { join } from 'node:path';
import * as z from 'zod';
import { JournalFile } from '../journal-file.ts';
import { inventoryShape, volumeShape } from './inventory.ts';

type Outcome<State> = { state: 'done'; id: string } | { state: State; id?: never };

/** An object without an entry is untried. `State` is the only other state without an ID, and the file has '' for it. */
class Outcomes<State> extends Map<string, Outcome<State>> {
  idOf(key: string): string | undefined {
    return this.get(key)?.id;
  }

  ids(): string[] {
    return [...this.values()].flatMap(({ id }) => id ?? []);
  }

  toJSON(): Record<string, string> {
    return Object.fromEntries([...this].map(([key, { id = '' }]) => [key, id]));
  }
}

const texts = z.record(z.string(), z.string()).default(() => ({}));

function outcomes<const State>(state: State) {
  const outcomeOf = (id: string): Outcome<State> => (id === '' ? { state } : { state: 'done', id });
  return texts.transform((ids) => new Outcomes(Object.entries(ids).map(([key, id]) => [key, outcomeOf(id)])));
}

/** One direction. Keys are IDs in the old engine, and values are IDs in the new one. */
const movedShape = z.object({
  /** The old engine's objects. Containers have the state and restart policy from before they were stopped. */
  inventory: inventoryShape.optional(),
  /** By container: the image with its changed files, in the old engine. */
  commits: outcomes('unchanged'),
  images: texts,
  /** By name. */
  networks: outcomes('refused'),
  /** A container is `creating` from just before the request until it has its networks and its log. */
  containers: outcomes('creating'),
  /** By container: a hash of its settings when it arrived. */
  fingerprints: texts,
  /** By kind and name, such as `container/db`: why the engine has refused to create or start it. */
  refusals: texts,
  started: z.array(z.string()).default(() => []),
  /** A tag that names another image for a moment, and the image that it must name again. */
  borrowedTag: z.object({ tag: z.string(), image: z.string() }).optional(),
});

const shape = z
  .object({
    there: movedShape.prefault({}),
    back: movedShape.prefault({}),
    /** The first two belong to the way to Skein, and the others to the way back. */
    reached: z.array(z.enum(['volumes moved', 'creating', 'saved', 'left'])).default(() => []),
    /** The volumes that Skein had when they were returned. */
    returnedVolumes: z.array(volumeShape).optional(),
  })
  .transform(({ there, back, ...rest }) => ({ toSkein: there, toDockerd: back, ...rest }));

export type Moved = z.infer<typeof movedShape>;
type ObjectsRecord = z.infer<typeof shape>;
type Milestone = ObjectsRecord['reached'][number];

export class ObjectJournal extends JournalFile<ObjectsRecord> {
  /** Without a file, the record is empty. @throws DamagedState */
  static open(directory: string): ObjectJournal {
    const path = join(directory, 'objects.json');
    return new ObjectJournal(path, JournalFile.read(path, shape) ?? shape.parse({}));
  }

  protected textOf({ toSkein, toDockerd, ...rest }: ObjectsRecord): string {
    return JSON.stringify({ there: toSkein, back: toDockerd, ...rest });
  }

  hasReached(milestone: Milestone): boolean {
    return this.record.reached.includes(milestone);
  }

  reach(milestone: Milestone): void {
    this.save({ reached: [...new Set([...this.record.reached, milestone])] });
  }
}
