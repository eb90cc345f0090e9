/** A machine with its kernel and its daemon, which it starts again as systemd does. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { errorText } from '../../packages/skein/src/base/index.ts';
import { Manager } from '../../packages/skein/src/swarm/manager/index.ts';
import type { SwarmNode } from '../../packages/skein/src/swarm/node/types.ts';
import type { NodeVolumes } from '../../packages/skein/src/swarm/rpc/index.ts';
import { type Daemon, openDaemon } from './daemon.ts';
import type { History } from './history.ts';
import { Kernel, type Observer } from './kernel/kernel.ts';
import { Disk } from './platform/disk.ts';
import { Machine, type Network } from './platform/machine.ts';
import { currentProcess, Process } from './platform/process.ts';
import type { Scheduler } from './platform/scheduler.ts';

/**
 * `away`: the daemon is dead, paused or starting. `restart`: the same, but announced. `host`: the machine is off, or has a new
 * address. `network`: all of its wires are damaged. `wire`: only the one to another host is. `left`: the node leaves, or is removed.
 */
const faultKinds = ['away', 'restart', 'host', 'network', 'wire', 'slow', 'disk', 'left'] as const;
/** A host with a wrong clock or a drained node still has to do its work. */
export type TroubleKind = (typeof faultKinds)[number] | 'clock' | 'drained';

interface Trouble {
  readonly kind: TroubleKind;
  readonly from: number;
  until: number;
}

interface Surroundings {
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly history: History;
  readonly directory: string;
  readonly showsDebug: boolean;
  readonly observers: readonly Observer[];
  newNodeVolumes(): NodeVolumes;
  daemonStarted(): void;
  managerStarted(host: Host, manager: Manager): void;
}

/** The unit's RestartSec and TimeoutStopSec. */
const [restartMs, stopTimeoutMs] = [1_000, 60_000];

export class Host {
  readonly name: string;
  readonly machine: Machine;
  readonly kernel: Kernel;
  readonly disk: Disk;
  process: Process | undefined;
  /** Undefined while it starts or stops. */
  daemon: Daemon | undefined;
  /** The last one that a daemon has told. */
  nodeId = '';
  readonly #world: Surroundings;
  readonly #troubles: Trouble[] = [];
  /** No daemon starts before. */
  #heldUntil = 0;
  #absence: Disposable | undefined;

  constructor(world: Surroundings, number: number) {
    this.#world = world;
    this.name = `node${number}`;
    this.machine = new Machine(this.name, `192.168.${number}.1`, world.network);
    this.disk = new Disk(join(world.directory, this.name), this.machine);
    this.kernel = new Kernel(this.machine, world.observers);
    this.#startIn(0);
  }

  get node(): SwarmNode | undefined {
    return this.daemon?.node;
  }

  get manager(): Manager | undefined {
    const group = this.node?.managerGroup();
    return group instanceof Manager ? group : undefined;
  }

  /** By its own account. */
  get leads(): boolean {
    return this.manager?.members.some(({ nodeId, leader }) => leader && nodeId === this.nodeId) ?? false;
  }

  /** Lasts until it is disposed of. */
  trouble(kind: TroubleKind): Disposable {
    const { scheduler } = this.#world;
    const trouble = { kind, from: scheduler.now, until: Infinity };
    this.#troubles.push(trouble);
    return { [Symbol.dispose]: () => Object.assign(trouble, { until: Math.min(trouble.until, scheduler.now) }) };
  }

  /** @returns how long the troubles have lasted that went on within the last `withinMs`; all kinds by default. */
  troubledMs(withinMs: number, ...kinds: TroubleKind[]): number {
    const { now } = this.#world.scheduler;
    return this.#troubles
      .filter(({ kind, until }) => until >= now - withinMs && (kinds.length === 0 || kinds.includes(kind)))
      .reduce((sum, { from, until }) => sum + Math.min(until, now) - from + 1, 0);
  }

  /** @returns how long the host itself was lost. Outages that overlap count once, as the other hosts see them. */
  lostMs(withinMs: number): number {
    const { now } = this.#world.scheduler;
    let [sum, counted] = [0, -1];
    for (const { kind, from, until } of this.#troubles) {
      const end = Math.min(until, now);
      if (kind !== 'host' || until < now - withinMs || end <= counted) continue;
      sum += end - Math.max(from - 1, counted);
      counted = end;
    }
    return sum;
  }

  hasFault(withinMs: number): boolean {
    return this.troubledMs(withinMs, ...faultKinds) > 0;
  }

  knowsFormerAddressOf({ nodeId, machine }: Host): boolean {
    const known = this.node?.status().remoteManagers.find((each) => each.nodeId === nodeId);
    return known !== undefined && !known.address.startsWith(`${machine.address}:`);
  }

  get hasManagerFiles(): boolean {
    return ['manager', 'keys.json'].some((name) => existsSync(join(this.disk.directory, 'swarm', name)));
  }

  /** Runs `work` in the daemon. @throws Error if there is none, or if it dies meanwhile. */
  call<T>(work: (node: SwarmNode) => T | Promise<T>): Promise<T> {
    const [caller, { process, node }] = [currentProcess(), this];
    return new Promise((resolve, reject) => {
      const lose = (): void => void caller.after(1, () => reject(new Error(`${this.name} has no daemon`)));
      if (process === undefined || node === undefined) return lose();
      process.resources.add(lose);
      process.after(1, () => {
        const result = Promise.try(work, node);
        void Promise.allSettled([result]).then(() => {
          if (process.isDead) return;
          process.resources.delete(lose);
          this.nodeId = node.status().nodeId || this.nodeId;
          caller.after(1, () => resolve(result));
        });
      });
    });
  }

  kill(downMs: number): void {
    this.#absence ??= this.trouble('away');
    this.process?.kill();
    this.#startIn(downMs);
  }

  stop({ isRestart, downMs }: { isRestart: boolean; downMs: number }): void {
    const { process, daemon } = this;
    if (process === undefined || daemon === undefined) return;
    this.daemon = undefined;
    this.#absence ??= this.trouble(isRestart ? 'restart' : 'away');
    process.after(0, () => {
      process.after(stopTimeoutMs, () => this.kill(downMs));
      void daemon
        .stop({ isRestart })
        .catch((error: unknown) => this.#note(process, `cannot stop: ${errorText(error)}`))
        .then(() => process.isDead || this.kill(downMs));
    });
  }

  cutPower(downMs: number): void {
    this.kill(downMs);
    this.machine.cutPower();
    this.disk.losePower();
    this.kernel.losePower();
  }

  #startIn(ms: number): void {
    const { scheduler } = this.#world;
    this.#heldUntil = Math.max(this.#heldUntil, scheduler.now + ms);
    scheduler.after(ms, () => {
      if (this.process === undefined && scheduler.now >= this.#heldUntil) this.#start();
    });
  }

  #start(): void {
    const world = this.#world;
    this.machine.isOn = true;
    const process = new Process(this.machine);
    this.process = process;
    process.resources.add(() => {
      [this.process, this.daemon, this.disk.beforeChange] = [undefined, undefined, undefined];
      this.disk.freeze();
    });
    const opening = process.later(0, () =>
      openDaemon(this.disk.directory, world.newNodeVolumes(), world.history.loggerOf(process, world.showsDebug)),
    );
    opening.then(
      (daemon) => process.isDead || this.#started(daemon),
      (error: unknown) => {
        this.#note(process, `cannot start: ${errorText(error)}`);
        if (!process.isDead) this.kill(restartMs);
      },
    );
  }

  #started(daemon: Daemon): void {
    this.daemon = daemon;
    this.#world.daemonStarted();
    this.#absence?.[Symbol.dispose]();
    this.#absence = undefined;
    let known: Manager | undefined;
    const follow = (): void => {
      const { manager } = this;
      this.nodeId = daemon.node.status().nodeId || this.nodeId;
      if (manager && manager !== known) this.#world.managerStarted(this, manager);
      known = manager;
    };
    daemon.node.onRoleChange(follow);
    follow();
  }

  #note(process: Process, text: string): void {
    if (!process.isDead) this.#world.history.note(`${this.name} ${text}`);
  }
}
