/** Sends independent requests at once, so that a distant daemon costs one round trip for all of them. */

/** Requests of one command at once. */
export const mostTogether = 8;

/** Like `Promise.all`, but waits for all, and then throws the first error in their order. So no error depends on timing. */
export async function inOrder<const All extends readonly unknown[]>(
  all: All,
): Promise<{ -readonly [Index in keyof All]: Awaited<All[Index]> }> {
  for (const result of await Promise.allSettled(all)) if (result.status === 'rejected') throw result.reason;
  return await Promise.all(all);
}

/** Works on several items at once. It begins none after a failure. @returns the results in the order of the items. */
export async function together<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const begun: Promise<Result>[] = [];
  const waiting = items.values();
  let hasFailed = false;
  const takeTurns = async (): Promise<void> => {
    for (const item of waiting) {
      if (hasFailed) return;
      const result = work(item);
      begun.push(result);
      await result.catch(() => {
        hasFailed = true;
      });
    }
  };
  await Promise.all(Array.from({ length: mostTogether }, takeTurns));
  return await inOrder(begun);
}
