/** The hosts of a run, and what the scenario and the rules share. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError, systemClock } from '../../packages/skein/src/base/index.ts';
import type { Manager } from '../../packages/skein/src/swarm/manager/index.ts';
import { type FakeNode, FakeNodes } from '../../packages/skein/src/swarm/manager/testing/volume-nodes.ts';
import type { NodeVolumes } from '../../packages/skein/src/swarm/rpc/index.ts';
import type { ReadTransaction, StoreEvent } from '../../packages/skein/src/swarm/store/index.ts';
import { History } from './history.ts';
import { Host } from './host.ts';
import { type Container, type Kernel, type Observer, ownKernel } from './kernel/kernel.ts';
import { Machine, Network } from './platform/machine.ts';
import { Process } from './platform/process.ts';
import { Dice, Scheduler } from './platform/scheduler.ts';

export interface Rule extends Observer {
  /** Gets the safe commits of each leader. */
  committed?(events: readonly StoreEvent[], leader: Manager): void;
  managerStarted?(manager: Manager): void;
  everySecond?(): void;
  /** The store has gone back to a backup. */
  restored?(): void;
}

/** Orders about volumes reach a node if its daemon runs and the wires are whole. */
class ReachedNodes extends FakeNodes {
  readonly #world: World;

  constructor(world: World) {
    super(systemClock, []);
    this.#world = world;
    this.transferMs = 2_000;
  }

  override get(nodeId: string): FakeNode {
    const [{ machine }, { hosts, network, scheduler }] = [ownKernel(), this.#world];
    const host = hosts.find((each) => each.nodeId === nodeId);
    const isAwake =
      host?.daemon && (host.machine === machine || (host.process?.pausedUntil ?? 0) < scheduler.now + 1_000);
    if (!isAwake || network.isCut(machine, host.machine) || network.isCut(host.machine, machine))
      throw new SkeinError('Unavailable', `${nodeId} does not answer`);
    return host.kernel.volumes;
  }
}

export class World {
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly history: History;
  /** For the scenario. */
  readonly dice: Dice;
  readonly directory: string;
  readonly showsDebug: boolean;
  /** Users, faults and rules run here. */
  readonly outside: Process;
  readonly hosts: Host[] = [];
  readonly observers: Rule[] = [];
  /** How often each rule has been put to the test, and each fault and command has happened. */
  readonly counts = new Map<string, number>();
  /** Each unlock key that a user has read → the nodes that have been workers ever since. */
  readonly unlockKeys = new Map<string, Set<string>>();
  /** The first broken rule ends the run. */
  failure: { readonly rule: string; readonly text: string } | undefined;

  constructor(seed: number, directory: string, showsDebug: boolean) {
    this.scheduler = new Scheduler(seed);
    this.dice = new Dice(seed ^ 0x5eed_5eed);
    this.network = new Network(this.scheduler);
    this.history = new History(this.scheduler);
    this.directory = directory;
    this.showsDebug = showsDebug;
    this.outside = new Process(new Machine('outside', '', this.network));
  }

  get now(): number {
    return this.scheduler.now;
  }

  /** Each daemon has its own, because an order that another daemon ends would continue in that one's event. */
  newNodeVolumes(): NodeVolumes {
    return new ReachedNodes(this).api;
  }

  addHost(): Host {
    const host = new Host(this, this.hosts.length + 1);
    this.hosts.push(host);
    return host;
  }

  hostOf(kernel: Kernel): Host {
    const host = this.hosts.find((each) => each.kernel === kernel);
    if (host === undefined) throw new Error(`${kernel.machine.name} is not a host`);
    return host;
  }

  running(service?: string): Container[] {
    return this.hosts
      .flatMap(({ kernel }) => kernel.running())
      .filter((each) => (service ?? each.service) === each.service);
  }

  /** Reads the store of a manager that takes itself for the leader. @returns undefined if there is none. */
  read<T>(read: (tx: ReadTransaction) => T): T | undefined {
    return this.hosts.find(({ leads }) => leads)?.manager?.control.store.view(read);
  }

  /** @returns whether no host has had any trouble for so long. */
  isCalm(ms: number): boolean {
    return this.hosts.every((host) => host.troubledMs(ms) === 0);
  }

  managerStarted(host: Host, manager: Manager): void {
    const { process } = host;
    for (const rule of this.observers) rule.managerStarted?.(manager);
    manager.control.store.watchSettled((events) => {
      if (process?.isDead || !manager.members.some(({ nodeId, leader }) => leader && nodeId === host.nodeId)) return;
      for (const rule of this.observers) rule.committed?.(events, manager);
    });
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /** Puts a rule to the test. @param violation undefined or false if the rule holds. */
  check(rule: string, violation: string | false | undefined): void {
    this.count(`rule: ${rule}`);
    if (violation) this.failure ??= { rule, text: violation };
  }

  /** Waits until nothing is wrong. @returns what is still wrong after `ms`. */
  async until(wrong: () => string | false | undefined, ms: number): Promise<string | undefined> {
    for (const end = this.now + ms; ; await sleep(1_000)) {
      const text = wrong();
      if (!text || this.now >= end) return text || undefined;
    }
  }
}
