/** `skein dashboard` as a process, and a browser that opens it. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { type Browser, chromium } from 'playwright-core';
import { skeinBinary } from '../../support/cluster.ts';

const startMs = 10_000;

/** Stops Chromium from calling Google, which tests would see as requests to other hosts. */
const quietFlags = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-quic',
  '--disable-sync',
  '--no-first-run',
];

export const launchBrowser = (): Promise<Browser> =>
  chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: quietFlags });

/** The command, until it is disposed. */
export class Dashboard implements AsyncDisposable {
  readonly url: string;
  readonly #process: ChildProcess;

  private constructor(url: string, process: ChildProcess) {
    this.url = url;
    this.#process = process;
  }

  /** @param host the daemon's address. */
  static async start(host: string): Promise<Dashboard> {
    const child = spawn(skeinBinary, ['--host', host, 'dashboard', '--port', '0'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const timer = setTimeout(() => child.kill(), startMs);
    try {
      for await (const line of createInterface({ input: child.stdout })) {
        const url = /http:\S+/.exec(line)?.[0];
        if (url !== undefined) return new Dashboard(url, child);
      }
    } finally {
      clearTimeout(timer);
    }
    throw new Error('skein dashboard has printed no address');
  }

  /** Ends the command as Ctrl-C does. @returns its exit code. */
  async stop(): Promise<number | null> {
    if (this.#process.exitCode !== null) return this.#process.exitCode;
    const exited = once(this.#process, 'exit') as Promise<[number | null]>;
    this.#process.kill('SIGINT');
    return (await exited)[0];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}
