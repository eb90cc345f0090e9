/** Lets ssh itself listen on the port, and forward it to a socket of the daemon. No byte then passes this process. */
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { forwardPaths } from '../../../base/network/forward.ts';
import { unlessAborted, withTimeout } from '../../../base/time/clock.ts';
import type { SshHost } from '../../client/host.ts';
import type { Environment } from '../../client/settings.ts';
import { sshLogin, startSsh } from '../../client/ssh.ts';
import type { ForwardSession } from './session.ts';

export const loopback = '127.0.0.1';
/** The user may have to type a password. */
const startTimeoutMs = 120_000;
const maxErrorCharacters = 1_000;

export class SshForward implements Disposable {
  /** Resolves with the reason. */
  readonly ended: Promise<string>;
  readonly #ssh: ChildProcessWithoutNullStreams;

  private constructor(words: readonly string[], environment: Environment) {
    this.#ssh = startSsh(words, environment);
    let said = '';
    this.#ssh.stderr.setEncoding('utf8').on('data', (text: string) => {
      said = (said + text.replaceAll('\r', '')).slice(-maxErrorCharacters);
    });
    // A write fails when ssh has ended, and its status tells why.
    this.#ssh.stdin.on('error', () => {});
    this.ended = once(this.#ssh, 'close').then(
      ([status, signal]) => `ssh ended with ${signal ?? `status ${status}`}: ${said.trim()}`,
      (error: Error) => error.message,
    );
  }

  /** @throws Error with the reason if the way does not work, as when sshd forbids forwarding. The port is then free again. */
  static async start(
    host: SshHost,
    environment: Environment,
    port: number,
    session: ForwardSession,
    signal: AbortSignal,
  ): Promise<SshForward> {
    const path = await unlessAborted(session.post(forwardPaths.socket), signal);
    if (!/^\/[\w./-]+$/.test(path)) throw new Error(`ssh would misread the path ${path}`);
    const words = [
      // A shared connection would keep the port open after this command.
      ...['-S', 'none', '-o', 'ExitOnForwardFailure=yes', '-L', `${loopback}:${port}:${path}`],
      // cat answers once the port is open, and ends with this process, even if that is killed.
      ...[...sshLogin(host), 'cat'],
    ];
    const forward = new SshForward(words, environment);
    try {
      await unlessAborted(forward.#prove(port, session), withTimeout(signal, startTimeoutMs));
      return forward;
    } catch (error) {
      forward[Symbol.dispose]();
      await forward.ended;
      throw error;
    }
  }

  async #prove(port: number, session: ForwardSession): Promise<void> {
    this.#ssh.stdin.write('\n');
    const failure = await Promise.race([once(this.#ssh.stdout, 'data').then(() => undefined), this.ended]);
    if (failure !== undefined) throw new Error(failure);
    // The daemon closes this connection, or else ssh does. Only the daemon knows which.
    await new Promise((closed) => connect(port, loopback).on('error', closed).once('close', closed).end().resume());
    await session.post(forwardPaths.openSocket).catch((cause: unknown) => {
      throw new Error('sshd does not connect to the daemon (see AllowStreamLocalForwarding in sshd_config)', { cause });
    });
  }

  [Symbol.dispose](): void {
    this.#ssh.kill();
    for (const stream of this.#ssh.stdio) stream?.destroy();
  }
}
