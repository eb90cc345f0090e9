/**
 * A server that shares this machine's kernel and files: systemd is the first process in namespaces of its own. It boots in
 * a few seconds, and its changes survive a reboot.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '../../packages/skein/src/base/testing.ts';
import type { Server } from './servers.ts';

const execute = promisify(execFile);
const bootTimeoutMs = 60_000;
const commandTimeoutMs = 240_000;
const maximumOutput = 16 * 1024 * 1024;
const environment = { PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root' };

export class Container implements AsyncDisposable, Server {
  readonly name: string;
  readonly address: string;
  /** Creates the server's network, and returns the namespace's path. */
  readonly #connect: () => string;
  /** overlayfs needs a real file system for its upper layer. */
  readonly #directory = mkdtempSync('/var/lib/skein-server-');
  /** Another system's files. It runs no systemd, because newer ones refuse a kernel that has cgroup v1 mounted. */
  readonly #root: string | undefined;
  #process: ChildProcess | undefined;
  /** Of systemd. */
  #pid = '';

  constructor(name: string, address: string, connect: () => string, root?: string) {
    this.#root = root;
    this.name = name;
    this.address = address;
    this.#connect = connect;
    mkdirSync(join(this.#directory, 'share'));
  }

  async boot(): Promise<void> {
    const script = join(import.meta.dirname, 'container.sh');
    const command = ['nsenter', `--net=${this.#connect()}`, 'sh', script, this.#directory, this.name, this.#root ?? ''];
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], { stdio: 'inherit' });
    this.#process = child;
    await eventually(
      `${this.name} has booted`,
      async () => {
        this.#pid = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8').trim();
        await this.run(this.#root ? 'test -e /run/booted' : 'systemctl is-active multi-user.target');
        return true;
      },
      bootTimeoutMs,
    );
  }

  async run(script: string, timeoutMs = commandTimeoutMs): Promise<string> {
    const words = ['--target', this.#pid, '--all', 'sh', '-c', `exec 2>&1; cd /root; ${script}`];
    const options = { timeout: timeoutMs, maxBuffer: maximumOutput, env: environment };
    const { stdout } = await execute('nsenter', words, options).catch((error: { code: unknown; stdout: string }) => {
      throw new Error(`${this.name}$ ${script}\nexit code ${error.code}\n${error.stdout}`, { cause: error });
    });
    return stdout;
  }

  give(file: string, name: string): void {
    copyFileSync(file, join(this.#directory, 'share', name));
  }

  async reboot(): Promise<void> {
    const booted = this.bootAfterShutdown();
    this.run('reboot').catch(() => undefined);
    await booted;
  }

  /** Waits until systemd has ended, and then does the firmware's part of a reboot. */
  async bootAfterShutdown(signal?: AbortSignal): Promise<void> {
    await once(this.#process ?? this.#never(), 'exit', signal && { signal });
    await this.#removeGroups();
    await this.boot();
  }

  #never(): never {
    throw new Error(`${this.name} has not booted`);
  }

  /** The last processes end shortly after systemd. */
  async #removeGroups(): Promise<void> {
    const name = basename(this.#directory);
    const groups = globSync([`/sys/fs/cgroup/${name}`, `/sys/fs/cgroup/*/${name}`]);
    await eventually(`the cgroups of ${this.name} are gone`, async () => {
      const existing = groups.filter((group) => existsSync(group));
      if (existing.length > 0)
        await execute('find', [...existing, '-depth', '-type', 'd', '-exec', 'rmdir', '{}', '+']);
      return true;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#process?.exitCode === null && this.#process.signalCode === null) {
      const ended = once(this.#process, 'exit');
      this.#process.kill('SIGKILL');
      await ended;
    }
    await this.#removeGroups();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
