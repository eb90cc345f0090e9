/** Asks whether a foreign mount answers. However many callers wait for it, one small process does. */
import { SkeinError } from '../../../base/errors.ts';
import { printable } from '../../../base/text/printable.ts';
import { runForMount } from './children.ts';
import type { StoragePlace } from './storage.ts';

/** How long a caller waits for a mount, unless it has a reason to give up earlier. Disks spin up, and servers fail over. */
export const mountPatienceMs = 60_000;
/** After this time, the question is asked anew. */
const longestProbeMs = 600_000;
/** How programs report a mount that has lost its server. */
export const brokenMount = /Stale file handle|Transport endpoint is not connected|Input\/output error|Host is down/;

/** A mount does not answer. It may return. */
export class DeadMount extends SkeinError {
  /** Such as `the mount /mnt (nfs4, nas:/data), which does not answer`. */
  readonly subject: string;
  /** It fails, and does not just hang. */
  readonly isBroken: boolean;

  constructor(name: string, reason?: string) {
    const state = reason === undefined ? 'does not answer' : `fails (${reason})`;
    super('Unavailable', printable(`${name} ${state}: check its server or disk, and try again`));
    this.isBroken = reason !== undefined;
    this.subject = printable(`${name}, which ${state}`);
  }
}

/** For the `catch` of a call whose result may stay unknown. */
export function ifDeadMount(error: unknown): undefined {
  if (!(error instanceof DeadMount)) throw error;
}

/** Something that has been started for a mount, and that several callers may wait for. */
export interface Attempt<Result = void> {
  readonly name: string;
  /** By `performance.now()`. */
  readonly since: number;
  readonly ended: Promise<Result>;
}

/** A daemon that stops lets a mount answer within this time. */
const stoppingPatienceMs = 2_000;
let longestPatienceMs = Number.POSITIVE_INFINITY;
/** Each sets the timer of a wait. BOUNDED by the callers. */
const waits = new Set<() => void>();

/** Shortens all waits for the rest of this process, so that a dead mount does not hold up its end. */
export function stopWaitingForMounts(): void {
  longestPatienceMs = stoppingPatienceMs;
  for (const setTimer of waits) setTimer();
}

/** The time counts from the attempt's start, so callers of a mount that has long been dead do not wait. @throws DeadMount. */
export function within<Result>(patienceMs: number, { name, since, ended }: Attempt<Result>): Promise<Result> {
  const { promise, resolve, reject } = Promise.withResolvers<Result>();
  let timer: NodeJS.Timeout | undefined;
  const setTimer = (): void => {
    const leftMs = since + Math.min(patienceMs, longestPatienceMs) - performance.now();
    clearTimeout(timer);
    timer = setTimeout(() => reject(new DeadMount(name)), Math.max(0, leftMs));
  };
  waits.add(setTimer);
  setTimer();
  ended.then(resolve, reject);
  return promise.finally(() => {
    waits.delete(setTimer);
    clearTimeout(timer);
  });
}

/** statfs(2) comes first, because clients of network file systems answer other calls from their caches. */
const probeScript = 'stat -f -- "$1" >/dev/null && exec realpath -z -- "$1"';

interface Answer {
  /** Why the mount does not work. */
  readonly fault?: string | undefined;
  /** Without links. It is missing after an error. */
  readonly path?: string;
}

interface Probe {
  readonly since: number;
  /** Callers that wait now. A promise would keep each one that has given up. */
  readonly waiters: Set<PromiseWithResolvers<Answer>>;
}

/** By key. BOUNDED by the foreign mounts, and by the paths on those that answer. */
const probes = new Map<string, Probe>();

/**
 * Waits until each place has answered, one after the other. An error such as a missing file is an answer, too.
 * @returns the path of the last place without links, if it was found. @throws DeadMount.
 */
export async function reach(
  places: readonly StoragePlace[],
  patienceMs = mountPatienceMs,
): Promise<string | undefined> {
  let last: Answer = {};
  for (const place of places) {
    const { since, waiters } = probes.get(place.key) ?? startProbe(place);
    const answer = Promise.withResolvers<Answer>();
    waiters.add(answer);
    const attempt = { name: place.name, since, ended: answer.promise };
    last = await within(patienceMs, attempt).finally(() => waiters.delete(answer));
    if (last.fault !== undefined) throw new DeadMount(place.name, last.fault);
  }
  return last.path;
}

function startProbe({ key, path }: StoragePlace): Probe {
  const probe: Probe = { since: performance.now(), waiters: new Set() };
  const answer = runForMount('sh', ['-c', probeScript, 'sh', path], longestProbeMs).then(
    ({ code, output, errors }): Answer => {
      if (code === null) return { fault: 'no answer' };
      // The reason follows the path, which may contain any text.
      return code === 0
        ? { path: output.slice(0, -1) }
        : { fault: brokenMount.exec(errors.split(': ').at(-1) ?? '')?.[0] };
    },
  );
  const end = (): void => {
    probes.delete(key);
    for (const waiter of probe.waiters) waiter.resolve(answer);
  };
  answer.then(end, end);
  probes.set(key, probe);
  return probe;
}
