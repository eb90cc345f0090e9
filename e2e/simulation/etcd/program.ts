/** etcd as a child process. It ends with its daemon, without which it could not reach the other members anyway. */
import { EventEmitter } from 'node:events';
import { PassThrough } from 'node:stream';
import type { Machine } from '../platform/machine.ts';
import { currentProcess, Process } from '../platform/process.ts';
import { EtcdMember, type Settings } from './member.ts';

export const etcdOf = new WeakMap<Machine, EtcdMember>();

function settingsOf(words: readonly string[]): Omit<Settings, 'log' | 'exit'> {
  const flag = (name: string): string =>
    words.find((word) => word.startsWith(`--${name}=`))?.slice(name.length + 3) ?? '';
  return {
    name: flag('name'),
    directory: flag('data-dir'),
    heartbeatMs: Number(flag('heartbeat-interval')),
    electionMs: Number(flag('election-timeout')),
    initialCluster: flag('initial-cluster')
      .split(',')
      .map((member) => member.replace(/=.*/, '')),
    isNew: flag('initial-cluster-state') === 'new',
    forcesNew: flag('force-new-cluster') === 'true',
  };
}

/** It has no process ID, so the product never signals a real process. */
export class EtcdChild extends EventEmitter {
  readonly stderr = new PassThrough();
  readonly #parent = currentProcess();
  readonly #process = new Process(this.#parent.machine, { usesPromises: false });
  readonly #die = (): void => this.#process.kill();

  constructor(words: readonly string[]) {
    super();
    const process = this.#process;
    this.#parent.resources.add(this.#die);
    if (this.#parent.isDead) this.#die();
    process.after(process.scheduler.dice.span(30, 1_000), () => {
      const log = (line: string): void => void this.#parent.after(0, () => this.stderr.write(`${line}\n`));
      const exit = (code: number, reason: string): void => {
        log(`{"level":"fatal","msg":"${reason}"}`);
        this.#end(code, null);
      };
      etcdOf.set(process.machine, new EtcdMember(process, { ...settingsOf(words), log, exit }));
    });
  }

  kill(signal: string): void {
    if (signal === 'SIGKILL') this.#end(null, signal);
    else this.#process.after(this.#process.scheduler.dice.between(1, 100), () => this.#end(null, signal));
  }

  #end(code: number | null, signal: string | null): void {
    if (!this.#parent.resources.delete(this.#die)) return;
    this.#die();
    this.#parent.after(1, () => this.emit('close', code, signal));
  }
}
