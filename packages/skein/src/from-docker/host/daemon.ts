/** Starts and stops this host's dockerd or skeind: through systemd, or else with the command line that it had. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import * as z from 'zod';
import { skeinArguments } from '../../base/host/own-processes.ts';
import { commandLineOf, hasEnded, parentOf, processLink, signalProcess } from '../../base/host/processes.ts';
import { errorText, SkeinError, waitUntil } from '../../base/index.ts';
import { runProgram } from './executables.ts';
import { environmentOf, findProcesses } from './processes.ts';
import { hasFailed, serviceOf, startUnits, systemctl, unitProperty } from './systemd.ts';

export type DaemonName = 'dockerd' | 'skeind';

export const launchShape = z.discriminatedUnion('by', [
  z.object({ by: z.literal('systemd'), service: z.string(), sockets: z.array(z.string()) }),
  z.object({
    by: z.literal('command'),
    words: z.array(z.string()),
    environment: z.record(z.string(), z.string()),
    directory: z.string(),
    log: z.string(),
  }),
]);
/** How a daemon is started. */
export type Launch = z.infer<typeof launchShape>;

const systemPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const startTimeoutMs = 300_000;
/** dockerd waits for the container with the longest stop timeout. */
const stopTimeoutMs = 600_000;

/** @returns the daemon's flags; undefined if the command line is another program's. */
export function flagsOf(name: DaemonName, words: readonly string[]): readonly string[] | undefined {
  if (name === 'dockerd') return basename(words[0] ?? '') === name ? words.slice(1) : undefined;
  const [command, ...flags] = skeinArguments(words) ?? [];
  return command === 'daemon' ? flags : undefined;
}

/** @throws SkeinError FailedPrecondition if there are several. */
export function findDaemon(name: DaemonName): number | undefined {
  const isDaemon = (words: readonly string[]): boolean => flagsOf(name, words) !== undefined;
  const all = findProcesses(isDaemon);
  // A child has its parent's command line between fork and exec. One that has ended since has neither.
  const found = all.filter((each) => !all.includes(parentOf(each)) && isDaemon(commandLineOf(each)));
  if (found.length <= 1) return found[0];
  throw new SkeinError('FailedPrecondition', `several ${name} run here (pids ${found.join(', ')}): stop all but one`);
}

/** @param logDirectory gets the log of a daemon that does not write to a file. */
export function launchOf(name: DaemonName, pid: number, logDirectory: string): Launch {
  const service = serviceOf(pid);
  if (service !== undefined) return { by: 'systemd', service, sockets: unitProperty(service, 'TriggeredBy') };
  const output = processLink(pid, 'fd/2');
  const isFile = output.startsWith('/') && statSync(output, { throwIfNoEntry: false })?.isFile();
  return {
    by: 'command',
    words: commandLineOf(pid),
    environment: environmentOf(pid),
    directory: processLink(pid, 'cwd'),
    log: isFile ? output : join(logDirectory, `${name}.log`),
  };
}

/** Each method can be repeated, whatever state the daemon is in. */
export class Daemon {
  readonly #name: DaemonName;
  readonly #launch: Launch;
  readonly #ask: () => Promise<unknown>;

  /** @param ask rejects while the daemon does not answer. */
  constructor(name: DaemonName, launch: Launch, ask: () => Promise<unknown>) {
    this.#name = name;
    this.#launch = launch;
    this.#ask = ask;
  }

  get isRunning(): boolean {
    return findDaemon(this.#name) !== undefined;
  }

  /** The directories in which the daemon looks for programs. */
  get path(): string {
    return (this.#launch.by === 'command' && this.#launch.environment.PATH) || systemPath;
  }

  /** Undefined if it is not installed. */
  get program(): string | undefined {
    const launch = this.#launch;
    const [first = ''] = launch.by === 'command' ? launch.words : [];
    const places = first.includes('/')
      ? [resolve(launch.by === 'command' ? launch.directory : '/', first)]
      : this.path.split(':').map((directory) => join(directory, this.#name));
    return places.find((place) => existsSync(place));
  }

  /** Asks the installed program, which may have been upgraded since the move. @throws SkeinError */
  majorVersion(): number {
    const program = this.program ?? this.#name;
    const text = runProgram(program, ['--version']).trim();
    const [, major] = /version v?(\d+)\./.exec(text) ?? [];
    if (major !== undefined) return Number(major);
    throw new SkeinError(
      'FailedPrecondition',
      `"${program} --version" prints "${text}", and no version: install it again`,
    );
  }

  /** Returns when the daemon answers. */
  async start(): Promise<void> {
    const launch = this.#launch;
    if (launch.by === 'systemd') startUnits([...launch.sockets, launch.service]);
    const child = launch.by === 'command' && !this.isRunning ? await spawnDetached(launch) : undefined;
    // A new process has no command line for a moment, so it cannot be found by that.
    const isGone = (): boolean =>
      (child === undefined || (child.exitCode ?? child.signalCode) !== null) && !this.isRunning;
    let reason = '';
    const answers = async (): Promise<boolean> => {
      reason = await this.#ask().then(() => '', errorText);
      if (reason === '') return true;
      if (launch.by === 'systemd' ? hasFailed(launch.service) : isGone()) throw this.#failure('did not start');
      return false;
    };
    if (!(await waitUntil(answers, startTimeoutMs))) throw this.#failure(`does not answer (${reason})`);
  }

  /**
   * Returns when the daemon has ended.
   * @param signal is for hosts without systemd. For skeind, SIGTERM announces a restart.
   * @param meanwhile runs once the daemon has been told to stop.
   */
  async stop(signal: 'SIGTERM' | 'SIGINT', meanwhile?: () => Promise<void>): Promise<void> {
    const launch = this.#launch;
    const pid = findDaemon(this.#name);
    if (launch.by === 'systemd') systemctl('stop', '--no-block', ...launch.sockets, launch.service);
    else if (pid !== undefined) signalProcess(pid, signal);
    await meanwhile?.();
    if (pid !== undefined && !(await waitUntil(() => hasEnded(pid), stopTimeoutMs)))
      throw this.#failure(`(pid ${pid}) does not stop`);
    // This waits for the job.
    if (launch.by === 'systemd') systemctl('stop', ...launch.sockets, launch.service);
    if (this.isRunning) throw this.#failure('was started again: switch it off in the program that supervises it');
  }

  /** Decides whether systemd may start the daemon. */
  configure(verb: 'mask' | 'unmask' | 'enable' | 'disable'): void {
    const launch = this.#launch;
    if (launch.by === 'systemd') systemctl(verb, ...launch.sockets, launch.service);
  }

  #failure(what: string): SkeinError {
    const launch = this.#launch;
    const log = launch.by === 'systemd' ? `journalctl -u ${launch.service}` : launch.log;
    return new SkeinError('Unavailable', `${this.#name} ${what}. Its log: ${log}`);
  }
}

async function spawnDetached({
  words,
  environment,
  directory,
  log,
}: Launch & { by: 'command' }): Promise<ChildProcess> {
  const [program = '', ...rest] = words;
  using opened = new DisposableStack();
  const output = opened.adopt(openSync(log, 'a', 0o600), closeSync);
  const child = spawn(program, rest, {
    cwd: directory,
    env: environment,
    detached: true,
    stdio: ['ignore', output, output],
  });
  await once(child, 'spawn');
  child.unref();
  return child;
}
