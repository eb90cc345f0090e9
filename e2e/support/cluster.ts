/** A lab for a test or the demo: its hosts, and commands that run on them as a user would type them. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import {
  type Line,
  type ProfileName,
  removeLine,
  setLine,
  type UnderlayKind,
} from '../../packages/skein/src/lab/index.ts';
import { Lab } from '../../packages/skein/src/lab/lab.ts';
import { setPlugged } from '../../packages/skein/src/lab/wiring.ts';
import { type CheckName, symptomChecks } from '../../packages/skein/src/observe/model/findings.ts';
import { assertHealthy } from './health.ts';
import { removeOnStop } from './stop.ts';
import { createSwarm } from './swarm.ts';
import { importArguments, writeUbuntuRootfs } from './ubuntu.ts';

export { eventually };

const root = resolve(import.meta.dirname, '../..');
/** The built command that users run. */
export const skeinBinary = join(root, 'packages/skein/bin/skein');
const commandTimeoutMs = 120_000;
/** `docker run` passes SIGTERM on to its container, and so may outlive its timeout. */
const killSignal = 'SIGKILL';
const maxBuffer = 64 * 1024 * 1024;

/** The command that drives a node. */
export type Client = 'docker' | 'skein';

export interface Outcome {
  readonly stdout: string;
  readonly stderr: string;
  readonly exitCode: number;
}

export interface RunOptions {
  readonly timeoutMs?: number;
  readonly input?: string;
}

/** A command failed that should have worked. */
export class CommandError extends Error {
  override readonly name = 'CommandError';
  constructor(host: string, words: readonly string[], { stdout, stderr, exitCode }: Outcome) {
    super(`${host}$ ${words.join(' ')}\nexit code ${exitCode}\n${stdout}${stderr}`);
  }
}

/** For all labs of this process. */
export const labDefaults = { cachesFlows: true };
/** Earlier releases do not know these flags. */
export const defaultFlags = (): string[] => (labDefaults.cachesFlows ? [] : ['--flow-cache=false']);

function withDefaults(nodes: number, flags: Readonly<Record<string, readonly string[]>>): typeof flags {
  if (labDefaults.cachesFlows) return flags;
  const hosts = Array.from({ length: nodes }, (_, index) => `node${index + 1}`);
  return Object.fromEntries(hosts.map((host) => [host, [...defaultFlags(), ...(flags[host] ?? [])]]));
}

export class Cluster implements AsyncDisposable {
  readonly lab: Lab;
  readonly #temporary: string;
  #ubuntuWritten: Promise<void> | undefined;
  readonly #forget: () => void;
  /** Undefined: all checks. */
  #skippedChecks: readonly CheckName[] | undefined;

  private constructor(lab: Lab, skippedChecks: readonly CheckName[], forget: () => void) {
    this.#forget = forget;
    this.#skippedChecks = skippedChecks;
    this.lab = lab;
    this.#temporary = mkdtempSync(join(tmpdir(), 'skein-e2e-'));
  }

  /**
   * Creates a lab with a skeind and the image `ubuntu` on each of `nodes` hosts. Removes leftovers of an earlier lab
   * with this name.
   * @param options.managers creates a swarm with this many managers; the other hosts are its workers.
   * @param options.symptoms at the end, `skein doctor` also looks for failed services, stopped nodes and failing traffic.
   * @param options.skein the command that starts daemons; by default the built one.
   */
  static async start(
    name: string,
    nodes: number,
    options: {
      daemons?: boolean;
      image?: boolean;
      skein?: readonly string[];
      underlay?: UnderlayKind;
      profile?: ProfileName;
      managers?: number;
      symptoms?: boolean;
      daemonFlags?: Readonly<Record<string, readonly string[]>>;
    } = {},
  ): Promise<Cluster> {
    const skein = options.skein ?? [skeinBinary];
    const { daemons = true, underlay = 'ipv4', profile = 'flat', managers = 0, daemonFlags = {} } = options;
    const logLevel = process.env.SKEIN_LOG_LEVEL ?? 'info';
    const lab = new Lab({ name, skein, logLevel, daemonFlags: withDefaults(nodes, daemonFlags) });
    await lab.down();
    const forget = removeOnStop(() => lab.down());
    await lab.up({ nodes, daemons, underlay, profile });
    const cluster = new Cluster(lab, options.symptoms ? [] : symptomChecks, forget);
    try {
      if (managers > 0) await createSwarm(lab, managers);
      if (options.image !== false && daemons) await cluster.importUbuntu(lab.hosts().map((host) => host.name));
    } catch (error) {
      cluster.skipFinalChecks();
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
    return cluster;
  }

  /** Loads the image `ubuntu` on hosts. @param docker returns the command that reaches a host's engine. */
  async importUbuntu(
    hosts: readonly string[],
    docker: (host: string) => readonly string[] = () => ['docker'],
  ): Promise<void> {
    const archive = join(this.#temporary, 'ubuntu.tar');
    // Only once: a second caller would empty the archive while the first one imports it.
    this.#ubuntuWritten ??= writeUbuntuRootfs(archive);
    await this.#ubuntuWritten;
    await Promise.all(hosts.map((host) => this.mustAsync(host, [...docker(host), ...importArguments(archive)])));
  }

  /**
   * Runs a command on a host and waits for it. Text is split at spaces. The first word `skein` means the built
   * command.
   */
  run(host: string, command: string | readonly string[], options: RunOptions = {}): Outcome {
    const target = this.lab.host(host);
    const words = split(command);
    const { file, arguments: args } = target.enter(withBinary(words));
    const done = spawnSync(file, args, {
      encoding: 'utf8',
      env: { ...target.environment, NO_COLOR: '1' },
      timeout: options.timeoutMs ?? commandTimeoutMs,
      killSignal,
      maxBuffer,
      ...(options.input === undefined ? { stdio: ['ignore', 'pipe', 'pipe'] } : { input: options.input }),
    });
    if (done.error)
      throw new Error(`${host}$ ${words.join(' ')}: ${done.error.message}\n${done.stdout}${done.stderr}`, {
        cause: done.error,
      });
    return { stdout: done.stdout, stderr: done.stderr, exitCode: done.status ?? 1 };
  }

  /** Runs a command that has to succeed. @returns its standard output. @throws CommandError with all of its output. */
  must(host: string, command: string | readonly string[], options: RunOptions = {}): string {
    let outcome = this.run(host, command, options);
    if (isOvertaken(command, outcome)) outcome = this.run(host, command, options);
    if (outcome.exitCode !== 0) throw new CommandError(host, split(command), outcome);
    return outcome.stdout;
  }

  /** Like `run`, but the other subtests of this process go on meanwhile. Without `input`, standard input is empty. */
  runAsync(host: string, command: string | readonly string[], options: RunOptions = {}): Promise<Outcome> {
    const target = this.lab.host(host);
    const words = split(command);
    const { file, arguments: args } = target.enter(withBinary(words));
    const timeout = options.timeoutMs ?? commandTimeoutMs;
    const env = { ...target.environment, NO_COLOR: '1' };
    return new Promise((resolve, reject) => {
      const child = execFile(file, args, { env, timeout, killSignal, maxBuffer }, (cause, stdout, stderr) => {
        if (!child.killed && typeof cause?.code !== 'string')
          return resolve({ stdout, stderr, exitCode: child.exitCode ?? 1 });
        const reason = typeof cause?.code === 'string' ? cause.code : `no end within ${timeout} ms`;
        reject(new Error(`${host}$ ${words.join(' ')}: ${reason}\n${stdout}${stderr}`, { cause }));
      });
      // A command may end without reading its input.
      child.stdin?.on('error', (error: NodeJS.ErrnoException) => error.code === 'EPIPE' || reject(error));
      child.stdin?.end(options.input);
    });
  }

  /** Like `must`, but the other subtests of this process go on meanwhile. */
  async mustAsync(host: string, command: string | readonly string[], options: RunOptions = {}): Promise<string> {
    let outcome = await this.runAsync(host, command, options);
    if (isOvertaken(command, outcome)) outcome = await this.runAsync(host, command, options);
    if (outcome.exitCode !== 0) throw new CommandError(host, split(command), outcome);
    return outcome.stdout;
  }

  /** Starts a command on a host in the background. `finished` resolves to its output. `stop` ends it. */
  start(
    host: string,
    words: readonly string[],
  ): {
    pid: number;
    finished: Promise<Outcome>;
    stderrSoFar(): string;
    stop(signal?: NodeJS.Signals): Promise<Outcome>;
  } {
    const target = this.lab.host(host);
    const { file, arguments: args } = target.enter(withBinary(words));
    const child = spawn(file, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...target.environment, NO_COLOR: '1' },
    });
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    const finished = new Promise<Outcome>((done, fail) => {
      child.once('error', fail);
      child.once('close', (code) => done({ stdout, stderr, exitCode: code ?? 1 }));
    });
    const stop = (signal: NodeJS.Signals = 'SIGTERM'): Promise<Outcome> => {
      child.kill(signal);
      return finished;
    };
    return { pid: child.pid ?? 0, finished, stderrSoFar: () => stderr, stop };
  }

  /**
   * Pings an address ten times a second from the container with this process ID, beginning when it has answered once. The command
   * does not depend on the host's daemon, as an exec would.
   */
  async startPing(host: string, pid: string, address: string): Promise<ReturnType<Cluster['start']>> {
    const ping = ['nsenter', `--target=${pid.trim()}`, '--net', 'busybox', 'ping'];
    await eventually(`${address} answers`, async () => {
      await this.mustAsync(host, [...ping, '-c', '1', '-W', '1', address]);
      return true;
    });
    return this.start(host, [...ping, '-i', '0.1', address]);
  }

  /**
   * Takes hosts off the underlay, like a power failure, or puts them back. Their links keep the carrier, so the hosts
   * only notice silence.
   */
  setReachable(hosts: readonly string[], reachable: boolean): void {
    for (const host of hosts) setPlugged(this.lab.host('underlay'), host, reachable);
  }

  /** Puts a host behind a line with delay and loss, as `skein lab line` does. `undefined` removes the line. */
  setLine(host: string, line: Partial<Line> | undefined): Promise<void> {
    // The lab's own command may be an earlier release, which has no lines.
    const lab = new Lab({ name: basename(this.lab.paths.run), skein: [skeinBinary] });
    return line ? setLine(lab, host, line) : removeLine(lab, host);
  }

  /** Leaves out checks of `skein doctor` at the end, because they find what the test did on purpose. None = all. */
  skipFinalChecks(...checks: CheckName[]): void {
    this.#skippedChecks = checks.length === 0 ? undefined : this.#skippedChecks?.concat(checks);
  }

  /** Waits until no container of a removed service is left on any host. */
  async untilGone(service: string): Promise<void> {
    const filter = `label=com.docker.swarm.service.name=${service}`;
    const isGone = async ({ name }: { name: string }): Promise<boolean> =>
      (await this.mustAsync(name, ['docker', 'ps', '-aq', '--filter', filter])) === '';
    await Promise.all(
      this.lab
        .hosts()
        .map((host) => eventually(`${host.name} has no container of ${service}`, () => isGone(host), 60_000)),
    );
  }

  /** Removes the lab. @throws AssertionError if `skein doctor` finds a problem in it. */
  async [Symbol.asyncDispose](): Promise<void> {
    try {
      if (this.#skippedChecks !== undefined) await assertHealthy(this.lab, this.#skippedChecks);
    } finally {
      rmSync(this.#temporary, { recursive: true, force: true });
      await this.lab.down();
      this.#forget();
    }
  }
}

/**
 * @param output of busybox ping, perhaps interrupted. The last packet may still have been on its way.
 * @returns how many packets were sent, and how many of them got lost.
 */
export function pingResult(output: string): { sent: number; lost: number } {
  const answers = new Set([...output.matchAll(/ seq=(\d+) /g)].map(([, number]) => Number(number)));
  const sent = Number(/(\d+) packets transmitted/.exec(output)?.[1]);
  if (!(sent > 0)) throw new Error(`ping has sent nothing, or has lost its interface:\n${output}`);
  const lost = Array.from({ length: sent - 1 }, (_, number) => number).filter((number) => !answers.has(number));
  return { sent, lost: lost.length };
}

function split(command: string | readonly string[]): readonly string[] {
  return typeof command === 'string' ? command.split(' ') : command;
}

/**
 * Docker's command reads an object and writes it back. As with dockerd, the write is refused if a status or a node's description
 * has changed in between, and the user types the command again. Skein's own command has to cope by itself.
 */
function isOvertaken(command: string | readonly string[], { exitCode, stderr }: Outcome): boolean {
  return exitCode !== 0 && split(command)[0] === 'docker' && stderr.includes('update out of sequence');
}

function withBinary(words: readonly string[]): readonly string[] {
  return words[0] === 'skein' ? [skeinBinary, ...words.slice(1)] : words;
}
