/** Reaches a daemon through the system's ssh, which runs `skein system dial-stdio` on the other machine. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { Duplex } from 'node:stream';
import type { SshHost } from './host.ts';
import type { Environment } from './settings.ts';

const connectTimeoutSeconds = 30;
/** ssh gives up after three probes without an answer. */
const probeSeconds = 15;
const maxErrorCharacters = 4_096;
/** A shell's status for a command that it cannot find. */
const notFound = 127;

const quoted = (word: string): string => `'${word.replaceAll("'", `'\\''`)}'`;

/** @returns ssh's options and the destination. Further options go before them, and a command after them. */
export function sshLogin({ address, user, port, sshOptions = [] }: SshHost): string[] {
  return [
    ...['-T', '-o', `ConnectTimeout=${connectTimeoutSeconds}`, '-o', `ServerAliveInterval=${probeSeconds}`],
    ...sshOptions.flatMap((option) => ['-o', option]),
    ...(user ? ['-l', user] : []),
    ...(port ? ['-p', port] : []),
    ...['--', address],
  ];
}

/**
 * Starts an ssh that ignores Ctrl-C, which reaches the whole process group. The command may still need the connection, and
 * would take its end for a failure.
 */
export function startSsh(words: readonly string[], env: Environment): ChildProcessWithoutNullStreams {
  if (process.platform === 'win32') return spawn('ssh', words, { env });
  return spawn('/bin/sh', ['-c', 'trap "" INT; exec ssh "$@"', 'ssh', ...words], { env });
}

/** One connection to the daemon, and the ssh process that carries it. */
export class SshConnection extends Duplex {
  readonly #ssh: ChildProcessWithoutNullStreams;

  constructor(host: SshHost, environment: Environment) {
    super({ allowHalfOpen: false });
    const socket = host.socketPath ? ` --host ${quoted(`unix://${host.socketPath}`)}` : '';
    this.#ssh = startSsh([...sshLogin(host), `skein${socket} system dial-stdio`], environment);
    let said = '';
    this.#ssh.stderr.setEncoding('utf8').on('data', (text: string) => {
      said = (said + text).slice(-maxErrorCharacters);
    });
    this.#ssh.stdout.on('data', (chunk: Buffer) => this.push(chunk) || this.#ssh.stdout.pause());
    // A write fails when ssh has ended, and its status tells why.
    this.#ssh.stdin.on('error', () => {});
    this.#ssh.once('error', (cause) => this.destroy(new Error(`cannot start ssh: ${cause.message}`, { cause })));
    this.#ssh.once('close', (status, signal) => {
      if (status === 0) return void this.push(null);
      const remedy = status === notFound ? ' (this machine needs ssh, and the other one needs skein in its PATH)' : '';
      // That advice is for someone at the other machine.
      const reason = said
        .replaceAll('\r', '')
        .trim()
        .replace(/Start it with: skein daemon.*/s, 'See "systemctl status skein" there');
      this.destroy(new Error(`ssh ended with ${signal ?? `status ${status}`}: ${reason}${remedy}`));
    });
  }

  override _read(): void {
    this.#ssh.stdout.resume();
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#ssh.stdin.write(chunk, () => done());
  }

  override _final(done: () => void): void {
    this.#ssh.stdin.end();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#ssh.kill();
    for (const stream of this.#ssh.stdio) stream?.destroy();
    done(error);
  }
}
