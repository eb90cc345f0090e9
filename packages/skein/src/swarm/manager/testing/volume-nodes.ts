/** For tests: nodes that obey orders about volumes as tasks/volumes/server.ts does. A volume is a list of writes. */
import assert from 'node:assert/strict';
import { isSameIdentity, type VolumeIdentity, type VolumeRemoval } from '../../../base/containers/volume-identity.ts';
import { type Clock, delay, newObjectId, SkeinError, unlessAborted } from '../../../base/index.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { partOf } from '../../../base/testing.ts';
import type { Inventory, NodeVolumes } from '../../rpc/index.ts';
import { admit, arrivedAs, checkSource, mayOverwrite, type Step, wasMovedAway } from '../../spec/index.ts';
import { isPath } from '../data/claims.ts';

type CopyOrder = Parameters<NodeVolumes['copy']>[0];
type Order = Parameters<NodeVolumes['order']>[1];
/** Lets time pass between two effects of an order. @throws if the order has ended meanwhile. */
type Pause = (point: string) => Promise<void>;

const pauseMs = 100;
export const nfsOptions: Record<string, string> = { type: 'nfs', device: ':/export' };

export interface FakeVolume {
  writes: number[];
  /** The label of a volume that stands for an anonymous one. */
  slot?: string;
  /** It is on a server. The copies of all nodes then have the same `writes`. */
  isShared?: true;
  /** The move that has installed it. */
  arrival?: string;
  identity?: VolumeIdentity | undefined;
  /** Somebody has written to it from the host since its seal. */
  isTouched?: boolean;
}

export interface FakeDisk {
  /** A name that begins with a slash is a directory of the host. */
  readonly volumes: Map<string, FakeVolume>;
  /** By move and volume. */
  readonly arrivals: Map<string, Map<string, FakeVolume & { isComplete: boolean }>>;
  readonly removals: VolumeRemoval[];
}

export const emptyDisk = (): FakeDisk => ({ volumes: new Map(), arrivals: new Map(), removals: [] });

function stateOfPath(copy: FakeVolume | undefined): NonNullable<Inventory['paths']>[string] {
  if (!copy) return 'missing';
  if (copy.isShared) return 'shared';
  return copy.writes.length > 0 ? 'filled' : 'empty';
}

export class FakeNode {
  disk = emptyDisk();
  /** By task: the volumes of its running container. */
  readonly containers = new Map<string, readonly string[]>();
  /** Orders fail while this is above 0. Outages may overlap. */
  outages = 0;
  /** The volumes whose disk is not mounted, as the node knows. */
  missing = new Set<string>();

  get volumes(): FakeDisk['volumes'] {
    return this.disk.volumes;
  }

  get arrivals(): FakeDisk['arrivals'] {
    return this.disk.arrivals;
  }

  /** Does to the volumes what a step of the task does. @returns why the task has to wait. */
  admit(task: Task, step: Step, newCopy = (): FakeVolume => ({ writes: [] })): string | undefined {
    for (const expected of task.expectedVolumes) {
      if (this.missing.has(expected.volume))
        return `volume ${expected.volume} on this node is missing: mount its disk, or start without data after "skein volume assign --empty ${expected.volume} NODE"`;
      const copy = this.volumes.get(expected.volume);
      // Only plain volumes have an identity.
      if (isPath(expected.volume) || copy?.isShared) continue;
      const admission = admit(task, expected, this.factsOf(expected.volume), step, newObjectId());
      if ('refusal' in admission) return admission.refusal;
      if (admission.change === 'set aside') this.setAside(expected.volume);
      else if (copy && admission.change) copy.identity = admission.change;
    }
    for (const { volume } of task.expectedVolumes) if (!this.volumes.has(volume)) this.volumes.set(volume, newCopy());
    return undefined;
  }

  factsOf(volume: string): Parameters<typeof admit>[2] {
    const copy = this.volumes.get(volume);
    return {
      exists: copy !== undefined,
      identity: copy?.identity,
      removals: this.disk.removals,
      isBusy: this.users(volume).length > 0,
    };
  }

  setAside(volume: string): void {
    this.volumes.set(`${volume}.replaced-${newObjectId()}`, { writes: this.read(volume) });
    this.volumes.delete(volume);
  }

  remove(name: string): void {
    this.requireIdle(name);
    this.read(name);
    const identity = this.volumes.get(name)?.identity;
    this.volumes.delete(name);
    if (identity) this.disk.removals.push({ ...identity, name });
  }

  users(volume: string): string[] {
    return [...this.containers].flatMap(([task, volumes]) => (volumes.includes(volume) ? task : []));
  }

  requireIdle(volume: string): void {
    const [user] = this.users(volume);
    if (user) throw new SkeinError('Conflict', `container ${user} uses volume ${volume}: stop it first`);
  }

  requireRoom(volume: string, isStale: boolean): void {
    this.requireIdle(volume);
    const copy = this.volumes.get(volume);
    if (copy?.writes.length && !(isStale && wasMovedAway(copy.identity)))
      throw new SkeinError('Conflict', `the node has a volume ${volume} with files already`);
  }

  read(volume: string): number[] {
    const found = this.volumes.get(volume);
    if (!found) throw new SkeinError('NotFound', `no such volume: ${volume}`);
    return [...found.writes];
  }
}

export class FakeNodes {
  /** Hears of each point between two effects of a copy or an installation. */
  onPoint: (point: string) => void = () => {};
  /** Hears of the copies in each answer that reaches a manager. */
  onList: (copies: FakeVolume[]) => void = () => {};
  /** Hears of each copy that a move has replaced. */
  onOverwrite: (volume: string, copy: FakeVolume) => void = () => {};
  /** How long a list takes, and the transfer of one volume. */
  listMs = 10;
  transferMs = 0;
  /** The rounds that managers have ordered. */
  readonly rounds: CopyOrder[] = [];
  readonly api = partOf<NodeVolumes>({
    list: (nodeId, signal, _measure, more) => this.#list(nodeId, signal, more?.paths),
    copy: (order, signal, progress) => this.#copy(order, signal, progress),
    order: (nodeId, order, signal) => this.#order(nodeId, order, signal),
  });
  readonly #clock: Clock;
  readonly #nodes: ReadonlyMap<string, FakeNode>;
  /** The orders that run. Each has two ends, which can fail separately. */
  readonly #calls = new Set<{ key: string; manager: AbortController; node: AbortController }>();

  constructor(clock: Clock, nodeIds: readonly string[]) {
    this.#clock = clock;
    this.#nodes = new Map(nodeIds.map((id) => [id, new FakeNode()]));
  }

  get all(): [string, FakeNode][] {
    return [...this.#nodes];
  }

  get(nodeId: string): FakeNode {
    return this.#nodes.get(nodeId) ?? assert.fail(`no node ${nodeId}`);
  }

  /** The manager gets an error for the running orders, but the nodes finish them. */
  loseAnswers(): void {
    for (const { manager } of this.#calls) manager.abort(new SkeinError('Unavailable', 'the answer was lost'));
  }

  breakOrders(): void {
    for (const { node } of this.#calls) node.abort(new SkeinError('Unavailable', 'the connection broke'));
  }

  async #list(nodeId: string, signal: AbortSignal, asked: readonly string[] = []): Promise<Inventory> {
    const node = this.#reach(nodeId);
    const missingDisks = Object.fromEntries([...node.missing].map((name) => [name, 'Its files were on a disk']));
    const volumes = [...node.volumes]
      .filter(([name]) => !node.missing.has(name) && !isPath(name))
      .map(([name, { writes, identity, slot, isShared }]) => ({
        slot,
        name,
        kind: isShared ? ('free' as const) : ('local' as const),
        options: isShared ? nfsOptions : {},
        isEmpty: !isShared && writes.length === 0,
        users: node.users(name).map((task) => ({ name: task, task })),
        bytes: writes.length,
        identity,
      }));
    const [arrivals, removals] = [[...node.arrivals.keys()], [...node.disk.removals]];
    const paths = Object.fromEntries(asked.map((path) => [path, stateOfPath(node.volumes.get(path))]));
    const copies = volumes.flatMap(({ name }) => node.volumes.get(name) ?? []);
    await delay(this.#clock, this.listMs, signal);
    this.onList(copies);
    return { volumes, arrivals, removals, missingDisks, paths, freeBytes: 1e12, hasRsync: true };
  }

  #copy(order: CopyOrder, signal: AbortSignal, progress: (bytes: number) => void): Promise<void> {
    const { move, volumes, from, to, isLast, replace, successor } = order;
    const [source, target] = [this.get(from), this.get(to)];
    const round = isLast ? 'last round' : 'round';
    const check = (isOver: boolean): void => {
      for (const volume of volumes) {
        source.read(volume);
        if (isLast) source.requireIdle(volume);
        const expected = order.expected?.find((each) => each.volume === volume);
        if (!expected || !successor) continue;
        const sealedAt = isLast && isOver ? this.#clock.date() : undefined;
        const verdict = checkSource(expected, source.factsOf(volume), { move, successor, sealedAt });
        if ('fault' in verdict) throw new SkeinError('Conflict', `the source's volume ${volume} ${verdict.text}`);
        Object.assign(source.volumes.get(volume) ?? {}, verdict);
      }
    };
    this.rounds.push(order);
    return this.#call(move, [to, from], signal, async (pause) => {
      await pause(`${round} is ordered`);
      check(false);
      let bytes = 0;
      for (const volume of volumes.filter((each) => target.volumes.get(each)?.arrival !== move)) {
        target.requireRoom(volume, replace.includes(volume));
        if (!isLast && target.volumes.get(volume)?.isTouched)
          throw new SkeinError('Conflict', `the stale copy of ${volume} has changed`);
        // A transfer that breaks off leaves files that nobody can use.
        const arrival = { writes: [] as number[], isComplete: false };
        target.arrivals.set(move, (target.arrivals.get(move) ?? new Map()).set(volume, arrival));
        const writes = source.read(volume);
        await pause(`${round} transfers ${volume}`);
        Object.assign(arrival, { writes, identity: source.volumes.get(volume)?.identity, isComplete: isLast });
        bytes += writes.length;
        progress(bytes);
      }
      await pause(`${round} is on the disk`);
      check(true);
      await pause(`${round} is confirmed`);
    });
  }

  async #order(nodeId: string, order: Order, signal: AbortSignal): Promise<void> {
    const node = this.#reach(nodeId);
    if (order.op === 'remove') return node.remove(order.volume);
    if (order.op === 'forget-disks') return void order.volumes.map((name) => node.missing.delete(name));
    if (order.op === 'mark') {
      await delay(this.#clock, this.listMs, signal);
      const copy = this.#reach(nodeId).volumes.get(order.volume);
      if (copy && isSameIdentity(copy.identity, order.before)) copy.identity = order.after;
      return;
    }
    await this.#call(order.move, [nodeId], signal, async (pause) => {
      if (order.op === 'discard') return void node.arrivals.delete(order.move);
      await pause('installation is ordered');
      for (const volume of order.volumes.filter((each) => node.volumes.get(each)?.arrival !== order.move)) {
        const arrival = node.arrivals.get(order.move)?.get(volume);
        if (!arrival?.isComplete)
          throw new SkeinError('FailedPrecondition', `the copy of volume ${volume} is incomplete`);
        node.requireRoom(volume, order.replace.includes(volume));
        const old = node.volumes.get(volume);
        const keepsOld = old?.isTouched || (old?.writes.length && !mayOverwrite(arrival.identity, old.identity));
        if (keepsOld) node.setAside(volume);
        const identity = arrivedAs(arrival.identity, order.generation);
        node.volumes.set(volume, { writes: arrival.writes.splice(0), arrival: order.move, identity });
        if (old && !keepsOld) this.onOverwrite(volume, old);
        await pause(`${volume} is installed`);
      }
    });
  }

  /** A later order for the same move ends the one that runs on the first of the nodes. */
  #call(move: string, nodeIds: string[], signal: AbortSignal, work: (pause: Pause) => Promise<void>): Promise<void> {
    const call = { key: `${nodeIds[0]} ${move}`, manager: new AbortController(), node: new AbortController() };
    const ended = AbortSignal.any([signal, call.node.signal]);
    const run = async (): Promise<void> => {
      signal.throwIfAborted();
      for (const id of nodeIds) this.#reach(id);
      for (const { key, node } of this.#calls)
        if (key === call.key) node.abort(new SkeinError('Aborted', 'a later order has taken over'));
      this.#calls.add(call);
      await work(async (point) => {
        this.onPoint(point);
        await delay(this.#clock, pauseMs + (point.includes('transfers') ? this.transferMs : 0), ended);
        for (const id of nodeIds) this.#reach(id);
      });
    };
    return unlessAborted(
      run().finally(() => this.#calls.delete(call)),
      call.manager.signal,
    );
  }

  #reach(nodeId: string): FakeNode {
    const node = this.get(nodeId);
    if (node.outages > 0) throw new SkeinError('Unavailable', `${nodeId} does not answer`);
    return node;
  }
}
