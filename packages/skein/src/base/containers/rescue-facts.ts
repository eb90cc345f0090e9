/** A rescue is a volume with the files that a task wrote beside its empty volume. The client must not load these shapes. */
import * as z from 'zod';

const placeShape = z.object({
  /** In the container. It is a directory, or a file in `/`. */
  path: z.string(),
  bytes: z.number(),
  hasImageFiles: z.boolean(),
  /** It has the files of a database server. */
  isServer: z.boolean(),
});
export type DataPlace = z.infer<typeof placeShape>;

/** The value of the volume's label. */
export const rescueLabelShape = z.object({
  service: z.string(),
  /** Such as `db.1`. */
  slot: z.string(),
  container: z.string(),
  isOfStack: z.boolean(),
  /** The mount that has stayed empty. */
  empty: z.object({ source: z.string(), target: z.string() }),
  places: z.array(placeShape),
  /** In milliseconds since the epoch. */
  startedAt: z.number(),
  ranMs: z.number(),
});

export const rescueShape = rescueLabelShape.extend({
  volume: z.string(),
  /** While the task runs, it is `due`, or `excess` if the slot has too many. A `kept` one is `mounted` while it is in use. */
  state: z.enum(['due', 'excess', 'kept', 'mounted']),
});
export type Rescue = z.infer<typeof rescueShape>;
