/** Finds running containers that suffer from a limit, or lack something. */
import { availableParallelism } from 'node:os';
import { setImmediate as turn } from 'node:timers/promises';
import { evidenceText } from '../../base/containers/evidence.ts';
import { programOf } from '../../base/host/processes.ts';
import { everyTick, ifCode, ignoring, printable } from '../../base/index.ts';
import type { CgroupCounters, ContainerInspect, ContainerRuntime, HostConfig } from '../../runtime/container/index.ts';
import { skippedChecks } from '../../swarm/spec/index.ts';
import type { StrainFacts } from '../model/task-facts.ts';
import { exhaustedProcess, zombiesBelow } from './applications.ts';
import { MountProbe } from './mounts.ts';
import { goesOn } from './replicas.ts';
import { isDeafToSigterm } from './stops.ts';

/** Counters are compared with a reading of about this age. Containers with a CPU or pids limit are read at each tick. */
const window = { leastMs: 15_000, mostMs: 90_000, tickMs: 30_000 } as const;
/** Programs work hard while they start. */
const startMs = 30_000;
/** Shares of the scheduling periods, and of the time. A program that just fills its limit is throttled often, but briefly. */
const heavy = { periods: 0.5, time: 0.25 } as const;
const defaultPeriodMicroseconds = 100_000;
/** A single kill for memory is reported this long. */
const killMs = 60_000;
/** Health checks may fail during the start period. Nobody should wait longer than this to hear of it, though. */
const longestStartMs = 300_000;

interface Reading {
  /** Milliseconds since the epoch. */
  readonly at: number;
  readonly kills: number;
  readonly refusedForks: number;
  readonly throttled: { readonly periods: number; readonly ms: number };
}

export const serviceOf = ({ Config }: ContainerInspect): string => Config.Labels['com.docker.swarm.service.name'] ?? '';
export const isSkipped = ({ Config }: ContainerInspect): boolean => skippedChecks(Config.Labels).includes('programs');
export const ageOf = ({ State }: ContainerInspect): number => Date.now() - Date.parse(State.StartedAt);
const runOf = ({ Id, State }: ContainerInspect): string => `${Id} ${State.StartedAt}`;
const periodOf = ({ CpuPeriod }: HostConfig): number => CpuPeriod || defaultPeriodMicroseconds;
const cpusOf = (limits: HostConfig): number => limits.NanoCpus / 1e9 || (limits.CpuQuota ?? 0) / periodOf(limits);

export class StrainMeter implements Disposable {
  readonly #runtime: ContainerRuntime;
  readonly #mounts = new MountProbe();
  readonly #ticks: Disposable;
  /** By run of a container, oldest first. BOUNDED by the running containers and the window. */
  #readings = new Map<string, Reading[]>();

  constructor(runtime: ContainerRuntime, onError: (error: unknown) => void) {
    this.#runtime = runtime;
    this.#ticks = everyTick(window.tickMs, () => void this.#tick().catch(onError));
  }

  async read(): Promise<StrainFacts[]> {
    const containers = await this.#running();
    const [mounts, strains] = await Promise.all([this.#mounts.faultsOf(containers), this.#strainsOf(containers)]);
    return containers.flatMap((container, index) => {
      const found = { ...strains[index], ...(mounts[index]?.length && { mounts: mounts[index] }) };
      const names = { name: container.Name.slice(1), service: serviceOf(container) };
      return Object.keys(found).length === 0 ? [] : [{ ...names, ...found }];
    });
  }

  [Symbol.dispose](): void {
    this.#ticks[Symbol.dispose]();
    this.#mounts[Symbol.dispose]();
  }

  async #running(): Promise<ContainerInspect[]> {
    const running = (await this.#runtime.list()).filter((each) => each.State.Running && !isSkipped(each));
    this.#readings = new Map(running.map((each) => [runOf(each), this.#readings.get(runOf(each)) ?? []]));
    return running;
  }

  async #tick(): Promise<void> {
    for (const container of await this.#running()) {
      const limits = container.given.hostConfig;
      if (cpusOf(limits) > 0 || limits.PidsLimit > 0)
        ignoring(['NotFound'], () => this.#measure(container, this.#runtime.counters(container.Id)));
    }
  }

  async #strainsOf(containers: readonly ContainerInspect[]): Promise<(Partial<StrainFacts> | undefined)[]> {
    // One container in each turn of the event loop. It may have been removed by then.
    let next = Promise.resolve();
    return await Promise.all(
      containers.map((container) => {
        next = next.then(() => turn());
        return next.then(() => this.#strainOf(container)).catch(ifCode('NotFound'));
      }),
    );
  }

  /** @returns an earlier reading, and the present one. */
  #measure(container: ContainerInspect, counters: CgroupCounters): [Reading, Reading] {
    const [kills, refusedForks, throttled] = [counters.memoryKills(), counters.refusedForks(), counters.throttled()];
    const now = { at: Date.now(), kills, refusedForks, throttled };
    const start = { at: now.at - ageOf(container), kills: 0, refusedForks: 0, throttled: { periods: 0, ms: 0 } };
    const earlier = this.#readings.get(runOf(container)) ?? [];
    const usable = (earlier.length > 0 ? earlier : [start]).filter(({ at }) => Math.abs(now.at - at) < window.mostMs);
    const kept = usable.slice(
      Math.max(
        0,
        usable.findLastIndex(({ at }) => now.at - at >= window.leastMs),
      ),
    );
    const isDue = now.at - (kept.at(-1)?.at ?? 0) >= 1000;
    this.#readings.set(runOf(container), isDue ? [...kept, now] : kept);
    return [kept[0] ?? now, now];
  }

  async #strainOf(container: ContainerInspect): Promise<Partial<StrainFacts>> {
    const { Id, State, given } = container;
    const { Memory, PidsLimit, Init } = given.hostConfig;
    const counters = this.#runtime.counters(Id);
    const [before, now] = this.#measure(container, counters);
    const [last = 0, previous = last] = this.#runtime.memoryKillTimes(Id).toReversed();
    const isKilling = now.kills > before.kills || now.at - last < killMs || goesOn(last - previous, now.at - last);
    const isRefusing = now.refusedForks > before.refusedForks || counters.threads() >= PidsLimit;
    const throttled = ageOf(container) < startMs ? undefined : throttlingOf(given.hostConfig, before, now);
    const processes = counters.processes();
    const zombies = zombiesBelow(processes);
    const [exhausted, starting] = await Promise.all([exhaustedProcess(processes), this.#startingOf(container)]);
    return {
      ...(now.kills > 0 &&
        isKilling && { memoryKills: { count: now.kills, limit: counters.hasReachedMemoryLimit() ? Memory : 0 } }),
      ...(PidsLimit > 0 && now.refusedForks > 0 && isRefusing && { pidsLimit: PidsLimit }),
      ...(throttled && { throttled }),
      ...(exhausted && { descriptors: { program: printable(programOf(exhausted.pid)), limit: exhausted.limit } }),
      ...(zombies && {
        zombies: {
          program: printable(programOf(zombies.pid)),
          count: zombies.count,
          needsInit: zombies.pid === State.Pid && !Init,
        },
      }),
      ...(starting && { starting }),
      ...(isDeaf(container) && { deafProgram: printable(programOf(State.Pid)) }),
    };
  }

  async #startingOf(container: ContainerInspect): Promise<StrainFacts['starting']> {
    const { Status, Log = [], FailingStreak = 0 } = container.State.Health ?? {};
    if (Status !== 'starting' || !Log.at(-1)?.ExitCode || ageOf(container) < startMs) return undefined;
    const evidence = evidenceText(await this.#runtime.evidence(container.Id, 'health'));
    // Only failures after the start period count towards the streak.
    return { evidence, isLate: FailingStreak > 1 || ageOf(container) > longestStartMs };
  }
}

function isDeaf(container: ContainerInspect): boolean {
  const { StopSignal } = container.Config as { StopSignal?: string };
  const isUsual = ['SIGTERM', 'TERM', '15'].includes(StopSignal || 'SIGTERM');
  return serviceOf(container) !== '' && isUsual && isDeafToSigterm(container.State.Pid);
}

function throttlingOf(limits: HostConfig, before: Reading, now: Reading): StrainFacts['throttled'] {
  const [ms, limit] = [now.at - before.at, cpusOf(limits)];
  if (limit <= 0 || ms < window.leastMs) return undefined;
  const share = Math.min(1, ((now.throttled.periods - before.throttled.periods) * periodOf(limits)) / 1000 / ms);
  const isHeavy = share >= heavy.periods && now.throttled.ms - before.throttled.ms >= heavy.time * ms;
  return isHeavy ? { share, limit, most: availableParallelism() } : undefined;
}
