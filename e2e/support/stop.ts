/** A stopped test removes its labs and machines before it exits. Otherwise their processes would keep running. */
const removals = new Set<() => Promise<void>>();
let isStopping = false;

async function stop(): Promise<void> {
  // The terminal's signal is followed by the runner's.
  if (isStopping) return;
  isStopping = true;
  // The test goes on meanwhile, and fails. Its runner may have gone already.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  for (const outcome of await Promise.allSettled([...removals].map((remove) => remove())))
    if (outcome.status === 'rejected') console.error(outcome.reason);
  process.exit(1);
}

// Benchmarks use labs too, and handle their signals themselves.
if (process.env.NODE_TEST_CONTEXT !== undefined) process.on('SIGINT', stop).on('SIGTERM', stop);

/**
 * @returns a function that cancels the removal.
 * @throws Error during a stop, because the next test of the file must start nothing.
 */
export function removeOnStop(remove: () => Promise<void>): () => void {
  if (isStopping) throw new Error('the tests are being stopped');
  removals.add(remove);
  return () => void removals.delete(remove);
}
