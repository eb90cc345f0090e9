/** Hosts of a lab that have dockerd, and an idle skeind beside it, as after the package's installation. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { testSeed } from '../../packages/skein/src/base/testing.ts';
import { Cluster, eventually, skeinBinary } from './cluster.ts';
import { type DockerdVersion, dockerdSocket, type ImageStore, startDockerd } from './dockerd.ts';

/** The command has its own timeouts. */
export const migrateTimeoutMs = 600_000;
/** Each probe starts a `docker`. */
const pollMs = 500;

/**
 * Chooses the steps that a long test interrupts: every third one, so three seeds in a row reach all. SKEIN_STEPS=all chooses all.
 * @param turn of the lab in its file. The next lab gets the next third.
 */
export function chooseSteps(steps: readonly number[], turn: number): number[] {
  const wanted = process.env.SKEIN_STEPS;
  if (wanted !== undefined && wanted !== 'all') throw new Error(`SKEIN_STEPS is "${wanted}": use "all", or unset it`);
  return steps.filter((step) => wanted === 'all' || step % 3 === (testSeed() + turn) % 3);
}

export class MigratingSwarm implements AsyncDisposable {
  readonly cluster: Cluster;
  readonly hosts: readonly string[];

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.hosts = cluster.lab.hosts().map(({ name }) => name);
  }

  /** The first hosts are the managers. @param imageStores of the hosts in turn, starting again after the last. */
  static async start(
    name: string,
    nodes: number,
    managers: number,
    version: DockerdVersion,
    imageStores: readonly ImageStore[] = ['classic'],
  ): Promise<MigratingSwarm> {
    await using starting = new AsyncDisposableStack();
    const cluster = starting.use(await Cluster.start(name, nodes, { daemons: false }));
    const swarm = new MigratingSwarm(cluster);
    // One at a time: dockerd gives up on a containerd that has to share an emulated processor.
    for (const [index, host] of swarm.hosts.entries())
      await startDockerd(cluster, host, { version, imageStore: imageStores[index % imageStores.length] ?? 'classic' });
    await Promise.all(swarm.hosts.map((host) => cluster.lab.startDaemon(host)));
    const { address = '' } = cluster.lab.hosts()[0] ?? {};
    swarm.docker('node1', `swarm init --advertise-addr ${address}`);
    for (const [index, host] of swarm.hosts.entries()) {
      if (index === 0) continue;
      const token = swarm.docker('node1', `swarm join-token --quiet ${index < managers ? 'manager' : 'worker'}`);
      swarm.docker(host, `swarm join --token ${token} ${address}:2377`);
    }
    starting.move();
    return swarm;
  }

  /** Reaches the engine that has Docker's socket. Text is split at spaces. */
  docker(host: string, command: string | readonly string[], input?: string): string {
    const words = ['docker', '-H', dockerdSocket, ...(typeof command === 'string' ? command.split(' ') : command)];
    return this.cluster.must(host, words, input === undefined ? {} : { input }).trim();
  }

  /** All hosts of a lab share /var/lib, so each needs a journal of its own. */
  directory(host: string): string {
    return join(this.cluster.lab.paths.data, `${host}-migration`);
  }

  migrateCommand(host: string, flags: readonly string[] = [], program = skeinBinary): string[] {
    return [program, 'migrate', '--directory', this.directory(host), ...flags];
  }

  /** Runs `skein migrate`, which has to succeed without a warning. */
  migrate(host: string, flags: readonly string[] = [], input = ''): string {
    const output = this.cluster.must(host, this.migrateCommand(host, flags), { timeoutMs: migrateTimeoutMs, input });
    assert.doesNotMatch(output, /WARNING/);
    return output;
  }

  /** Runs `skein migrate`, which has to exit with 1. @returns all its output. */
  refusal(host: string, flags: readonly string[] = []): string {
    const { stdout, stderr, exitCode } = this.cluster.run(host, this.migrateCommand(host, flags), {
      timeoutMs: migrateTimeoutMs,
    });
    assert.equal(exitCode, 1, stdout + stderr);
    return stdout + stderr;
  }

  /**
   * Kills the command a moment after it has begun a step, or a later one.
   * @returns that step's number; undefined if the command ended first.
   */
  async killAt(
    host: string,
    step: number,
    options: { flags?: readonly string[]; input?: string; program?: string; delayMs?: number } = {},
  ): Promise<number | undefined> {
    const { flags, input = '', program, delayMs = 20 * step } = options;
    const target = this.cluster.lab.host(host);
    const { file, arguments: words } = target.enter(this.migrateCommand(host, flags, program));
    const child = spawn(file, words, { env: target.environment, timeout: migrateTimeoutMs, killSignal: 'SIGKILL' });
    child.stdin.end(input);
    const ended = once(child, 'close');
    let output = '';
    let reached: number | undefined;
    const read = (data: Buffer): void => {
      output += data;
      const latest = Number([...output.matchAll(/^\[(\d)\/\d\]/gm)].at(-1)?.[1]);
      if (reached !== undefined || !(latest >= step)) return;
      reached = latest;
      void sleep(delayMs).then(() => child.kill('SIGKILL'));
    };
    child.stdout.on('data', read);
    child.stderr.on('data', read);
    const [code] = await ended;
    assert.ok(code === 0 || (code === null && reached !== undefined), output);
    assert.doesNotMatch(output, /WARNING/);
    return code === 0 ? undefined : reached;
  }

  /** @returns a line with the name and process ID of each running container. */
  processes(host: string): string[] {
    const ids = this.docker(host, 'ps --quiet').split('\n').filter(Boolean);
    if (ids.length === 0) return [];
    return this.docker(host, ['inspect', '--format', '{{.Name}} {{.State.Pid}}', ...ids])
      .split('\n')
      .sort();
  }

  async untilRunning(service: string, replicas: number): Promise<void> {
    const shown = (): string => this.docker('node1', `service ls --filter name=${service} --format {{.Replicas}}`);
    await eventually(`${service} runs`, () => shown() === `${replicas}/${replicas}`, 120_000, pollMs);
  }

  [Symbol.asyncDispose](): Promise<void> {
    // The lab's doctor has to find the daemons that the command has started.
    for (const host of this.hosts) {
      const { data, daemonPid } = this.cluster.lab.host(host).paths;
      if (existsSync(join(data, 'skeind.pid'))) copyFileSync(join(data, 'skeind.pid'), daemonPid);
    }
    return this.cluster[Symbol.asyncDispose]();
  }
}
