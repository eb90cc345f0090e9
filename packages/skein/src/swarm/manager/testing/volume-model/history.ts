/** For tests: plays what users and their machines do to a database, at random. */
import { create } from '@bufbuild/protobuf';
import { isRetired, originalName } from '../../../../base/containers/volume-identity.ts';
import { hasCode } from '../../../../base/index.ts';
import { stackLabel } from '../../../../base/policy/index.ts';
import type { Service, Task, VolumeMove } from '../../../../base/swarmkit/gen/objects_pb.js';
import {
  NodeSpec_Availability,
  ReplicatedJobSchema,
  type ServiceSpec,
} from '../../../../base/swarmkit/gen/specs_pb.js';
import {
  RestartPolicy_RestartCondition,
  RestartPolicySchema,
  TaskState,
  UpdateConfig_UpdateOrder,
  UpdateConfigSchema,
} from '../../../../base/swarmkit/gen/types_pb.js';
import { judgeMount, type LocalCopy } from '../../../spec/index.ts';
import type { StoreEvent } from '../../../store/index.ts';
import { claimsIn, isCurrent, isLegal, isPath, isUnderWay, movesIn, Phase, State } from '../../data/claims.ts';
import { isPrunable } from '../../data/pruning.ts';
import { isAlive, isWanted, stateOf } from '../../model/tasks.ts';
import { setImage } from '../cluster.ts';
import { emptyDisk, type FakeDisk, type FakeVolume } from '../volume-nodes.ts';
import { constrain, label, taskOf, withVolumes } from '../volume-specs.ts';
import { followAdvice, type Hands } from './advice.ts';
import { slotOf, writes } from './causes.ts';
import { askForNfs, type Form, forms, imageVolumeOf } from './forms.ts';
import type { Tally } from './tally.ts';
import { nodeIds, World } from './world.ts';

const steps = 16;
/** For the last restart, which waits five seconds, and the last move. */
const settleTicks = 30;
/** Each volume of each slot may need a command of its own. */
const adviceRounds = 8;
/** A history favours the actions of one theme, because a fault often needs four or five of them in a row. */
const themes: readonly (readonly string[])[] = [
  [],
  ['restore', 'deploy', 'drain', 'activate', 'scale', 'assign', 'remove the service'],
  ['restore', 'back up', 'power off', 'boot', 'assign', 'remove or join the node'],
  ['run the job', 'deploy', 'docker run', 'scale', 'remove the service'],
  ['move', 'boot', 'power off', 'rm --node', 'rm what is stale', 'prune', 'snapshot the disk'],
];
const themeWeight = 10;

export class History {
  readonly #world: World;
  readonly #policy: string | undefined;
  readonly #form: Form;
  /** An image's volume has a new name in each service. */
  #volumes: readonly string[];
  #wantsNfs = false;
  readonly #backups: (() => Promise<void>)[] = [];
  /** The user's choices of copies that the store holds. Each tells the ledger of itself. */
  #decisions: readonly (() => void)[] = [];
  /** By node: the disk that it has booted without. */
  readonly #unmounted = new Map<string, FakeDisk>();
  /** By node: its disk, and an earlier state of that. */
  readonly #snapshots = new Map<string, readonly [FakeDisk, FakeDisk]>();

  static async play(draw: World['draw'], tally: Tally): Promise<void> {
    await using world = new World(draw, tally);
    try {
      await new History(world).#play();
    } catch (cause) {
      const disks = world.nodes.all.flatMap(([id, { volumes }]) =>
        [...volumes].map(
          ([name, { writes, identity }]) => `${id} ${name} ${writes.at(-1)} ${JSON.stringify(identity)}`,
        ),
      );
      const claims = world.store
        .view(claimsIn)
        .all.map(({ $typeName: _, slot, ...rest }) => `${slot} ${JSON.stringify(rest)}`);
      const tasks = world
        .tasks()
        .filter(isAlive)
        .map(
          (task) =>
            `${task.serviceAnnotations?.name}.${task.slot} ${task.nodeId} ${TaskState[stateOf(task)]} ${task.status?.err}`,
        );
      throw new Error([cause, ...world.history, ...disks, ...claims, ...tasks].join('\n  '), { cause });
    }
  }

  private constructor(world: World) {
    this.#world = world;
    this.#form = this.#pick(forms);
    this.#volumes = this.#form.sources;
    // With `follow`, the user says that a path or an export is the same on all nodes, or does not matter.
    const mayFollow = !this.#form.isShared && !this.#volumes.some(isPath);
    this.#policy = this.#pick([undefined, undefined, 'wait', 'share', ...(mayFollow ? ['follow'] : [])]);
    for (const name of this.#form.isShared ? this.#volumes : [])
      for (const id of nodeIds.filter((each) => each === 'n2' || world.draw(2) === 0))
        world.nodes.get(id).volumes.set(name, { writes: world.exported, isShared: true });
    world.store.watch((events) => {
      const illegal = world.store.view(claimsIn).all.find((claim) => !isLegal(claim));
      if (illegal)
        world.failures.push(new Error(`the claim of ${illegal.service} on ${illegal.nodeId} has no legal state`));
      const ofMoves = events.filter(({ table }) => table === 'move') as StoreEvent<'move'>[];
      this.#noteMoves(ofMoves.flatMap(({ previous }) => previous?.value ?? []));
    });
  }

  #noteMoves(before: readonly VolumeMove[]): void {
    for (const { id, phase, from, to, volumes } of this.#world.store.view(movesIn))
      if (phase === Phase.DONE && before.some((move) => move.id === id && isUnderWay(move)))
        for (const volume of volumes) this.#world.ledger.moved(from, to, volume);
  }

  async #play(): Promise<void> {
    const world = this.#world;
    await world.restartLoops();
    world.note(`${this.#policy}, ${this.#form.name} ${this.#volumes}`);
    if (world.draw(3) === 0) this.#toggleNode('n3');
    if (world.draw(4) === 0) this.#backUp();
    this.#deploy('db');
    if (world.draw(5) === 0) this.#deploy('other');
    await world.pass(5);
    this.#backUp();
    for (const id of nodeIds) this.#snapshot(id);
    if (world.draw(2) === 0 && !this.#hasNode('n3')) this.#toggleNode('n3');
    const theme = this.#pick(themes);
    const actions = Object.entries(this.#actions())
      .filter(([name]) => this.#form.actions?.includes(name) ?? name !== 'ask for NFS')
      .flatMap(([name, [weight, act]]) =>
        Array.from({ length: weight + (theme.includes(name) ? themeWeight : 0) }, () => ({ name, act })),
      );
    for (let step = 0; step < steps; step++) {
      const { name, act } = this.#pick(actions);
      const node = this.#pick(nodeIds);
      world.note(`> ${name} (${node})`);
      await act(node);
      await world.pass(this.#pick([0, 1, 1, 2, 3, 6, 18]) + (name === 'restore' ? this.#pick([0, settleTicks]) : 0));
    }
    await this.#recover();
  }

  /** @returns each action with its weight. The node may be a mistyped one. */
  #actions(): Record<string, [number, (node: string) => unknown]> {
    const world = this.#world;
    const { volumes } = world;
    const volume = (): string => this.#pick(this.#volumes);
    const holder = (node: string): string =>
      this.#pick([node, ...nodeIds.filter((id) => world.nodes.get(id).volumes.has('data'))]);
    const relocation = (Node: string) => ({ Volume: volume(), Node, From: this.#pick(['', '', '', ...nodeIds]) });
    return {
      'power off': [3, (node) => world.setHost(node, 'off')],
      'kill the daemon': [1, (node) => world.isUp(node) && world.setHost(node, 'no daemon')],
      boot: [3, () => nodeIds.map((node) => world.setHost(node, 'up'))],
      'swap the disk': [2, (node) => this.#swapDisk(node, world.draw(3) > 0)],
      'snapshot the disk': [1, (node) => this.#snapshot(node)],
      'new leader': [1, () => world.endCommands().then(() => world.restartLoops())],
      'lose answers': [1, () => world.nodes.loseAnswers()],
      'back up': [2, () => this.#backUp()],
      restore: [3, () => this.#restore()],
      drain: [2, (node) => this.#setAvailability(node, NodeSpec_Availability.DRAIN)],
      activate: [2, () => nodeIds.map((node) => this.#setAvailability(node, NodeSpec_Availability.ACTIVE))],
      'remove or join the node': [1, (node) => this.#toggleNode(node)],
      scale: [
        3,
        () =>
          this.#change('db', (spec) =>
            Object.assign(spec.mode.value ?? {}, { replicas: BigInt(this.#pick([0, 1, 1, 2])) }),
          ),
      ],
      update: [2, () => this.#change('db', (spec) => setImage(spec, `db:${world.clock.elapsed()}`))],
      'remove the service': [2, () => this.#remove(this.#pick(['db', 'db', 'other']))],
      deploy: [3, () => this.#deploy(this.#pick(['db', 'db', 'db', 'other', 'reader']))],
      'run the job': [
        2,
        () =>
          this.#service('job')
            ? this.#change('job', (spec) => setImage(spec, `job:${world.clock.elapsed()}`))
            : this.#deploy('job'),
      ],
      move: [6, (node) => world.command('move', (signal) => volumes.startMove(relocation(node), signal))],
      assign: [2, (node) => this.#assign({ ...relocation(node), Empty: world.draw(3) === 0 }, true)],
      'follow the advice': [2, () => this.#followAdvice()],
      'rm --node': [2, (node) => this.#removeCopy(volume(), holder(node), world.draw(5) === 0)],
      'rm what is stale': [1, () => this.#removeStale()],
      'docker volume rm': [2, (node) => this.#removeOnNode(volume(), holder(node), world.draw(3) === 0)],
      prune: [2, (node) => this.#prune(holder(node))],
      'copy files by hand': [1, (node) => this.#copyByHand(volume(), node)],
      constrain: [1, (node) => this.#change(this.#pick(['db', 'other']), constrain(`node.id!=${node}`))],
      'docker run': [2, (node) => this.#runContainer(node, volume())],
      'ask for NFS': [8, () => this.#askForNfs()],
    };
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#world.draw(items.length)] as Item;
  }

  #service(name: string): Service | undefined {
    return this.#world.store.view((tx) => tx.findByName('service', name));
  }

  #deploy(name: string): void {
    if (this.#service(name)) return;
    const isGuest = name === 'job' || name === 'reader';
    const { sources, isShared } = this.#form;
    // No other service can name an image's volume, and Skein cannot know who may use a server.
    if (name !== 'db' && (sources.length === 0 || (!isGuest && (isShared || this.#wantsNfs)))) return;
    const spec = withVolumes(name, [...sources], { policy: this.#policy, mount: { readOnly: isGuest } });
    if (this.#wantsNfs) askForNfs(spec);
    if (name !== 'db' && this.#world.draw(3) === 0) constrain(`node.id!=${this.#pick(nodeIds)}`)(spec);
    // Its volumes are external.
    if (name === 'other' && this.#world.draw(6) === 0) label(stackLabel, 'tools')(spec);
    const order = this.#pick([UpdateConfig_UpdateOrder.STOP_FIRST, UpdateConfig_UpdateOrder.START_FIRST]);
    if (name === 'job') {
      spec.mode = {
        case: 'replicatedJob',
        value: create(ReplicatedJobSchema, { maxConcurrent: 1n, totalCompletions: 1n }),
      };
      taskOf(spec).restart = create(RestartPolicySchema, { condition: RestartPolicy_RestartCondition.NONE });
    } else spec.update = create(UpdateConfigSchema, { order });
    this.#world.note(`  ${name}, ${UpdateConfig_UpdateOrder[order]}`);
    const { id } = this.#world.control.createService(spec);
    if (sources.length === 0) this.#volumes = [imageVolumeOf({ serviceId: id, slot: 1n })];
  }

  /** The volumes that exist keep their options. */
  #askForNfs(): void {
    this.#wantsNfs = true;
    this.#remove('other');
    for (const name of ['db', 'reader', 'job']) this.#change(name, askForNfs);
  }

  #change(name: string, change: (spec: ServiceSpec) => unknown): void {
    const service = this.#service(name);
    if (service) this.#world.update(service.id, change);
  }

  #remove(name: string): void {
    const service = this.#service(name);
    this.#world.note(`  ${name}`);
    if (!service) return;
    this.#world.control.removeService(service.id);
    this.#world.ledger.removedService(name);
  }

  #hasNode(id: string): boolean {
    return this.#world.store.view((tx) => tx.get('node', id)) !== undefined;
  }

  #setAvailability(node: string, availability: NodeSpec_Availability): void {
    if (this.#hasNode(node)) this.#world.changeNode(node, ({ spec }) => Object.assign(spec ?? {}, { availability }));
  }

  /** n1 is the manager. */
  #toggleNode(node: string): void {
    if (node === 'n1') return;
    const world = this.#world;
    const isMember = this.#hasNode(node);
    if (!isMember) world.join(node);
    world.setHost(node, isMember ? 'off' : 'up');
    if (isMember) world.removeNode(node);
  }

  /**
   * The host boots without its disk, or with it again. What was written in between is hidden then.
   * @param isNoticed false if another disk is mounted in its place.
   */
  #swapDisk(id: string, isNoticed = true): void {
    const node = this.#world.nodes.get(id);
    const own = this.#unmounted.get(id);
    this.#world.setHost(id, 'off');
    if (own) for (const volume of this.#volumes) this.#world.ledger.giveUp(volume, id);
    if (own) this.#unmounted.delete(id);
    else this.#unmounted.set(id, node.disk);
    const used = [...node.volumes].flatMap(([name, { identity }]) => (identity ? name : []));
    node.missing = new Set(!own && isNoticed ? used : []);
    node.disk = own ?? emptyDisk();
    this.#world.setHost(id, 'up');
  }

  /** Takes a snapshot of the node's disk, or goes back to the last one. That gives up what the disk has got since. */
  #snapshot(id: string): void {
    const node = this.#world.nodes.get(id);
    const [disk, earlier] = this.#snapshots.get(id) ?? [];
    if (disk !== node.disk || !earlier) return void this.#snapshots.set(id, [node.disk, structuredClone(node.disk)]);
    this.#world.note('  back to the snapshot');
    this.#world.setHost(id, 'off');
    for (const volume of this.#volumes) this.#world.ledger.giveUp(volume, id);
    node.disk = earlier;
    this.#world.setHost(id, 'up');
  }

  /** A backup also brings back the decisions that the restore of an older one had undone. */
  #backUp(): void {
    const [restore, decisions] = [this.#world.backUp(), this.#decisions];
    this.#backups.push(() => {
      for (const decide of decisions) if (!this.#decisions.includes(decide)) decide();
      this.#decisions = decisions;
      return restore();
    });
  }

  async #restore(): Promise<void> {
    const world = this.#world;
    const index = world.draw(this.#backups.length);
    world.note(`  backup ${index}`);
    await world.endCommands();
    await this.#backups[index]?.();
    for (const [id, { outages, containers }] of world.nodes.all) {
      // The manual asks the user to stop the containers of the nodes that joined after the backup.
      if (!this.#hasNode(id) || (outages > 0 && containers.size === 0)) world.setHost(id, 'off');
      if (outages === 0 || containers.size > 0) world.setHost(id, outages > 0 ? 'no daemon' : 'up');
    }
    world.restored();
  }

  #assign(request: Parameters<World['volumes']['assign']>[0], isDecision: boolean): void {
    this.#world.command(`assign ${JSON.stringify(request)}`, async (signal) => {
      // The disk may change after its node has answered.
      const disks = new Map(this.#world.nodes.all.map(([id, { disk }]) => [id, disk]));
      const { Volumes, NodeID } = await this.#world.volumes.assign(request, signal);
      for (const disk of request.Empty ? [] : [disks.get(NodeID), this.#world.nodes.get(NodeID).disk])
        for (const volume of Volumes) this.#world.ledger.revive(disk?.volumes.get(volume));
      for (const volume of Volumes) this.#world.ledger.compared(volume);
      if (!isDecision) return;
      const decide = (): void => {
        for (const volume of Volumes) this.#world.ledger.choose(volume, request.Empty ? '' : NodeID);
      };
      decide();
      this.#decisions = [...this.#decisions, decide];
    });
  }

  /** @returns the tasks that should run, and say why they do not. */
  #waiting(): Task[] {
    return this.#world.tasks().filter((task) => isWanted(task) && stateOf(task) < TaskState.READY && task.status?.err);
  }

  /** The ledger is not told: advice must lose nothing. Writers come first, because the others go to their data. */
  #followAdvice(): void {
    const world = this.#world;
    const waiting = this.#waiting().filter(({ status }) => !hasToYield(status?.err));
    const task = waiting.find(writes) ?? waiting[0];
    if (!task) return;
    world.note(`  ${slotOf(task)}: ${task.status?.err}`);
    followAdvice(this.#hands, task);
  }

  readonly #hands: Hands = {
    repair: (nodeId, { serviceAnnotations }) => {
      const lacksDisk = this.#unmounted.has(nodeId);
      if (lacksDisk) this.#swapDisk(nodeId);
      this.#world.setHost(nodeId, 'up');
      this.#setAvailability(nodeId, NodeSpec_Availability.ACTIVE);
      this.#change(serviceAnnotations?.name ?? '', constrain());
      return lacksDisk;
    },
    join: (nodeId) => this.#hasNode(nodeId) || this.#toggleNode(nodeId),
    assign: (request, task) => {
      this.#world.ledger.causes.decided(task);
      this.#assign(request, request.Empty);
    },
    move: (Volume, Node) =>
      this.#world.command('move', (signal) => this.#world.volumes.startMove({ Volume, Node, From: '' }, signal)),
    constrain: ({ serviceAnnotations }, ...constraints) =>
      this.#change(serviceAnnotations?.name ?? '', constrain(...constraints)),
    compare: (task, volume) => this.#world.ledger.newestFor(task, volume),
  };

  /** A backup that is restored by hand looks the same. */
  #copyByHand(volume: string, nodeId: string): void {
    const { volumes, missing } = this.#world.nodes.get(nodeId);
    if (this.#world.isUp(nodeId) && !volumes.has(volume) && !missing.has(volume)) volumes.set(volume, { writes: [0] });
  }

  #removeCopy(volume: string, nodeId: string, force: boolean): void {
    const world = this.#world;
    const node = world.nodes.get(nodeId);
    // The user can also give up a copy whose disk is missing.
    const copy = node.volumes.get(volume) ?? this.#unmounted.get(nodeId)?.volumes.get(volume);
    world.command(`rm ${volume} on ${nodeId}${force ? ' by force' : ''}`, async (signal) => {
      const seen = world.ledger.reachable();
      await world.volumes.remove(volume, nodeId, signal, force).catch((refusal: unknown) => {
        if (hasCode(refusal, 'Conflict')) world.ledger.kept(copy);
        throw refusal;
      });
      if (force) world.ledger.giveUp(volume);
      // The swarm only forgets the copy of a removed node.
      else if (copy && (node.volumes.get(volume) !== copy || !this.#hasNode(nodeId)))
        world.ledger.removed('volume rm --node', volume, copy, seen);
    });
  }

  #removeOnNode(volume: string, nodeId: string, force: boolean): void {
    const world = this.#world;
    const node = world.nodes.get(nodeId);
    const copy = node.volumes.get(volume);
    if (!this.#isUnused(nodeId, volume)) return;
    if (force) {
      world.ledger.giveUp(volume, nodeId);
      node.remove(volume);
      if (world.draw(2) === 0) this.#copyByHand(volume, nodeId);
      return;
    }
    world.command(`docker volume rm ${volume}`, async (signal) => {
      const seen = world.ledger.reachable();
      if (copy?.identity && (await world.volumes.isNeeded(volume, nodeId, '', signal))) return world.ledger.kept(copy);
      if (node.volumes.get(volume) === copy && this.#isUnused(nodeId, volume))
        this.#removeUnasked('docker volume rm', nodeId, volume, seen);
    });
  }

  #removeStale(): void {
    const world = this.#world;
    world.command('ls', async (signal) => {
      const seen = world.ledger.reachable();
      for (const { Name, NodeID, State: state } of (await world.volumes.list(signal)).Volumes)
        if (state === 'stale' && this.#isUnused(NodeID, Name))
          this.#removeUnasked('the word "stale"', NodeID, Name, seen);
    });
  }

  #isUnused(nodeId: string, volume: string): boolean {
    const node = this.#world.nodes.get(nodeId);
    const isPrepared = this.#world
      .tasks()
      .some((task) => task.nodeId === nodeId && isAlive(task) && stateOf(task) >= TaskState.READY);
    return this.#world.isUp(nodeId) && node.volumes.has(volume) && node.users(volume).length === 0 && !isPrepared;
  }

  #removeUnasked(what: string, nodeId: string, volume: string, seen?: readonly FakeVolume[]): void {
    const node = this.#world.nodes.get(nodeId);
    const copy = node.volumes.get(volume) ?? { writes: [] };
    this.#world.note(`  ${what} removes ${volume} on ${nodeId}`);
    node.remove(volume);
    this.#world.ledger.removed(what, volume, copy, seen);
  }

  #prune(nodeId: string): void {
    for (const [volume, copy] of this.#world.nodes.get(nodeId).volumes) {
      const asks = copy.identity !== undefined || originalName(volume) !== volume;
      const isNeeded = asks && !this.#world.store.view((tx) => isPrunable(tx, nodeId, volume));
      if (!this.#isUnused(nodeId, volume)) continue;
      if (isNeeded) this.#world.ledger.kept(copy);
      else this.#removeUnasked('a prune', nodeId, volume);
    }
  }

  /** A container cannot mount a stale copy, but a program of the host can write to it. */
  #runContainer(nodeId: string, volume: string): void {
    const world = this.#world;
    const { volumes, missing } = world.nodes.get(nodeId);
    const copy = volumes.get(volume);
    if (!world.isUp(nodeId) || missing.has(volume)) return;
    if (copy && isRetired(copy.identity)) return void Object.assign(copy, { isTouched: true });
    const local = localCopyOf(copy);
    if (!local) return;
    world.command(`docker run with ${volume} (${local})`, async (signal) => {
      const judge = world.ledger.containerAsks(volume);
      const holders = await world.volumes.holders(volume, nodeId, signal);
      const verdict = judgeMount({ volume, isReadOnly: true, local, holders });
      if (!Array.isArray(verdict) || verdict.length > 0) return world.ledger.judge('container', false);
      if (volumes !== world.nodes.get(nodeId).volumes || volumes.get(volume) !== copy) return;
      const mounted = copy ?? { writes: [] };
      volumes.set(volume, mounted);
      judge(mounted);
    });
  }

  /** When all is repaired, a task runs or says what to do, and following the advice loses nothing. */
  async #recover(): Promise<void> {
    const world = this.#world;
    world.note('> repair everything');
    for (const id of [...this.#unmounted.keys()]) this.#swapDisk(id);
    for (const id of nodeIds) {
      if (!this.#hasNode(id)) world.join(id);
      world.setHost(id, 'up');
      this.#setAvailability(id, NodeSpec_Availability.ACTIVE);
    }
    await world.pass(settleTicks);
    const claims = world.store.view(claimsIn);
    for (const { volume, nodeId, service, slot } of claims.all.filter(({ state }) => state === State.LEFT)) {
      const used = claims.ofSlot(service, slot).find((claim) => claim.volume === volume && isCurrent(claim));
      if (used) world.ledger.offered(volume, nodeId, used.nodeId);
    }
    const open = () => this.#waiting().filter(({ status }) => !hasToYield(status?.err));
    for (let round = 0; round < adviceRounds && open().length > 0; round++) {
      this.#followAdvice();
      await world.pass(settleTicks);
    }
    for (const task of world.tasks().filter((each) => isWanted(each) && each.desiredState > TaskState.READY)) {
      const isStuck = stateOf(task) < TaskState.READY && !hasToYield(task.status?.err);
      world.ledger.judge('advice', isStuck && `${slotOf(task)} says "${task.status?.err}"`);
      if (!writes(task) && !task.jobIteration && stateOf(task) === TaskState.RUNNING) world.ledger.reads(task);
    }
  }
}

/** @returns undefined if the node would not ask: the files are the user's own, or on a server. */
function localCopyOf(copy: FakeVolume | undefined): LocalCopy | undefined {
  if (!copy) return 'missing';
  if (copy.identity) return copy.writes.length > 0 ? 'used' : 'unused';
  return copy.isShared || copy.writes.length > 0 ? undefined : 'empty';
}

/** The copy has another writer. The remedies for that change what the user has asked for, and have their own tests. */
const hasToYield = (reason = ''): boolean => /a second writer could destroy it/.test(reason);
