/** Keeps track of the host's condition: for the scheduler, the doctor and the metrics. */
import type { NetworkNamespace } from '@skein/netlink';
import { type Clock, errorText, everyTick, type Logger, systemClock } from '../../base/index.ts';
import type { ContainerRuntime } from '../../runtime/container/index.ts';
import type { HostCondition, HostProblem, HostUsage } from '../model/host.ts';
import { CgroupLimits } from './cgroups.ts';
import { withConsumer } from './consumers.ts';
import { Disk } from './disk.ts';
import { Programs } from './executables.ts';
import { inotifyProblems, limitProblems, memoryOf, memoryProblems, noDescriptor, processorProblems } from './kernel.ts';
import { countersOf, LinkWatch } from './link.ts';
import { Processors } from './processors.ts';

/**
 * Twice the usual rate would add over a tenth to an idle worker's CPU time. A host that cannot start tasks looks more often,
 * so that it gets tasks again soon.
 */
const periods = { usualMs: 60_000, unfitMs: 3_000 } as const;

export interface HostWatchOptions {
  /** Where the daemon writes. The data root comes first. */
  readonly directories: readonly string[];
  /** The directory of the host's cgroup of version 2, if several hosts share the machine. */
  readonly cgroup: string | undefined;
  readonly cgroupParent: string;
  readonly runtime: Pick<ContainerRuntime, 'containerd' | 'running'>;
  readonly host: NetworkNamespace;
  /** The node's address; '' outside of a swarm. */
  readonly address: () => string;
  readonly logger: Logger;
  readonly clock?: Clock;
}

interface Look extends HostCondition {
  readonly disks: HostUsage['disks'];
}

export class HostWatch implements Disposable {
  readonly #options: HostWatchOptions;
  readonly #disks: readonly Disk[];
  readonly #programs: Programs;
  readonly #processors: Processors;
  readonly #link: LinkWatch;
  readonly #cgroups: CgroupLimits;
  #timer: Disposable | undefined;
  #looking: Promise<Look> | undefined;
  #problems: readonly HostProblem[] = [];
  #last: { readonly at: number; readonly disks: Look['disks'] } = { at: -Infinity, disks: [] };

  constructor(options: HostWatchOptions) {
    const { directories, runtime, cgroup, clock = systemClock } = options;
    this.#options = options;
    this.#disks = directories.map((path, index) => new Disk(path, index === 0, clock));
    this.#programs = new Programs(runtime, clock);
    this.#processors = new Processors(cgroup, clock);
    this.#cgroups = new CgroupLimits(options.cgroupParent);
    this.#link = new LinkWatch(clock);
    this.#timer = everyTick(periods.usualMs, () => void this.#look());
    void this.#look();
  }

  /** Why the host could not start tasks at the last look. */
  get unfit(): HostProblem | undefined {
    return this.#problems.find(({ level }) => level === 'unfit');
  }

  /** Looks now. Never rejects. @returns why the host cannot start tasks. */
  async check(): Promise<HostProblem | undefined> {
    await this.#look();
    return this.unfit;
  }

  async condition(): Promise<HostCondition> {
    const { problems, pending } = await this.#look();
    const running = this.#options.runtime.running();
    return { problems: await Promise.all(problems.map((each) => withConsumer(each, running))), pending };
  }

  /** Leaves out disks that do not answer. @param ageMs a look of this age will do, because each one writes to the disks. */
  async usage(ageMs = 0): Promise<HostUsage> {
    const { disks } = performance.now() - this.#last.at < ageMs ? this.#last : await this.#look();
    const { total, available } = memoryOf();
    return { cpu: this.#processors.read(), memory: { total, available }, disks };
  }

  [Symbol.dispose](): void {
    this.#timer?.[Symbol.dispose]();
    this.#timer = undefined;
  }

  #look(): Promise<Look> {
    this.#looking ??= this.#lookNow().then((look) => {
      this.#looking = undefined;
      this.#last = { at: performance.now(), disks: look.disks };
      this.#note(look.problems);
      return look;
    });
    return this.#looking;
  }

  /** Never rejects. */
  async #lookNow(): Promise<Look> {
    try {
      const { host, address } = this.#options;
      const memory = memoryOf();
      const kernel = [
        ...limitProblems(),
        ...memoryProblems(memory),
        ...this.#cgroups.problems(memory),
        ...inotifyProblems(),
        ...processorProblems(this.#processors.read()),
        ...this.#link.problems(countersOf(host, address())),
      ];
      const [disks, programs] = await Promise.all([this.#lookAtDisks(), this.#programs.look()]);
      // In the order of causes: a lack of threads or of space also stops containerd.
      const problems = [...kernel, ...disks.problems, ...programs.problems];
      return { problems, pending: [...disks.pending, ...programs.pending], disks: disks.disks };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EMFILE')
        return { problems: [noDescriptor()], pending: [], disks: [] };
      return { problems: this.#problems, pending: [`its resources (${errorText(error)})`], disks: [] };
    }
  }

  /** Of several directories on one file system, the first that has a problem speaks for all. */
  async #lookAtDisks(): Promise<Look> {
    const states = await Promise.all(this.#disks.map(async (disk) => ({ path: disk.path, ...(await disk.look()) })));
    const groups = [...Map.groupBy(states, ({ reading }) => reading?.device).values()];
    return {
      problems: groups.flatMap((group) => group.find(({ problems }) => problems.length > 0)?.problems ?? []),
      pending: groups
        .flatMap((group) => group.find(({ isPending }) => isPending) ?? [])
        .map(({ path }) => `the disk of ${path}`),
      disks: groups.flatMap(([first]) => first?.reading?.usage ?? []),
    };
  }

  #note(problems: readonly HostProblem[]): void {
    const { logger } = this.#options;
    const [before, wasUnfit] = [this.#problems, this.unfit !== undefined];
    this.#problems = problems;
    const lacks = (list: readonly HostProblem[], { subject }: HostProblem): boolean =>
      !list.some((each) => each.subject === subject);
    for (const { subject, cause, remedy, level } of problems.filter((each) => lacks(before, each)))
      logger.warn(
        { problem: subject, cause, remedy },
        `this host ${level === 'unfit' ? 'cannot start tasks' : 'has a problem'}`,
      );
    for (const { subject } of before.filter((each) => lacks(problems, each)))
      logger.info({ problem: subject }, 'a problem of this host has ended');
    if (this.#timer === undefined || wasUnfit === (this.unfit !== undefined)) return;
    this.#timer[Symbol.dispose]();
    this.#timer = everyTick(wasUnfit ? periods.usualMs : periods.unfitMs, () => void this.#look());
  }
}
