/** A host of a lab: a process that holds its namespaces, and the commands started in them. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SkeinError } from '../base/errors.ts';
import { waitUntil } from '../base/index.ts';
import { hostPaths, type LabPaths } from './paths.ts';
import { isRunning, labMark } from './processes.ts';

/** How long a host's namespaces and a daemon's socket may take to appear. */
const holderTimeoutMs = 10_000;
const pollMs = 20;

/**
 * The script of the process that holds the namespaces. It mounts the host's own /run and resolver, then sleeps. /run is
 * a directory of the machine, so that the host's sockets can be reached from outside. Mounts are shared within the host, as
 * with systemd; bind mounts with propagation need that.
 */
const holderScript = `
set -e
mount --make-rshared /
hostname "$1"
for file in hostname hosts resolv.conf; do [ ! -e "/etc/$file" ] || mount --bind "$3/$file" "$(readlink -f "/etc/$file")"; done
mount --bind "$2" /run
: > /run/ready
exec sleep infinity
`;

/**
 * Runs a command in a cgroup of version 2, if there are any. The daemon balances the connections of its host's processes,
 * which it recognizes by their cgroup. A group with processes must not be the parent of others.
 */
const joinCgroup = `
for root in /sys/fs/cgroup /sys/fs/cgroup/unified; do
  [ -e "$root/cgroup.controllers" ] || continue
  mkdir -p "$root$1" && echo $$ > "$root$1/cgroup.procs"
done
shift
exec "$@"
`;

/** The namespaces of a lab host. */
export class Host {
  readonly name: string;
  readonly paths: ReturnType<typeof hostPaths>;
  /** Cgroup of the host's processes and containers, relative to the root of each hierarchy. */
  readonly cgroup: string;
  readonly #lab: string;
  readonly #binDirectory: string | undefined;

  constructor(lab: { readonly name: string; readonly binDirectory?: string }, labPaths: LabPaths, name: string) {
    this.#lab = lab.name;
    this.#binDirectory = lab.binDirectory;
    this.name = name;
    this.paths = hostPaths(labPaths, name);
    this.cgroup = join(labPaths.cgroup, name);
  }

  /** Process ID of the namespaces' holder, or undefined if it is not running. */
  get holder(): number | undefined {
    return runningPid(this.paths.holderPid);
  }

  /** Process ID of the host's skeind, or undefined if it is not running. */
  get daemon(): number | undefined {
    return runningPid(this.paths.daemonPid);
  }

  /** Starts the holder. @param etc contents of the host's /etc/hosts and /etc/resolv.conf. */
  async create(etc: { hosts: string; resolvConf: string }): Promise<void> {
    mkdirSync(this.paths.run, { recursive: true });
    mkdirSync(this.paths.etc, { recursive: true });
    writeFileSync(join(this.paths.run, 'daemon.json'), '{}\n');
    writeFileSync(join(this.paths.etc, 'hostname'), `${this.name}\n`);
    writeFileSync(join(this.paths.etc, 'hosts'), etc.hosts);
    writeFileSync(join(this.paths.etc, 'resolv.conf'), etc.resolvConf);
    const holder = spawn(
      'unshare',
      [
        '--net',
        '--mount',
        '--uts',
        '--propagation',
        'private',
        'sh',
        '-c',
        holderScript,
        'sh',
        this.name,
        this.paths.run,
        this.paths.etc,
      ],
      { detached: true, stdio: ['ignore', 'ignore', 'pipe'], env: { ...process.env, [labMark]: this.#lab } },
    );
    let complaint = '';
    holder.stderr.on('data', (data: Buffer) => {
      complaint += data.toString();
    });
    await started(holder);
    writeFileSync(this.paths.holderPid, String(holder.pid));
    const ready = join(this.paths.run, 'ready');
    await waitUntil(() => existsSync(ready) || holder.exitCode !== null, holderTimeoutMs, pollMs);
    if (!existsSync(ready)) throw new Error(`lab host ${this.name} did not start: ${complaint.trim() || 'timed out'}`);
    rmSync(ready);
    holder.stderr.destroy();
    holder.unref();
  }

  /** Path of the host's network namespace. @throws Error if the host is not running. */
  get networkNamespace(): string {
    return `/proc/${this.#requireHolder()}/ns/net`;
  }

  /** @returns the command line that runs `command` on the host. */
  enter(command: readonly string[]): { file: string; arguments: string[] } {
    const pid = String(this.#requireHolder());
    const entering = ['nsenter', '--target', pid, '--net', '--mount', '--uts', '--', ...command];
    return { file: 'sh', arguments: ['-c', joinCgroup, 'sh', join(this.cgroup, 'processes'), ...entering] };
  }

  /** Environment for commands on the host, which points docker and skein to its daemon. */
  get environment(): NodeJS.ProcessEnv {
    const path = [this.#binDirectory, process.env.PATH].filter(Boolean).join(':');
    return { ...process.env, PATH: path, [labMark]: this.#lab, DOCKER_HOST: 'unix:///run/skein.sock' };
  }

  /** Runs `command` on the host, in this terminal. @returns its exit code. */
  run(command: readonly string[]): number {
    const { file, arguments: args } = this.enter(command);
    const { status, error } = spawnSync(file, args, { stdio: 'inherit', env: this.environment });
    if (error) throw error;
    return status ?? 1;
  }

  /** Runs `command` on the host. @returns its output. @throws Error with everything that it printed if it fails. */
  output(command: readonly string[]): string {
    const { file, arguments: args } = this.enter(command);
    const { status, error, stdout, stderr } = spawnSync(file, args, { encoding: 'utf8', env: this.environment });
    if (error) throw error;
    if (status !== 0) throw new Error(`${this.name}$ ${command.join(' ')}\n${stdout}${stderr}`);
    return stdout;
  }

  /** Starts `command` on the host in the background, and appends its output to `logPath`. @returns its process ID. */
  async start(command: readonly string[], logPath: string): Promise<number> {
    const { file, arguments: args } = this.enter(command);
    const log = openSync(logPath, 'a');
    try {
      const child = spawn(file, args, { detached: true, stdio: ['ignore', log, log], env: this.environment });
      await started(child);
      child.unref();
      return child.pid ?? 0;
    } finally {
      closeSync(log);
    }
  }

  #requireHolder(): number {
    const pid = this.holder;
    if (pid === undefined)
      throw new SkeinError('Unavailable', `lab host ${this.name} is not running: start the lab with "skein lab up"`);
    return pid;
  }
}

function started(child: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    child.once('spawn', () => resolve());
    child.once('error', reject);
  });
}

/** Reads a pid file. As process IDs are reused, the process must also be in another network namespace than this one. */
function runningPid(file: string): number | undefined {
  if (!existsSync(file)) return undefined;
  const pid = Number(readFileSync(file, 'utf8'));
  if (!isRunning(pid)) return undefined;
  try {
    return readlinkSync(`/proc/${pid}/ns/net`) === readlinkSync('/proc/self/ns/net') ? undefined : pid;
  } catch {
    return undefined; // The process ended in the meantime.
  }
}
