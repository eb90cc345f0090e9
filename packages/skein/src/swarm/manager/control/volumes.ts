import { create } from '@bufbuild/protobuf';
import type * as api from '../../../base/engine-api/index.ts';
import { errorText, hasFeature, invalid, newObjectId, SkeinError, withTimeout } from '../../../base/index.ts';
import { type Node, type VolumeMove, VolumeMoveSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import type { Inventory, NodeVolumes } from '../../rpc/index.ts';
import { NotLeader, type ReadTransaction, type WriteTransaction } from '../../store/index.ts';
import { isAlive, isWanted } from '../tasks.ts';
import type { Relocation, VolumeRequests } from '../types.ts';
import { checkVolumes, optionWarnings } from '../volumes/check.ts';
import {
  claimsIn,
  isCurrent,
  isPath,
  isStale,
  Kind,
  moveOf,
  movesIn,
  nodeName,
  Phase,
  State,
  slotName,
  writeClaims,
} from '../volumes/claims.ts';
import { mountsOf } from '../volumes/data.ts';
import { type Group, groupOf, rehome, rehomeAll, replaceTasks, tasksUsing, userOf } from '../volumes/groups.ts';
import { describeVolume, type Inventories } from '../volumes/homes.ts';
import { MovePlanner, nameOfSlot } from '../volumes/move-plan.ts';
import { writeMove } from '../volumes/mover.ts';
import { canBeAsked, listTimeoutMs, questionsAtOnce } from '../volumes/survey.ts';
import { find } from './lookup.ts';
import type { ControlOptions } from './options.ts';

/** Millions of files take minutes. */
const measureTimeoutMs = 15 * 60_000;

interface Answers {
  readonly inventories: Inventories;
  /** Node ID → why it has told nothing. */
  readonly silent: ReadonlyMap<string, string>;
}

export class VolumeControl implements VolumeRequests {
  readonly #options: ControlOptions;
  readonly #store: ControlOptions['store'];

  constructor(options: ControlOptions) {
    this.#options = options;
    this.#store = options.store;
  }

  async list(signal: AbortSignal): Promise<api.ClusterVolumes> {
    const { inventories, silent } = await this.#ask(signal, () => true);
    return this.#store.view((tx) => {
      const claims = claimsIn(tx);
      const row = (nodeId: string, name: string, found?: Inventory['volumes'][number]): api.ClusterVolume => {
        const ofCopy = claims.ofVolume(name).filter((claim) => claim.nodeId === nodeId);
        const own = ofCopy.filter(isCurrent);
        const slots = own.filter((claim) => tx.findByName('service', claim.service)).map(slotName);
        const running = (found?.users ?? []).map(({ name: container, task }) =>
          container.replace(task && `.${task}`, ''),
        );
        const move = moveOf(tx, name, nodeId);
        const state = own.length > 0 ? 'current' : 'untracked';
        return {
          Name: name,
          NodeID: nodeId,
          Node: nodeName(tx, nodeId),
          Size: found?.bytes ?? -1,
          Users: [...new Set([...slots, ...running])].sort(),
          State: isStale(claims, name, nodeId) ? 'stale' : move ? 'moving' : state,
          ...(ofCopy.length > 0 && ofCopy.every((claim) => claim.state === State.MOVED) && { Moved: true }),
        };
      };
      const unseen = claims.all.filter(({ nodeId, kind }) => !inventories.has(nodeId) && kind === Kind.LOCAL);
      return {
        Volumes: [
          ...[...inventories].flatMap(([nodeId, { volumes }]) => volumes.map((each) => row(nodeId, each.name, each))),
          ...new Map(unseen.map(({ nodeId, volume }) => [`${nodeId} ${volume}`, row(nodeId, volume)])).values(),
        ],
        Warnings: [...silent].map(([nodeId, why]) => `cannot list the volumes of ${nodeName(tx, nodeId)}: ${why}`),
      };
    });
  }

  async locate(volume: string, flag: string, signal: AbortSignal): Promise<string> {
    const current = this.#store.view((tx) => claimsIn(tx).ofVolume(volume).filter(isCurrent));
    let nodeIds = [...new Set(current.map(({ nodeId }) => nodeId))];
    if (nodeIds.length === 0) {
      const { inventories } = await this.#ask(signal);
      const claims = this.#store.view(claimsIn);
      nodeIds = [...inventories.keys()].filter((id) => copyOn(inventories, id, volume) && !isStale(claims, volume, id));
    }
    const [only] = nodeIds;
    if (only === undefined)
      throw new SkeinError(
        'NotFound',
        `no node that answers has a valid ${describeVolume(volume)}: see "skein volume ls --cluster"`,
      );
    if (nodeIds.length === 1) return only;
    const names = this.#store.view((tx) => nodeIds.map((id) => nodeName(tx, id)).sort());
    throw invalid(`${describeVolume(volume)} has separate copies on ${names.join(', ')}: choose one with ${flag}`);
  }

  async startMove({ Volume: volume, Node: target, From: source }: Relocation, signal: AbortSignal): Promise<string> {
    this.#requireLeader();
    const to = this.#nodeId(target);
    const begun = this.#store.view((tx) => moveOf(tx, volume, to));
    if (begun?.to === to) return begun.id;
    const from = source ? this.#nodeId(source) : await this.locate(volume, '--from', signal);
    if (this.#store.view((tx) => isStale(claimsIn(tx), volume, from)))
      throw invalid(`the copy of ${volume} on ${source} is stale: see "skein volume ls --cluster" for the valid one`);
    const moving = this.#store.view((tx) => moveOf(tx, volume, from));
    if (from === to && !moving) return '';
    const { volumes } = this.#store.view((tx) => groupOf(tx, volume, from));
    const measure = (id: string) => (id === from ? volumes.filter((each) => !isPath(each)) : []);
    const { inventories } = await this.#ask(signal, measure, ({ id }) => id === from || id === to);
    return this.#store.update((tx) => {
      const group = groupOf(tx, volume, from);
      const planner = new MovePlanner(tx, inventories, this.#now());
      const obstacle = planner.sourceObstacle(group) ?? planner.reserve(group, to);
      if (obstacle) throw new SkeinError('Conflict', `cannot move volume ${volume}: ${obstacle}`);
      // Claims of removed services on a copy that is gone would look like users.
      const isVoid = ({ nodeId, volume: name }: { nodeId: string; volume: string }) =>
        nodeId === to && group.volumes.includes(name) && !copyOn(inventories, to, name);
      writeClaims(
        tx,
        claimsIn(tx).all.filter((claim) => !isVoid(claim)),
      );
      const bytes = BigInt(planner.bytesOf(group));
      const move = create(VolumeMoveSchema, { id: newObjectId(), volumes: [...group.volumes], from, to, bytes });
      writeMove(tx, move);
      return move.id;
    });
  }

  move(id: string): api.VolumeMove {
    this.#requireLeader();
    return this.#store.view((tx) => {
      const move = movesIn(tx).find((each) => each.id === id);
      if (!move) throw new SkeinError('NotFound', `move ${id} not found`);
      return {
        ID: id,
        Volumes: move.volumes,
        From: nodeName(tx, move.from),
        To: nodeName(tx, move.to),
        ToID: move.to,
        Phase: phaseNames[move.phase],
        Error: move.error,
        Bytes: Number(move.bytes),
        Copied: this.#options.copied?.(id) ?? 0,
        Slots: slotsWaitingFor(tx, move.volumes, move.to),
      };
    });
  }

  async assign(request: Relocation & { readonly Empty: boolean }, signal: AbortSignal): Promise<api.VolumeAssignment> {
    this.#requireLeader();
    const { Volume: volume, Empty: mayBeEmpty } = request;
    const to = this.#nodeId(request.Node);
    const isClaimed = this.#store.view((tx) => claimsIn(tx).ofVolume(volume).some(isCurrent));
    if (!isClaimed && isPath(volume)) throw new SkeinError('NotFound', `no task has used the path ${volume}`);
    const doneBefore = new Set(this.#store.view((tx) => doneMoves(tx, volume)).map(({ id }) => id));
    let from = to;
    if (request.From) from = this.#nodeId(request.From);
    else if (isClaimed) from = await this.locate(volume, '--from', signal);
    const { inventories, silent } = await this.#ask(signal, undefined, ({ id }) => id === to);
    return this.#store.update((tx) => {
      // The user meant to cancel this move, and does not know that its target may have new writes.
      const done = doneMoves(tx, volume).find(
        (move) => !doneBefore.has(move.id) && [move.from, move.to].includes(from),
      );
      if (done)
        throw new SkeinError(
          'Conflict',
          `volume ${volume} has moved to ${nodeName(tx, done.to)} meanwhile: use "skein volume move" to keep what was written there`,
        );
      const group = groupOf(tx, volume, cancelMoves(tx, volume, from, to));
      const name = nodeName(tx, to);
      const missing = group.volumes.find((each) => !isPath(each) && !copyOn(inventories, to, each));
      if (missing && !mayBeEmpty) {
        const finding = silent.has(to)
          ? `cannot tell whether ${name} has volume ${missing} (${silent.get(to)})`
          : `${name} has no volume ${missing}`;
        throw invalid(
          `${finding}: use "skein volume move" or "skein volume import", or start without data with --empty`,
        );
      }
      if (group.nodeId !== to) replaceTasks(tx, tasksUsing(tx, group.nodeId, group.volumes), this.#now());
      rehome(tx, group, to, State.GIVEN_UP);
      return { Volumes: [...group.volumes], NodeID: to, Node: name, Slots: slotsWaitingFor(tx, group.volumes, to) };
    });
  }

  async remove(volume: string, node: string, signal: AbortSignal): Promise<void> {
    this.#requireLeader();
    const nodeId = this.#nodeId(node);
    const isMember = this.#store.view((tx) => {
      if (moveOf(tx, volume, nodeId))
        throw new SkeinError('Conflict', `volume ${volume} is being moved: wait for that`);
      const [task] = tasksUsing(tx, nodeId, [volume]);
      if (task)
        throw new SkeinError('Conflict', `${nameOfSlot(task).Name} uses volume ${volume} on ${node}: stop it first`);
      return tx.get('node', nodeId) !== undefined;
    });
    if (isMember) await this.#nodes().order(nodeId, { op: 'remove', volume }, withTimeout(signal, measureTimeoutMs));
    this.#store.update((tx) =>
      writeClaims(
        tx,
        claimsIn(tx).all.filter((claim) => claim.nodeId !== nodeId || claim.volume !== volume),
      ),
    );
  }

  async planDrain(node: string, signal: AbortSignal): Promise<api.DrainPlan> {
    const nodeId = this.#nodeId(node);
    const claims = this.#store.view((tx) =>
      claimsIn(tx).all.filter((claim) => claim.nodeId === nodeId && isCurrent(claim)),
    );
    const volumes = claims.map(({ volume }) => volume).filter((volume) => !isPath(volume));
    const { inventories } = await this.#ask(
      signal,
      (id) => (id === nodeId ? volumes : []),
      () => volumes.length > 0,
    );
    return this.#store.view((tx) => new MovePlanner(tx, inventories, this.#now()).drain(nodeId));
  }

  async check(specs: readonly ServiceSpec[], signal: AbortSignal): Promise<api.VolumeCheck> {
    const hasVolumes = specs.some(({ task }) => mountsOf(task).length > 0);
    const { inventories } = await this.#ask(signal, undefined, () => hasVolumes);
    return this.#store.view((tx) => checkVolumes(tx, specs, inventories));
  }

  async checkOptions(spec: ServiceSpec, before: ServiceSpec | undefined, signal: AbortSignal): Promise<string[]> {
    const mounts = [spec, before].flatMap((each) => mountsOf(each?.task));
    if (!mounts.some(({ volumeOptions }) => Object.keys(volumeOptions?.driverConfig?.options ?? {}).length > 0))
      return [];
    const { inventories } = await this.#ask(signal);
    return this.#store.view((tx) => optionWarnings(tx, spec, inventories));
  }

  async #ask(
    signal: AbortSignal,
    measure: (nodeId: string) => string[] | true = () => [],
    isWanted: (node: Node) => boolean = () => true,
  ): Promise<Answers> {
    const [inventories, silent] = [new Map<string, Inventory>(), new Map<string, string>()];
    const nodes = this.#store.view((tx) => tx.list('node').filter(isWanted)).values();
    const askNext = async (): Promise<void> => {
      for (const node of nodes) {
        const sizes = measure(node.id);
        const limit = withTimeout(signal, sizes === true || sizes.length > 0 ? measureTimeoutMs : listTimeoutMs);
        if (!canBeAsked(node))
          silent.set(node.id, hasFeature(node, 'volumes') ? 'it is down' : 'it runs dockerd or an earlier Skein');
        else
          await this.#nodes()
            .list(node.id, limit, sizes)
            .then(
              (inventory) => inventories.set(node.id, inventory),
              (error: unknown) => silent.set(node.id, errorText(error)),
            );
      }
    };
    await Promise.all(Array.from({ length: questionsAtOnce }, askNext));
    signal.throwIfAborted();
    return { inventories, silent };
  }

  /** A removed node is known by its claims. */
  #nodeId(reference: string): string {
    return this.#store.view((tx) => {
      const isMember = tx.list('node').some(({ description }) => description?.hostname === reference);
      const removed = claimsIn(tx).all.find(
        ({ nodeId, hostname }) =>
          !tx.get('node', nodeId) && (nodeId === reference || (hostname === reference && !isMember)),
      );
      return removed?.nodeId ?? find(tx, 'node', reference).id;
    });
  }

  #nodes(): NodeVolumes {
    if (!this.#options.nodeVolumes) throw new SkeinError('Unavailable', 'this manager cannot ask other nodes');
    return this.#options.nodeVolumes;
  }

  /** Only the leader knows the progress, and the others would ask the nodes in vain. */
  #requireLeader(): void {
    if (!this.#options.copied) throw new NotLeader();
  }

  #now(): number {
    return (this.#options.now ?? Date.now)();
  }
}

const phaseNames: Readonly<Record<VolumeMove['phase'], api.VolumeMove['Phase']>> = {
  [Phase.COPY]: 'copying',
  [Phase.STOP]: 'stopping',
  [Phase.INSTALL]: 'installing',
  [Phase.DONE]: 'done',
  [Phase.FAILED]: 'failed',
};

const doneMoves = (tx: ReadTransaction, volume: string): VolumeMove[] =>
  movesIn(tx).filter(({ phase, volumes }) => phase === Phase.DONE && volumes.includes(volume));

/** Ends the moves that an assignment overrules. @returns the node that has the valid copy in place of `from` then. */
function cancelMoves(tx: WriteTransaction, volume: string, from: string, to: string): string {
  const name = nodeName(tx, to);
  const { volumes } = groupOf(tx, volume, from);
  let holder = from;
  for (const move of new Set(volumes.flatMap((each) => moveOf(tx, each, from) ?? moveOf(tx, each, to) ?? []))) {
    if (move.phase === Phase.INSTALL) {
      if (move.to === to)
        throw new SkeinError(
          'Conflict',
          `${name} has not put volume ${volume} in place yet: wait, or assign it to ${nodeName(tx, move.from)}`,
        );
      // The claims name the target already, but only the source is sure to have the data.
      rehomeAll(tx, move.volumes, move.to, move.from, State.GIVEN_UP);
      if (move.to === from && move.volumes.includes(volume)) holder = move.from;
    }
    writeMove(tx, { ...move, phase: Phase.FAILED, error: `volume ${volume} was assigned to ${name}` });
  }
  return holder;
}

const copyOn = (inventories: Inventories, nodeId: string, volume: string) =>
  inventories.get(nodeId)?.volumes.find(({ name }) => name === volume);

/** @returns the slots that use the volumes on a node, and should have a task now. */
function slotsWaitingFor(tx: ReadTransaction, volumes: Group['volumes'], nodeId: string): api.SlotName[] {
  const claims = volumes.flatMap((volume) => claimsIn(tx).ofVolume(volume));
  const tasks = claims.flatMap((claim) => {
    const slot = claim.nodeId === nodeId && isCurrent(claim) ? userOf(tx, claim) : undefined;
    return slot
      ? tx.tasksByService(slot.service.id).filter((task) => task.slot === slot.slot && isWanted(task) && isAlive(task))
      : [];
  });
  return [...new Map(tasks.map(nameOfSlot).map((slot) => [slot.Name, slot])).values()];
}
