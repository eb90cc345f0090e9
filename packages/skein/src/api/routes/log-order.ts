/** Puts the last lines of several tasks in the order of their times. */

/** Beyond this, lines are sorted in parts, so that memory stays bounded. */
const largestPartBytes = 4 * 1024 * 1024;
const bytesPerEntry = 256;

/** Lines of the same time keep their order. If the source fails, the lines so far come first. */
export async function* inOrderOfTime<Entry extends { readonly timestamp: string; readonly line: Uint8Array }>(
  entries: AsyncIterable<Entry>,
): AsyncIterable<Entry> {
  let [part, bytes]: [Entry[], number] = [[], 0];
  // The times have nine decimals and are in UTC.
  const sorted = (): Entry[] =>
    part.sort((a, b) => Number(a.timestamp > b.timestamp) - Number(a.timestamp < b.timestamp));
  try {
    for await (const entry of entries) {
      part.push(entry);
      bytes += entry.line.length + bytesPerEntry;
      if (bytes < largestPartBytes) continue;
      yield* sorted();
      [part, bytes] = [[], 0];
    }
  } catch (error) {
    yield* sorted();
    throw error;
  }
  yield* sorted();
}
