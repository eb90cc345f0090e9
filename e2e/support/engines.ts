/** The engines of a lab's hosts, each a skeind or a dockerd: starts them, kills them, and says how to reach them. */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Cluster, eventually } from './cluster.ts';
import { type DockerdVersion, dockerdSocket, startDockerd } from './dockerd.ts';

export type Engine = 'skeind' | 'dockerd';

const skeindSocket = 'unix:///run/skein.sock';

export class Engines {
  readonly #cluster: Cluster;
  readonly #kinds: readonly Engine[];
  readonly #version: DockerdVersion;
  /** Pids of the dockerds by host. */
  readonly #dockerds = new Map<string, number>();

  /** @param kinds the engine of node1, node2 and so on. */
  constructor(cluster: Cluster, kinds: readonly Engine[], version: DockerdVersion = '20.10') {
    this.#version = version;
    this.#cluster = cluster;
    this.#kinds = kinds;
  }

  get hosts(): string[] {
    return this.#kinds.map((_, index) => `node${index + 1}`);
  }

  kind(host: string): Engine {
    return this.#kinds[Number(host.replace('node', '')) - 1] ?? 'skeind';
  }

  /** Starts a host's engine, for the first time or again. */
  async start(host: string): Promise<void> {
    if (this.kind(host) === 'skeind') await this.#cluster.lab.startDaemon(host);
    else this.#dockerds.set(host, await startDockerd(this.#cluster, host, { version: this.#version }));
  }

  /** Ends a host's engine. skeind's containers keep running. A dockerd ends its own when it starts again. */
  async kill(host: string, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    const pid = this.pid(host);
    process.kill(pid, signal);
    await eventually(`the ${this.kind(host)} of ${host} has ended`, () => hasEnded(pid));
    if (this.kind(host) === 'skeind') return;
    // dockerd's containerd dies with it. If nobody reaps it, the next dockerd would wait for it to answer.
    const { run } = this.#cluster.lab.host(host).paths;
    for (const file of ['docker.pid', 'docker/containerd/containerd.pid']) rmSync(join(run, file), { force: true });
  }

  /** Pid of a host's engine. @throws Error if none runs there. */
  pid(host: string): number {
    const skeind = this.kind(host) === 'skeind';
    const pid = skeind ? this.#cluster.lab.host(host).daemon : this.#dockerds.get(host);
    if (pid === undefined) throw new Error(`no ${this.kind(host)} runs on ${host}`);
    return pid;
  }

  /** Path of a host's API socket as seen by this process. */
  socket(host: string): string {
    const { paths } = this.#cluster.lab.host(host);
    return this.kind(host) === 'dockerd' ? join(paths.run, 'docker.sock') : paths.socket;
  }

  /** A docker command for the host's engine, to run on that host. Text is split at spaces. */
  docker(host: string, command: string | readonly string[]): string[] {
    const words = typeof command === 'string' ? command.split(' ') : command;
    return ['docker', '-H', this.kind(host) === 'dockerd' ? dockerdSocket : skeindSocket, ...words];
  }
}

/** Returns whether a process is gone or a zombie. Its sockets stay open as long as one thread lives. */
function hasEnded(pid: number): boolean {
  try {
    return /\) [ZX]/.test(readFileSync(`/proc/${pid}/stat`, 'utf8')) && readdirSync(`/proc/${pid}/task`).length <= 1;
  } catch {
    return true;
  }
}
