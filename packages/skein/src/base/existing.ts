import { SkeinError } from './errors.ts';

/** Loads each object of a list. Leaves out those that were removed after they were listed. */
export async function loadExisting<Listed, Loaded>(
  listed: Iterable<Listed>,
  load: (item: Listed) => Promise<Loaded>,
): Promise<Loaded[]> {
  const loaded = await Promise.all(
    Array.from(listed, async (item): Promise<Loaded[]> => {
      try {
        return [await load(item)];
      } catch (error) {
        if (error instanceof SkeinError && error.code === 'NotFound') return [];
        throw error;
      }
    }),
  );
  return loaded.flat();
}
