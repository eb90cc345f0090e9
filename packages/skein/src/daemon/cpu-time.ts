/** Tells an idle daemon from a busy one. */
import { everyTick } from '../base/index.ts';

/** The daemon is idle while it uses less than this share of a processor. */
export const idleShare = 0.05;
/** It is busy after this much CPU time beyond that share. It needs about half as much to start and to join a swarm. */
const busyMs = 2_000;
const lookMs = 1_000;

/** @returns the processor time that this process has used so far, in milliseconds. */
export function usedCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Calls `action` once, when the process has become busy. */
export function whenBusy(action: () => void, cpuMs = usedCpuMs): Disposable {
  let [before, excessMs] = [cpuMs(), 0];
  const timer = everyTick(lookMs, () => {
    const now = cpuMs();
    excessMs = Math.max(0, excessMs + now - before - idleShare * lookMs);
    before = now;
    if (excessMs < busyMs) return;
    timer[Symbol.dispose]();
    action();
  });
  return timer;
}
