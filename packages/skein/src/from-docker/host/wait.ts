import { setTimeout as sleep } from 'node:timers/promises';

const pollMs = 100;

/** @returns false if the time ran out first. */
export async function waitUntil(isDone: () => boolean | Promise<boolean>, timeoutMs: number): Promise<boolean> {
  const deadline = performance.now() + timeoutMs;
  while (!(await isDone())) {
    if (performance.now() > deadline) return false;
    await sleep(pollMs);
  }
  return true;
}
