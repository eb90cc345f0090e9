/** Carries out the managers' orders about volumes, and lets the target of a move read its source. */
import { join } from 'node:path';
import { isSameIdentity } from '../../base/containers/volume-identity.ts';
import { ifCode, KeyedQueue, Limit, loadExisting, newHexId, SkeinError } from '../../base/index.ts';
import { DamagedState, json, readStored, removeDurably, writeDurably } from '../../base/state/index.ts';
import { transientArrival, userFiles } from '../../runtime/container/index.ts';
import {
  type Caller,
  type Channel,
  type CopyProgress,
  type NodeChannels,
  type Orders,
  pullChannel,
  pullRequest,
  readStream,
  requireManager,
  sendStream,
  type VolumeOrder,
  volumeFrames,
  volumeOrder,
  volumesChannel,
} from '../../swarm/rpc/index.ts';
import { arrivedAs, checkSource, mayOverwrite, wasMovedAway } from '../../swarm/spec/index.ts';
import { taskLabel } from '../executor/index.ts';
import { adoptAll } from './adoption.ts';
import { pack, unpack } from './archive.ts';
import { hasChangedSince, type Offer, offerShape, sendChanges, sendDirectories } from './changes.ts';
import { runningUsers, sendInventory, type VolumeRuntime } from './inventory.ts';
import { servePatches } from './large-files.ts';
import type { Rescues } from './rescues.ts';
import { pull } from './round.ts';
import { serveRsync } from './rsync.ts';

/** Orders at once, other than lists. */
const maximumOrders = 32;
const progressMs = 250;
/** Exists while a copy is equal to its stopped source. It has the source's `Offer`. */
const completeFile = 'complete';

type Order<Op> = Extract<VolumeOrder, { op: Op }>;

export interface VolumeServerOptions extends Orders {
  readonly queries: NodeChannels;
  readonly runtime: VolumeRuntime;
  readonly rescues: Pick<Rescues, 'list'>;
}

export function serveVolumes(options: VolumeServerOptions): void {
  const server = new VolumeServer(options);
  options.queries.serve(volumesChannel, (request, caller, channel) => server.obey(request, caller, channel));
  options.queries.serve(pullChannel, (request, caller, channel) => server.give(request, caller, channel));
}

/** @throws SkeinError FailedPrecondition if the file is missing or damaged. The leader then orders another copy. */
function readOffer(path: string, volume: string): Offer {
  let cause: unknown;
  try {
    const offer = readStored(path, json(offerShape), 'copy the volume again');
    if (offer) return offer;
  } catch (error) {
    if (!(error instanceof DamagedState)) throw error;
    cause = error;
  }
  throw new SkeinError('FailedPrecondition', `the copy of volume ${volume} is incomplete`, { cause });
}

class VolumeServer {
  readonly #options: VolumeServerOptions;
  readonly #volumes: VolumeRuntime['volumes'];
  /** With the managers' channels, whose end revokes them. BOUNDED by `maximumOrders`. */
  readonly #grants = new Map<Channel, Order<'grant'>>();
  /** By move: the channel of the latest order. BOUNDED by `maximumOrders`. */
  readonly #latest = new Map<string, Channel>();
  readonly #moves = new KeyedQueue();
  readonly #orders = new Limit('the node', maximumOrders, 'orders about volumes');

  constructor(options: VolumeServerOptions) {
    this.#options = options;
    this.#volumes = options.runtime.volumes;
  }

  async obey(request: unknown, caller: Caller, channel: Channel): Promise<void> {
    const { runtime, logger } = this.#options;
    requireManager(this.#options, caller, 'ask about volumes');
    const order = volumeOrder.parse(request);
    if (order.op === 'list') {
      await adoptAll(runtime, order.donors ?? [], logger);
      return await sendInventory(runtime, order, channel);
    }
    if (order.op === 'rescues')
      return await channel.sendJson(volumeFrames.done, await this.#options.rescues.list(order.service));
    using _place = this.#orders.take();
    logger.info({ manager: caller.nodeId, ...order }, 'an order about volumes');
    await this.#carryOut(order, channel);
    await channel.sendJson(volumeFrames.done, null);
  }

  async give(request: unknown, { nodeId }: Caller, channel: Channel): Promise<void> {
    const { move, volume: name, part, ...wanted } = pullRequest.parse(request);
    const [granting, grant] =
      [...this.#grants].find(([, each]) => each.move === move && each.to === nodeId && each.volumes.includes(name)) ??
      [];
    if (!granting || !grant)
      throw new SkeinError('PermissionDenied', `no manager has assigned volume ${name} to node ${nodeId}`);
    channel.closeOn(granting.closed);
    const volume = await this.#plainVolume(name);
    if (part === 'changes') await sendChanges(channel, volume, this.#volumes.identityOf(name), wanted, grant.isLast);
    else if (part === 'directories') await sendDirectories(channel, volume, wanted.since);
    else if (part === 'patches') await servePatches(channel, volume.Mountpoint);
    else await serveRsync(channel, volume);
  }

  async #carryOut(order: Exclude<VolumeOrder, { op: 'list' | 'rescues' }>, channel: Channel): Promise<void> {
    switch (order.op) {
      case 'grant':
        return this.#grant(order, channel);
      case 'fetch':
        return this.#alone(order.move, channel, () => this.#fetch(order, channel));
      case 'install':
        return this.#alone(order.move, channel, () => this.#install(order, channel.closed));
      case 'discard':
        return this.#alone(order.move, channel, () => this.#volumes.arrivals.discard(order.move));
      case 'mark':
        return this.#mark(order);
      case 'remove':
        return this.#remove(order.volume);
      case 'forget-disks':
        for (const name of order.volumes) this.#volumes.disks.forget(name);
        return;
      case 'export':
        return this.#export(order, channel);
      case 'import':
        return this.#import(order, channel);
    }
  }

  /** The order of a dead leader may still run. */
  async #alone(move: string, channel: Channel, work: () => Promise<void>): Promise<void> {
    this.#latest.get(move)?.close(new SkeinError('Aborted', 'a later order has taken over'));
    this.#latest.set(move, channel);
    try {
      await this.#moves.run(move, () => (channel.closed.aborted ? Promise.reject(channel.closed.reason) : work()));
    } finally {
      if (this.#latest.get(move) === channel) this.#latest.delete(move);
    }
  }

  async #grant(order: Order<'grant'>, channel: Channel): Promise<void> {
    // A short container may write and be gone between the two checks.
    const used = new Set<string>();
    using _watch = this.#volumes.onUse((name) => order.isLast && order.volumes.includes(name) && used.add(name));
    const check = async (isOver: boolean): Promise<void> => {
      for (const name of order.volumes)
        await this.#volumes.identify(name, async (_, identity) => {
          await this.#plainVolume(name);
          if (order.isLast) await this.#requireIdle(name);
          if (used.has(name))
            throw new SkeinError(
              'Conflict',
              `a container has used volume ${name} during the last copy: stop what starts it, and move the volume again`,
            );
          channel.closed.throwIfAborted();
          const { successor, isLast, move } = order;
          const expected = order.expected?.find(({ volume }) => volume === name);
          if (!expected || !successor) return undefined;
          const facts = { exists: true, identity, removals: this.#volumes.removals() };
          const verdict = checkSource(expected, facts, {
            move,
            successor,
            sealedAt: isLast && isOver ? Date.now() : undefined,
          });
          if ('fault' in verdict) throw new SkeinError('Conflict', `the source's volume ${name} ${verdict.text}`);
          return verdict.identity;
        });
    };
    await check(false);
    this.#grants.set(channel, order);
    try {
      await channel.send(volumeFrames.done);
      await channel.expect(volumeFrames.done);
    } finally {
      this.#grants.delete(channel);
    }
    await check(true);
  }

  async #mark({ volume, before, after }: Order<'mark'>): Promise<void> {
    await this.#volumes.identify(volume, (_, identity) => (isSameIdentity(identity, before) ? after : undefined));
  }

  async #fetch(order: Order<'fetch'>, channel: Channel): Promise<void> {
    const { move, volumes, from, isLast, replace } = order;
    const signal = channel.closed;
    let progress: CopyProgress = { bytes: 0 };
    const report = (): void =>
      void channel.sendJson(volumeFrames.item, progress).catch((error: unknown) => channel.close(error));
    using timer = new DisposableStack();
    timer.adopt(setInterval(report, progressMs), clearInterval);
    // The manager sends only signs of life. Without them, the channel closes.
    channel.receive().catch((error: unknown) => channel.close(error));
    for (const [index, volume] of volumes.entries()) {
      if (await this.#volumes.hasArrived(move, volume)) continue;
      // The search for changes takes long, and the tasks wait for the last round.
      if (
        (await this.#requireRoom(volume, replace.includes(volume))) &&
        !isLast &&
        (await this.#wasWritten(volume, signal))
      )
        throw new SkeinError(
          'Conflict',
          `the stale copy of ${volume} on the target has changed since it was moved away: save what you need, and remove it`,
        );
      const directory = this.#volumes.arrivals.path(move, volume);
      removeDurably(join(directory, completeFile));
      const before = progress.bytes;
      const offer = await pull({
        directory,
        data: await this.#volumes.arrivals.open(move, volume),
        isLast,
        signal,
        open: (part, since) =>
          this.#options.queries.open(
            from,
            pullChannel,
            { move, volume, part, patches: true, ...(since !== undefined && { since }) },
            signal,
          ),
        progress: ({ bytes, share }) => {
          // The changes of the later volumes are not known yet, so each volume counts the same.
          progress = { bytes: before + bytes, ...(share !== undefined && { share: (index + share) / volumes.length }) };
        },
      });
      if (isLast) await writeDurably(join(directory, completeFile), JSON.stringify(offer));
    }
    report();
  }

  /** A later order removes the arrival's other files, so the tasks need not wait. */
  async #install({ move, volumes, replace, generation }: Order<'install'>, signal: AbortSignal): Promise<void> {
    for (const name of volumes) {
      if (await this.#volumes.hasArrived(move, name)) continue;
      const complete = join(this.#volumes.arrivals.path(move, name), completeFile);
      const { labels, createdAt, identity: source } = readOffer(complete, name);
      const identity = arrivedAs(source, generation);
      await this.#volumes.install(move, name, { labels, createdAt, identity }, async () => {
        const replaces = await this.#requireRoom(name, replace.includes(name));
        if (!replaces) return undefined;
        const isSpare = mayOverwrite(source, this.#volumes.identityOf(name));
        return isSpare && (await this.#wasWritten(name, signal)) === false ? undefined : 'set aside';
      });
    }
  }

  async #remove(name: string): Promise<void> {
    const { runtime } = this.#options;
    await this.#requireIdle(name);
    const users = await loadExisting(this.#volumes.users(name), (id) => runtime.inspect(id));
    const standalone = users.find(({ Config }) => !(taskLabel.taskId in Config.Labels));
    if (standalone)
      throw new SkeinError('Conflict', `container ${standalone.Name.slice(1)} mounts volume ${name}: remove it first`);
    for (const { Id } of users) await runtime.remove(Id, { force: false });
    await this.#volumes.remove(name, { force: false });
  }

  async #export({ volume: name, onlyValid }: Order<'export'>, channel: Channel): Promise<void> {
    const { Mountpoint } = await this.#plainVolume(name);
    const successor = this.#volumes.identityOf(name)?.successor;
    if (onlyValid && successor)
      throw new SkeinError(
        'Conflict',
        `this copy of volume ${name} was replaced by one on ${successor.node}: choose a copy with --node on a manager`,
      );
    await channel.send(volumeFrames.done);
    await sendStream(channel, pack(Mountpoint, channel.closed));
  }

  async #import({ volume: name, labels: wanted = {} }: Order<'import'>, channel: Channel): Promise<void> {
    const { arrivals } = this.#volumes;
    await this.#requireRoom(name, false);
    const id = transientArrival + newHexId();
    try {
      const data = await arrivals.open(id, name);
      await channel.send(volumeFrames.done);
      await unpack(readStream(channel), data, channel.closed);
      const labels = (await this.#volumes.inspect(name).catch(ifCode('NotFound')))?.Labels ?? wanted;
      // The files fill an empty volume, which stays its slot's.
      const earlier = this.#volumes.identityOf(name);
      const origin = {
        labels,
        createdAt: new Date().toISOString(),
        identity: earlier?.successor ? undefined : earlier,
      };
      await this.#volumes.install(id, name, origin, async () => void (await this.#requireRoom(name, false)));
    } finally {
      await arrivals.discard(id);
    }
  }

  async #plainVolume(name: string) {
    const volume = await this.#volumes.inspect(name);
    const absence = await this.#volumes.disks.missing(name);
    if (absence) throw new SkeinError('Conflict', `volume ${name} is missing: mount its disk. ${absence}`);
    if (volume.Status) throw new SkeinError('Conflict', volume.Status.Error);
    if (volume.Options || volume.Driver !== 'local')
      throw new SkeinError(
        'Conflict',
        `volume ${name} has ${volume.Driver === 'local' ? 'driver options' : `the plugin ${volume.Driver}`}, so its files are elsewhere: copy them there`,
      );
    return volume;
  }

  async #requireIdle(name: string): Promise<void> {
    const [user] = await runningUsers(this.#options.runtime, name);
    if (user) throw new SkeinError('Conflict', `container ${user.name} uses volume ${name}: stop it first`);
  }

  /**
   * @param isStale what the managers say. The copy's identity has to agree.
   * @returns whether a new volume of this name replaces files. @throws SkeinError Conflict if those are valid data.
   */
  async #requireRoom(name: string, isStale: boolean): Promise<boolean> {
    const existing = await this.#plainVolume(name).catch(ifCode('NotFound'));
    if (!existing) return false;
    await this.#requireIdle(name);
    if (await userFiles.isEmpty(existing.Mountpoint)) return false;
    if (isStale && wasMovedAway(this.#volumes.identityOf(name))) return true;
    throw new SkeinError(
      'Conflict',
      `the node has a volume ${name} with files already: remove it, or choose another name`,
    );
  }

  /** @returns whether a stale copy has changed since its move. Undefined if an earlier release has moved it. */
  async #wasWritten(name: string, signal: AbortSignal): Promise<boolean | undefined> {
    const since = this.#volumes.identityOf(name)?.successor?.since;
    return since === undefined ? undefined : await hasChangedSince(await this.#plainVolume(name), since, signal);
  }
}
