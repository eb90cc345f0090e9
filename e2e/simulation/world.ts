/** The hosts of a run, and what the scenario and the rules share. */
import { setTimeout as sleep } from 'node:timers/promises';
import { SkeinError, systemClock } from '../../packages/skein/src/base/index.ts';
import type { Node, Task } from '../../packages/skein/src/base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../packages/skein/src/base/swarmkit/gen/specs_pb.js';
import { TaskState } from '../../packages/skein/src/base/swarmkit/gen/types_pb.js';
import type { Manager } from '../../packages/skein/src/swarm/manager/index.ts';
import { type FakeNode, FakeNodes } from '../../packages/skein/src/swarm/manager/testing/volume-nodes.ts';
import type { NodeVolumes } from '../../packages/skein/src/swarm/rpc/index.ts';
import type { ReadTransaction, StoreEvent } from '../../packages/skein/src/swarm/store/index.ts';
import { etcdOf } from './etcd/program.ts';
import { History } from './history.ts';
import { Host } from './host.ts';
import { type Container, type Kernel, type Observer, ownKernel } from './kernel/kernel.ts';
import { Machine, Network } from './platform/machine.ts';
import { Process } from './platform/process.ts';
import { Dice, Scheduler } from './platform/scheduler.ts';
import { Changes } from './rules/changes.ts';
import { type Finding, type RuleName, rules, Verdicts } from './verdicts.ts';

const mostCommits = 1_000;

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
  readonly seed: number;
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
  /** How often each fault and command has happened. */
  readonly counts = new Map<string, number>();
  readonly verdicts = new Verdicts();
  readonly changes = new Changes(this);
  /** The tasks that a manager has given up or forgotten, even if that commit is not safe yet. */
  readonly unwanted = new Set<string>();
  /** The tasks whose node has been down, drained or removed, so that the leader may give them up. */
  readonly released = new Set<string>();
  /** The running tasks whose successors cannot get their image. */
  readonly irreplaceable = new Set<string>();
  /** The IDs of the nodes that have announced a shutdown, until their hosts are back. */
  readonly shuttingDown = new Set<string>();
  /** Each selects the tasks that an open command moves. */
  readonly askedToMove = new Set<(task: Task) => boolean>();
  /** Whether the leader has dropped a failover of `cache`, which may have written to a second copy by then. */
  hasDroppedFailover = false;
  /** While this is set, faults are short and come one at a time. Then nothing excuses a command. */
  isGentle = false;
  /** When the present leader made its first commit. */
  leaderSince = 0;
  longestRestMs = 0;
  /** The host with the last safe commit. It still commits while its daemon stops. */
  committer: Host | undefined;
  #lastLeader: object | undefined;
  #number = 0;
  /** Each unlock key that a user has read → the nodes that have been workers ever since. */
  readonly unlockKeys = new Map<string, Set<string>>();
  /** The first broken rule ends the run. */
  failure: { readonly rule: string; readonly text: string } | undefined;

  constructor(seed: number, directory: string, showsDebug: boolean) {
    this.seed = seed;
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

  /** Of two managers that take themselves for the leader, it is the one with the last safe commit. */
  get leader(): Host | undefined {
    const leaders = this.hosts.filter(({ leads }) => leads);
    return leaders.find(({ manager }) => manager?.control === this.#lastLeader) ?? leaders[0];
  }

  /** Reads the leader's store. @returns undefined if there is none. */
  read<T>(read: (tx: ReadTransaction) => T): T | undefined {
    return this.leader?.manager?.control.store.view(read);
  }

  /** Includes those that are away, or on their way into or out of that role. */
  managers(): Host[] {
    return this.hosts.filter((host) => host.manager || host.hasManagerFiles);
  }

  /** @returns whether half of the managers, or of those with a vote, have had a fault within that time. */
  lacksQuorum(withinMs: number): boolean {
    const isHalfFaulty = (hosts: Host[]): boolean =>
      hosts.filter((host) => host.hasFault(withinMs)).length * 2 >= hosts.length;
    // A manager that joins has no vote yet, and a removed one keeps its files until it hears of that.
    const members = (this.committer && etcdOf.get(this.committer.machine)?.members) ?? [];
    const voters = this.hosts.filter(({ nodeId }) => members.some((each) => each.name === nodeId && !each.isLearner));
    return isHalfFaulty(this.managers()) || (voters.length > 0 && isHalfFaulty(voters));
  }

  /** @returns whether no host has had any trouble for so long. */
  isCalm(ms: number): boolean {
    return this.hosts.every((host) => host.troubledMs(ms) === 0);
  }

  /** @returns whether a user or a shutdown keeps new tasks off a node. */
  isEmptied({ id, spec }: Node): boolean {
    return spec?.availability !== NodeSpec_Availability.ACTIVE || this.shuttingDown.has(id);
  }

  awaitsLeader(withinMs: number): Finding {
    return this.leaderSince > this.now - withinMs && 'the leader is new, and has to hear from the nodes first';
  }

  /** Lasts until it is disposed of. */
  askToMove(selects: (task: Task) => boolean): Disposable {
    this.askedToMove.add(selects);
    return { [Symbol.dispose]: () => void this.askedToMove.delete(selects) };
  }

  daemonStarted(): void {
    this.judge('errors', false);
  }

  managerStarted(host: Host, manager: Manager): void {
    const { process } = host;
    // The only manager already commits while its daemon starts.
    for (const { id, desiredState } of manager.control.store.view((tx) => tx.list('task')))
      if (desiredState > TaskState.RUNNING) this.unwanted.add(id);
    let [second, commits] = [0, 0];
    manager.control.store.watch((events) => {
      const now = Math.floor(this.now / 1_000);
      [second, commits] = [now, now === second ? commits + 1 : 1];
      // A loop that never ends would keep the virtual time from passing.
      if (commits === mostCommits) this.judge('rest', `${host.name} makes ${commits} commits in one second`);
      for (const { table, action, object } of events)
        if (table === 'task' && (action === 'delete' || (object as Task).desiredState > TaskState.RUNNING))
          this.unwanted.add(object.id);
    });
    for (const rule of this.observers) rule.managerStarted?.(manager);
    manager.control.store.watchSettled((events) => {
      if (process?.isDead || !manager.members.some(({ nodeId, leader }) => leader && nodeId === host.nodeId)) return;
      if (manager.control !== this.#lastLeader) [this.#lastLeader, this.leaderSince] = [manager.control, this.now];
      this.committer = host;
      for (const rule of this.observers) rule.committed?.(events, manager);
    });
  }

  /** For names that no other command of the run has. */
  nextNumber(): number {
    return ++this.#number;
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /** Counts a case of a rule. A violation without an excuse ends the run. */
  judge(rule: RuleName, violation: Finding, excuse?: Finding): void {
    this.verdicts.count(rule, excuse);
    this.check(rules[rule], !excuse && violation);
  }

  /** For what only one story expects. */
  check(rule: string, violation: Finding): void {
    if (violation) this.failure ??= { rule, text: violation };
  }

  /** Waits until nothing is wrong. @returns what is still wrong after `ms`. */
  async until(wrong: () => Finding, ms: number): Promise<string | undefined> {
    for (const end = this.now + ms; ; await sleep(1_000)) {
      const text = wrong();
      if (!text || this.now >= end) return text || undefined;
    }
  }
}
