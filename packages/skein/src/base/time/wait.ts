import { setTimeout as sleep } from 'node:timers/promises';

/** Polls something that sends no event. @returns false if the time ran out first. */
export async function waitUntil(
  isDone: () => boolean | Promise<boolean>,
  timeoutMs: number,
  pollMs = 100,
  signal?: AbortSignal,
): Promise<boolean> {
  const deadline = performance.now() + timeoutMs;
  while (!(await isDone())) {
    if (performance.now() > deadline) return false;
    await sleep(pollMs, undefined, { signal });
  }
  return true;
}
