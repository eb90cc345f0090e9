/** For tests: managers as processes, clients that write and read at all of them, and faults at random moments. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoring } from '../../../base/errors.ts';
import { commandLineOf, signalProcess } from '../../../base/host/processes.ts';
import { readLine, unlessAborted } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { defaultElectionMs } from '../timing.ts';
import type { Invitation } from '../types.ts';
import type { MemberRequest, MemberState } from './member.ts';

/** A client gives up on a silent manager after this time, in milliseconds. */
const patienceMs = 700;
const lists = ['a', 'b', 'c', 'd', 'e'];

/** Sets a process's policy (chrt(1)). Some containers allow no real-time policy, and chrt then says so. */
function schedule(pid: number, flags: readonly string[], priority: number): void {
  spawnSync('chrt', [...flags, '--pid', String(priority), String(pid)], { stdio: 'inherit' });
}

/** An operation as its client saw it. Times are in milliseconds. */
export interface Operation {
  readonly list: string;
  readonly began: number;
  readonly ended: number;
}
export interface History {
  /** BOUNDED by the length of the test. */
  readonly writes: (Operation & { readonly word: string })[];
  readonly reads: (Operation & { readonly words: readonly string[] })[];
  /** Each fault with its time. */
  readonly faults: string[];
}

export class ChaosGroup implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-chaos-'));
  readonly #processes = new Map<string, ChildProcess>();
  readonly #electionMs: readonly number[];

  private constructor(electionMs: readonly number[]) {
    this.#electionMs = electionMs;
  }

  /** Starts `count` managers that form one group. @param electionMs their election timeouts, in turn. */
  static async start(count: number, electionMs: readonly number[] = [defaultElectionMs]): Promise<ChaosGroup> {
    const group = new ChaosGroup(electionMs);
    try {
      group.#start('m1');
      await eventually('the first manager runs', () => group.ask('m1', { ask: 'state' }));
      for (let i = 2; i <= count; i++) {
        const invitation = (await group.ask('m1', { ask: 'add', nodeId: `m${i}` }, 20_000)) as Invitation;
        group.#start(`m${i}`, invitation);
        await eventually(`manager ${i} runs`, () => group.ask(`m${i}`, { ask: 'state' }));
      }
      return group;
    } catch (error) {
      await group[Symbol.asyncDispose]();
      throw error;
    }
  }

  get nodeIds(): readonly string[] {
    return [...this.#processes.keys()];
  }

  /** @throws Error if the manager refuses or does not answer in time. */
  async ask(nodeId: string, request: MemberRequest, timeoutMs = patienceMs): Promise<unknown> {
    const socket = connect(join(this.directory, `${nodeId}.client`));
    socket.on('error', () => {});
    try {
      socket.write(`${JSON.stringify(request)}\n`);
      const { error, result } = JSON.parse(await unlessAborted(readLine(socket), AbortSignal.timeout(timeoutMs))) as {
        error?: string;
        result?: unknown;
      };
      if (error !== undefined) throw new Error(error);
      return result;
    } finally {
      socket.destroy();
    }
  }

  async leader(): Promise<string | undefined> {
    const states = await this.#states();
    return this.nodeIds.find((_, index) => states[index]?.state === 'leading');
  }

  /** @returns whether all managers agree on one leader. */
  async isCalm(): Promise<boolean> {
    const leaders = new Set((await this.#states()).map((state) => state?.leaderId));
    return leaders.size === 1 && !leaders.has(undefined);
  }

  /** Kills the daemon for a while, or for good. Its etcd keeps running until the next daemon replaces it. */
  async kill(nodeId: string, milliseconds?: number): Promise<void> {
    this.#processes.get(nodeId)?.kill('SIGKILL');
    if (milliseconds === undefined) return;
    await sleep(milliseconds);
    this.#start(nodeId);
  }

  async freeze(nodeId: string, milliseconds: number): Promise<void> {
    const child = this.#processes.get(nodeId);
    child?.kill('SIGSTOP');
    await sleep(milliseconds);
    child?.kill('SIGCONT');
  }

  /** Freezes the daemon for good, which looks like a host that is gone. */
  silence(nodeId: string): void {
    this.#processes.get(nodeId)?.kill('SIGSTOP');
  }

  async freezeEtcd(nodeId: string, milliseconds: number): Promise<void> {
    this.#signalEtcd(nodeId, 'SIGSTOP');
    await sleep(milliseconds);
    this.#signalEtcd(nodeId, 'SIGCONT');
  }

  killEtcd(nodeId: string): void {
    this.#signalEtcd(nodeId, 'SIGKILL');
  }

  /** Until the signal aborts, all managers get their processors only for `runMs`, and then none for `waitMs`. */
  async overload({ runMs, waitMs }: { runMs: number; waitMs: number }, stop: AbortSignal): Promise<void> {
    // Otherwise other programs on a busy machine take most of `runMs`. This process comes first, to stop them on time.
    schedule(process.pid, ['--fifo', '--reset-on-fork'], 2);
    for (const [nodeId, child] of this.#processes)
      for (const pid of [child.pid, this.#etcdOf(nodeId)]) if (pid) schedule(pid, ['--rr', '--all-tasks'], 1);
    const signal = (name: NodeJS.Signals) => {
      for (const [nodeId, child] of this.#processes) {
        child.kill(name);
        this.#signalEtcd(nodeId, name);
      }
    };
    while (!stop.aborted) {
      signal('SIGSTOP');
      await sleep(waitMs);
      signal('SIGCONT');
      await sleep(runMs);
    }
    schedule(process.pid, ['--other'], 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const [nodeId, child] of this.#processes) {
      const ended = new Promise((resolve) => child.once('close', resolve));
      if (child.exitCode === null && child.signalCode === null && child.kill('SIGKILL')) await ended;
      this.#signalEtcd(nodeId, 'SIGKILL');
    }
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 20 });
  }

  async #states(): Promise<(MemberState | undefined)[]> {
    const ask = (nodeId: string) => this.ask(nodeId, { ask: 'state' }, 2_000).catch(() => undefined);
    return (await Promise.all(this.nodeIds.map(ask))) as (MemberState | undefined)[];
  }

  #start(nodeId: string, invitation?: Invitation): void {
    const script = join(import.meta.dirname, 'member.ts');
    const electionMs = this.#electionMs[(Number(nodeId.slice(1)) - 1) % this.#electionMs.length];
    const parameters = [
      this.directory,
      nodeId,
      String(electionMs),
      ...(invitation ? [JSON.stringify(invitation)] : []),
    ];
    const child = spawn(process.execPath, ['--conditions=source', script, ...parameters], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    this.#processes.set(nodeId, child);
  }

  /** @returns undefined if it does not run at the moment. */
  #etcdOf(nodeId: string): number | undefined {
    const pid = Number(ignoring(['ENOENT'], () => readFileSync(join(this.directory, nodeId, 'etcd', 'pid'), 'utf8')));
    return pid > 0 && commandLineOf(pid).join(' ').includes(this.directory) ? pid : undefined;
  }

  #signalEtcd(nodeId: string, signal: NodeJS.Signals): void {
    const pid = this.#etcdOf(nodeId);
    if (pid !== undefined) signalProcess(pid, signal);
  }
}

/** Runs clients until the signal aborts. Each writes and reads in turn, and moves on when a manager fails it. */
export async function runClients(group: ChaosGroup, count: number, history: History, stop: AbortSignal): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, client) => runClient(group, client, history, stop)));
}

async function runClient(group: ChaosGroup, client: number, history: History, stop: AbortSignal): Promise<void> {
  for (let step = 0, place = client; !stop.aborted; step++) {
    const nodeId = group.nodeIds[place % group.nodeIds.length] ?? '';
    const list = lists[(client + step) % lists.length] ?? '';
    const word = `${client}.${step}`;
    const began = performance.now();
    try {
      if (step % 4 === 3) {
        // Reads ask any manager.
        const reader = group.nodeIds[step % group.nodeIds.length] ?? '';
        const words = String(await group.ask(reader, { ask: 'read', list }, 4_000))
          .split(' ')
          .filter(Boolean);
        history.reads.push({ list, words, began, ended: performance.now() });
      } else {
        await group.ask(nodeId, { ask: 'append', list, word });
        history.writes.push({ list, word, began, ended: performance.now() });
      }
    } catch {
      place++;
      await sleep(20);
    }
  }
}

/** @returns the longest time between two acknowledged writes since `start`, in milliseconds. */
export function longestPause({ writes }: History, start: number): number {
  const times = [start, ...writes.map(({ ended }) => ended).filter((time) => time > start)].sort((a, b) => a - b);
  return Math.round(Math.max(...times.slice(1).map((time, index) => time - (times[index] ?? time)), 0));
}

/**
 * Compares what clients saw with the lists at the end.
 * @returns what is wrong: a lost write, two writes in the wrong order, or a read of something old or of something that is gone.
 */
export function violations({ writes, reads }: History, final: ReadonlyMap<string, readonly string[]>): string[] {
  const found: string[] = [];
  for (const [list, words] of final) {
    const places = new Map(words.map((word, place) => [word, place]));
    const own = writes.filter((write) => write.list === list).sort((a, b) => a.ended - b.ended);
    for (const { word } of own) if (!places.has(word)) found.push(`lost: ${word} in ${list}`);
    for (const later of own) {
      const earlier = own.findLast(({ ended }) => ended < later.began);
      if (earlier && (places.get(earlier.word) ?? -1) > (places.get(later.word) ?? Infinity))
        found.push(`order: ${earlier.word} after ${later.word} in ${list}`);
    }
    for (const read of reads.filter((each) => each.list === list)) {
      if (read.words.some((word, place) => words[place] !== word))
        found.push(`rolled back after a read: ${list} at ${Math.round(read.began)} ms`);
      const missing = own.find(({ word, ended }) => ended < read.began && (places.get(word) ?? 0) >= read.words.length);
      if (missing) found.push(`old: a read of ${list} lacks ${missing.word}`);
    }
  }
  return found;
}

export const listNames: readonly string[] = lists;
