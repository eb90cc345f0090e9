/** Health checks: runs probes and applies Docker's rules to their results (moby daemon/health.go). */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Logger, longestTimeoutMs } from '../../../base/index.ts';
import { formatTime, nowNanoseconds } from '../../../base/time/timestamps.ts';
import { isUnavailable } from '../../containerd/client.ts';
import type { ContainerState, Healthcheck } from '../types.ts';

type Health = NonNullable<ContainerState['Health']>;

const millisecond = 1e6;
/** Docker's defaults. Durations in nanoseconds. */
const defaultInterval = 30e9;
const defaultTimeout = 30e9;
const defaultStartInterval = 5e9;
const defaultRetries = 3;
/** Stored results, and bytes of output stored for each. */
const keptResults = 5;
const maximumOutputBytes = 4096;

export interface ProbeResult {
  readonly exitCode: number;
  readonly output: string;
  readonly timedOut: boolean;
}

const defaultShell = ['/bin/sh', '-c'];

/** @returns the command of a health check, or undefined if there is none (`NONE`, or an empty test). */
export function probeCommand(test: readonly string[], shell?: readonly string[] | null): string[] | undefined {
  const [kind, ...rest] = test;
  if (kind === 'CMD' && rest.length > 0) return rest;
  if (kind === 'CMD-SHELL' && rest.length > 0) return [...(shell?.length ? shell : defaultShell), ...rest];
  return undefined;
}

/** @returns the health after one more probe. Failures within the start period do not count until the first success. */
export function nextHealth(
  health: Health,
  result: { exitCode: number; output: string; start: string; end: string },
  rules: { retries: number; inStartPeriod: boolean },
): Health {
  const entry = {
    Start: result.start,
    End: result.end,
    ExitCode: result.exitCode,
    Output: result.output.slice(0, maximumOutputBytes),
  };
  const Log = [...health.Log, entry].slice(-keptResults);
  if (result.exitCode === 0) return { Status: 'healthy', FailingStreak: 0, Log };
  if (health.Status === 'starting' && rules.inStartPeriod) return { ...health, Log };
  const FailingStreak = health.FailingStreak + 1;
  return { Status: FailingStreak >= rules.retries ? 'unhealthy' : health.Status, FailingStreak, Log };
}

/**
 * @param sinceStartMs time since the container's start.
 * @returns the time until the next probe in milliseconds: the start interval within the start period until the first
 * success, then the interval.
 */
export function pauseMs(check: Healthcheck, status: string, sinceStartMs: number): number {
  const isStarting = status === 'starting' && sinceStartMs < (check.StartPeriod ?? 0) / millisecond;
  const pause = isStarting ? check.StartInterval || defaultStartInterval : check.Interval || defaultInterval;
  return Math.min(pause / millisecond, longestTimeoutMs);
}

/**
 * An early probe comes between Docker's, while a new task has not passed one. Its failure does not count, and is not logged.
 * @returns the time until the next one in milliseconds. It grows, so that a slow start costs few probes.
 */
const earlyPauseMs = (sinceStartMs: number): number => Math.max(500, sinceStartMs / 10);

/** As in dockerd, which shows the duration as Go does. */
export function timeoutText(timeoutMs: number, output: string): string {
  const text = `Health check exceeded timeout (${timeoutMs < 1000 ? `${timeoutMs}ms` : `${timeoutMs / 1000}s`})`;
  return output === '' ? text : `${text}: ${output}`;
}

interface HealthOptions {
  /** For CMD-SHELL; null means the default. */
  shell: readonly string[] | null | undefined;
  /** Known from an earlier daemon. A new run of the container keeps only the log. */
  before: Health | undefined;
  /** Start of this run of the container, in milliseconds since the epoch. */
  startedMs: number;
  /** @returns undefined if nothing is known about the result. */
  probe: (command: string[], timeoutMs: number) => Promise<ProbeResult | undefined>;
  changed: (health: Health, statusChanged: boolean) => Promise<void>;
  /** Whether it gets early probes. */
  checksEarly?: boolean;
  /** Paused containers are not probed. */
  paused: () => boolean;
  logger: Logger;
}

/** Probes one run of a container until `stop`. */
export class HealthMonitor {
  readonly #stopped = new AbortController();

  /** @returns undefined if the container has no health check. */
  static start(check: Healthcheck | undefined, options: HealthOptions): HealthMonitor | undefined {
    const command = check && probeCommand(check.Test, options.shell);
    if (!command) return undefined;
    const monitor = new HealthMonitor();
    monitor.#run(command, check, options).catch((error: unknown) => {
      if (!monitor.#stopped.signal.aborted) options.logger.error({ err: error }, 'health checks stopped');
    });
    return monitor;
  }

  async #run(command: string[], check: Healthcheck, options: HealthOptions): Promise<void> {
    const { signal } = this.#stopped;
    const sinceStartMs = (): number => Date.now() - options.startedMs;
    let health = options.before ?? { Status: 'starting', FailingStreak: 0, Log: [] };
    // A full disk must not end the checks. The next result is saved again.
    const report = (statusChanged: boolean): Promise<void> =>
      options.changed(health, statusChanged).catch((error: unknown) => {
        options.logger.warn({ err: error }, 'could not save the result of a health check');
      });
    await report(false);
    let dueAt: number | undefined;
    for (;;) {
      dueAt ??= performance.now() + pauseMs(check, health.Status, sinceStartMs());
      const [leftMs, earlyMs] = [Math.max(0, dueAt - performance.now()), earlyPauseMs(sinceStartMs())];
      // A start interval is the user's own choice for these probes.
      const isEarly = options.checksEarly && health.Status === 'starting' && !check.StartInterval && earlyMs < leftMs;
      if (!isEarly) dueAt = undefined;
      await sleep(isEarly ? earlyMs : leftMs, undefined, { signal, ref: false });
      if (options.paused()) continue;
      const timeoutMs = (check.Timeout || defaultTimeout) / millisecond;
      const inStartPeriod = sinceStartMs() < (check.StartPeriod ?? 0) / millisecond;
      const start = nowNanoseconds();
      const result = await options.probe(command, timeoutMs).catch((error: Error) => {
        // While containerd restarts, nothing is known about the container.
        if (isUnavailable(error) || isUnavailable(error.cause)) return undefined;
        return { exitCode: -1, output: error.message, timedOut: false };
      });
      if (signal.aborted) return;
      if (result === undefined || (isEarly && (result.timedOut || result.exitCode !== 0))) continue;
      dueAt = undefined;
      const output = result.timedOut ? timeoutText(timeoutMs, result.output) : result.output;
      const times = { start: formatTime(start), end: formatTime(nowNanoseconds()) };
      const rules = { retries: check.Retries || defaultRetries, inStartPeriod };
      const next = nextHealth(health, { exitCode: result.timedOut ? -1 : result.exitCode, output, ...times }, rules);
      const statusChanged = next.Status !== health.Status;
      health = next;
      await report(statusChanged);
    }
  }

  stop(): void {
    this.#stopped.abort();
  }
}
