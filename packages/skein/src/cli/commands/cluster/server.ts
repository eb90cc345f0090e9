/** A host that the system's ssh reaches. Scripts and data travel on standard input, so no command line shows them. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { CommandError } from '../../../base/command-error.ts';
import { withTimeout } from '../../../base/time/clock.ts';
import { parseHost, type SshHost } from '../../client/host.ts';
import { sshLogin } from '../../client/ssh.ts';
import type { Context } from '../../command/command.ts';
import { Daemon } from './daemon.ts';

const maximumOutput = 1024 * 1024;
const shownErrorLines = 20;
/** ssh's own failures. */
const sshFailed = 255;
/** cloud-init's answer to root. It names the right user on standard output. */
const cloudRefusal = 142;
/** Every login shell reads these words alike. */
const asRoot = `sh -c '[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"' sh`;
const path = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin';
/** The package's command. Another version, from the install script, may come first on the PATH. */
export const installedProgram = '/usr/bin/skein';
export const socketPath = '/run/skein.sock';
/** Begins a line in which a script says what it waits for. */
export const waitMark = 'waiting=';

/** A program that runs on a server. */
export interface Session {
  readonly input: Writable;
  readonly output: Readable;
  /** Resolves with the output. Rejects with a CommandError if the program fails. */
  readonly ended: Promise<string>;
}

export class Server implements Disposable {
  /** `ssh://root@a` */
  readonly url: string;
  /** `a` */
  readonly name: string;
  readonly daemon: Daemon;
  readonly #host: SshHost;
  readonly #context: Context;

  /** @throws CommandError for an invalid address. */
  constructor(url: string, context: Context) {
    const host = url.startsWith('ssh://') ? parseHost(url) : undefined;
    if (host?.kind !== 'ssh' || host.socketPath)
      throw new CommandError(`invalid host ${url}: use ssh://[USER@]HOST[:PORT], such as ssh://root@192.0.2.1`);
    this.url = url.replace(/\/$/, '');
    this.name = this.url.replace(/^ssh:\/\/(.*@)?/, '');
    // A shared connection may be older than the user's membership of the group docker.
    const sshOptions = host.user === 'root' ? [] : ['ControlPath=none'];
    this.daemon = new Daemon({ ...host, socketPath, sshOptions }, context);
    this.#host = host;
    this.#context = context;
  }

  /** Runs a shell script as root, until its first failure. @returns its output. */
  run(script: string, timeoutMs: number, onWait?: (text: string) => void): Promise<string> {
    const { input, output, ended } = this.start('sh -s', timeoutMs);
    let shown = '';
    createInterface(output).on('line', (line) => {
      if (!line.startsWith(waitMark) || line === shown) return;
      shown = line;
      onWait?.(line.slice(waitMark.length).trim());
    });
    // The braces keep the shell from running a part of the script if the connection breaks.
    input.end(`{\nset -e\nexport LC_ALL=C PATH=${path}\n${script}\n} </dev/null\n`);
    return ended;
  }

  /** Starts a program as root. @param command words that need no quotes. */
  start(command: string, timeoutMs: number): Session {
    return this.#ssh([...sshLogin(this.#host), `${asRoot} ${command}`], timeoutMs);
  }

  /** @returns the name or address that ssh connects to, after its configuration has been applied. */
  async destination(timeoutMs: number): Promise<string> {
    const { input, ended } = this.#ssh(['-G', ...sshLogin(this.#host)], timeoutMs);
    input.end();
    return /^hostname (\S+)/m.exec(await ended)?.[1] ?? this.#host.address;
  }

  /** Makes ssh's ControlMaster take no further sessions, so that later logins have the user's new groups. */
  async endSharing(timeoutMs: number): Promise<void> {
    const { input, ended } = this.#ssh(['-O', 'stop', ...sshLogin(this.#host)], timeoutMs);
    input.end();
    await ended.catch((error: unknown) => {
      // Most people share no connection, and ssh calls that a failure.
      if (!(error instanceof CommandError)) throw error;
    });
  }

  #ssh(words: readonly string[], timeoutMs: number): Session {
    const { environment, signal } = this.#context;
    const ssh = spawn('ssh', words, { env: environment, signal: withTimeout(signal, timeoutMs) });
    const said = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const)
      ssh[name].setEncoding('utf8').on('data', (text: string) => {
        said[name] = (said[name] + text).slice(-maximumOutput);
      });
    // A write fails when ssh has ended, and its status tells why.
    ssh.stdin.on('error', () => {});
    const ended = once(ssh, 'close').then(
      ([status]) => {
        signal.throwIfAborted();
        if (status === 0) return said.stdout;
        const refusal = status === cloudRefusal ? said.stdout : '';
        const reason = (said.stderr + refusal).trim().split(/\r?\n/).slice(-shownErrorLines).join('\n  ');
        throw new CommandError(
          `${this.name}: ${reason || `ended with status ${status}`}${this.#remedy(status, reason)}`,
        );
      },
      (cause: NodeJS.ErrnoException) => {
        signal.throwIfAborted();
        if (cause.name === 'AbortError') throw new CommandError(`${this.name}: no answer within ${timeoutMs / 1000} s`);
        throw new CommandError(`cannot run ssh: ${cause.message}. Install OpenSSH's client`, 1, { cause });
      },
    );
    return { input: ssh.stdin, output: ssh.stdout, ended };
  }

  #remedy(status: unknown, reason: string): string {
    if (status === sshFailed) return `\n  Check that "ssh ${this.url}" logs in.`;
    return /\bsudo\b/.test(reason) ? '\n  Log in as root, or as a user who may run sudo without a password.' : '';
  }

  [Symbol.dispose](): void {
    this.daemon[Symbol.dispose]();
  }
}

/** Waits for all work, so that none goes on after a failure. @throws CommandError with all failures. */
export async function allOf<Result>(work: readonly Promise<Result>[]): Promise<Result[]> {
  const outcomes = await Promise.allSettled(work);
  const failures: unknown[] = outcomes.flatMap((each) => (each.status === 'rejected' ? [each.reason] : []));
  if (failures.length > 1 && failures.every((failure) => failure instanceof CommandError))
    throw new CommandError(failures.map(({ message }) => message).join('\n'));
  return await Promise.all(work);
}
