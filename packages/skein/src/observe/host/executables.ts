/** Whether the programs that the daemon depends on are installed, and work. */
import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { promisify } from 'node:util';
import { findProgram } from '../../base/host/find-program.ts';
import { statOf } from '../../base/host/processes.ts';
import { type Clock, errorText } from '../../base/index.ts';
import type { ContainerRuntime } from '../../runtime/container/index.ts';
import type { HostProblem } from '../model/host.ts';
import { Probe } from './probe.ts';

/** By name: Debian's package, and what needs the program if tasks do not. */
const ownPrograms: Readonly<Record<string, readonly [string, string?]>> = {
  bash: ['bash'],
  mount: ['mount'],
  umount: ['mount'],
  tar: ['tar', 'docker cp, export and build'],
  ps: ['procps', 'docker top'],
  rsync: ['rsync', 'skein volume move'],
};
/** A containerd of somebody else has its own PATH. */
const containerdPrograms: typeof ownPrograms = { 'containerd-shim-runc-v2': ['containerd'], runc: ['runc'] };

const reinstall = (name: string): string => `install the package ${name} again`;

export type Runtime = Pick<ContainerRuntime, 'containerd'>;

export class Programs {
  readonly #runtime: Runtime;
  readonly #containerd: Probe<void>;
  readonly #runc: Probe<void>;
  /** The file of runc that has worked. A start of it costs more than all other checks. */
  #workingRunc = '';

  constructor(runtime: Runtime, clock: Clock) {
    this.#runtime = runtime;
    this.#containerd = new Probe(() => runtime.containerd.ping(), clock);
    this.#runc = new Probe(() => this.#tryRunc(), clock);
  }

  async look(): Promise<{ problems: HostProblem[]; pending: string[] }> {
    const [containerd, runc] = await Promise.all([this.#containerd.look(), this.#runc.look()]);
    const problems = this.#missing();
    if (containerd.outcome?.state === 'hangs') problems.push(this.#hanging(containerd.outcome.seconds));
    if (containerd.outcome?.state === 'failed') problems.push(this.#away(containerd.outcome.error));
    if (runc.outcome !== undefined && runc.outcome.state !== 'done') {
      const cause = runc.outcome.state === 'failed' ? errorText(runc.outcome.error).trim() : 'runc --version hangs';
      problems.push({ level: 'unfit', subject: 'runc does not work', cause, remedy: reinstall('runc') });
    }
    return {
      problems,
      pending: [...(containerd.isPending ? ['containerd'] : []), ...(runc.isPending ? ['runc'] : [])],
    };
  }

  #missing(): HostProblem[] {
    const needed = { ...ownPrograms, ...(this.#runtime.containerd.isManaged && containerdPrograms) };
    return Object.entries(needed)
      .filter(([name]) => findProgram(name) === undefined)
      .map(([name, [source, affects]]) => ({
        ...(affects ? { level: 'lack', affects } : { level: 'unfit' }),
        subject: `the program ${name} is missing`,
        cause: `no directory of the daemon's PATH has an executable ${name}`,
        remedy: reinstall(source),
      }));
  }

  async #tryRunc(): Promise<void> {
    const file = this.#runtime.containerd.isManaged ? findProgram('runc') : undefined;
    if (file === undefined) return;
    const { ino, ctimeMs } = statSync(file);
    const identity = `${file} ${ino} ${ctimeMs}`;
    if (identity === this.#workingRunc) return;
    const { stdout } = await promisify(execFile)(file, ['--version'], { timeout: 60_000 });
    if (stdout === '') throw new Error(`${file} --version prints nothing`);
    this.#workingRunc = identity;
  }

  #hanging(seconds: number): HostProblem {
    const pid = this.#runtime.containerd.pid();
    const isStopped = pid !== undefined && statOf(pid).state === 'T';
    const restart = pid === undefined ? 'systemctl restart containerd' : `kill -KILL ${pid}`;
    return {
      level: 'unfit',
      subject: 'containerd hangs',
      cause: `it has not answered for ${seconds} s${isStopped ? ': a signal has stopped it' : ''}`,
      remedy: isStopped ? `kill -CONT ${pid}` : `${restart} # it starts again, and containers keep running`,
    };
  }

  #away(error: unknown): HostProblem {
    const { isManaged, startFailure } = this.#runtime.containerd;
    const failure = startFailure();
    return {
      level: 'unfit',
      subject: failure ? 'containerd cannot start' : 'containerd does not answer',
      cause: failure || errorText(error),
      remedy: isManaged
        ? `remove the cause, or ${reinstall('containerd')}. Skein keeps trying to start it`
        : 'systemctl status containerd',
    };
  }
}
