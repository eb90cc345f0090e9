import { create } from '@bufbuild/protobuf';
import type * as api from '../../../base/engine-api/index.ts';
import { errorText, hasFeature, ignoring, invalid, newObjectId, SkeinError, withTimeout } from '../../../base/index.ts';
import {
  type Node,
  type VolumeClaim,
  type VolumeMove,
  VolumeMoveSchema,
} from '../../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import type { Inventory, NodeVolumes } from '../../rpc/index.ts';
import type { Holders } from '../../spec/index.ts';
import { NotLeader, type ReadTransaction } from '../../store/index.ts';
import {
  changeClaims,
  claimsIn,
  copiedBy,
  describeVolume,
  isCurrent,
  isPath,
  isStale,
  isWriter,
  moveOf,
  movesIn,
  newerThan,
  nextGeneration,
  nodeName,
  Phase,
  Role,
  writeMove,
} from '../data/claims.ts';
import { copiesOf, copyIn, generationsOf, type Inventories } from '../data/copies.ts';
import { mountsOf, userOf } from '../data/data.ts';
import { type Group, groupOf } from '../data/groups.ts';
import { serviceNeeding } from '../data/pruning.ts';
import { rollCallObstacle } from '../data/roll-call.ts';
import { nameOfSlot } from '../data/slots.ts';
import { canBeAsked, listTimeoutMs, questionsAtOnce } from '../data/survey.ts';
import { displacedBy, displacementWarning } from '../data/unmounted.ts';
import { nodesOf, whereIs } from '../data/whereabouts.ts';
import { MovePlanner } from '../goals/moves/plan.ts';
import { isAlive, isWanted } from '../model/tasks.ts';
import { serviceOf } from '../placement/planned.ts';
import { theCluster } from './cluster.ts';
import { checkVolumes } from './deployment/check.ts';
import { conflictsOf, mayConflict, optionWarnings } from './deployment/conflicts.ts';
import { openSlots, placementWarnings } from './deployment/forecast.ts';
import { checkPaths } from './deployment/paths.ts';
import { mayGainTie, newTieNote } from './deployment/ties.ts';
import { find } from './lookup.ts';
import type { ControlOptions } from './options.ts';
import type { Relocation, VolumeRequests } from './types.ts';
import { assignCopy } from './volume-assignment.ts';
import { listCopies } from './volume-listing.ts';
import { checkRemoval, serviceNeedingCopy } from './volume-removal.ts';
import { addedWriters, orderWarning, writerWarning } from './writer-warnings.ts';

/** Millions of files take minutes. */
const measureTimeoutMs = 15 * 60_000;

interface Answers {
  readonly inventories: Inventories;
  /** Node ID → why it has told nothing. */
  readonly silent: ReadonlyMap<string, string>;
}

interface Question {
  /** @returns the volumes whose size is wanted, or true for all. */
  readonly measure?: (nodeId: string) => string[] | true;
  readonly on?: (node: Node) => boolean;
  readonly paths?: readonly string[];
}

export class VolumeControl implements VolumeRequests {
  readonly #options: ControlOptions;
  readonly #store: ControlOptions['store'];

  constructor(options: ControlOptions) {
    this.#options = options;
    this.#store = options.store;
  }

  async list(signal: AbortSignal): Promise<api.ClusterVolumes> {
    const { inventories, silent } = await this.#ask(signal, { measure: () => true });
    return this.#store.view((tx) => ({
      Volumes: listCopies(tx, inventories),
      Warnings: [...silent].map(([nodeId, why]) => `cannot list the volumes of ${nodeName(tx, nodeId)}: ${why}`),
      Default: theCluster(tx).waitsForVolumes ? 'wait' : 'follow',
    }));
  }

  setDefault(policy: api.ClusterVolumes['Default']): void {
    this.#store.update((tx) => tx.update('cluster', { ...theCluster(tx), waitsForVolumes: policy === 'wait' }));
  }

  async locate(volume: string, flag: string, signal: AbortSignal): Promise<string> {
    const current = this.#store.view((tx) => claimsIn(tx).ofVolume(volume).filter(isCurrent));
    const written = current.filter(({ role }) => role === Role.WRITER);
    let nodeIds = [...new Set((written.length > 0 ? written : current).map(({ nodeId }) => nodeId))];
    const [newer] = this.#store.view((tx) => current.flatMap((claim) => newerThan(claimsIn(tx), claim) ?? []));
    if (newer && flag === '--node') nodeIds.push(newer.nodeId);
    if (nodeIds.length === 0) {
      const { inventories } = await this.#ask(signal);
      const claims = this.#store.view(claimsIn);
      nodeIds = copiesOf(inventories, volume).flatMap(({ nodeId, identity }) =>
        identity?.successor || isStale(claims, volume, nodeId) ? [] : nodeId,
      );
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

  async holders(volume: string, askerId: string, signal: AbortSignal): Promise<Holders> {
    const sources = (inventories?: Inventories) => this.#store.view((tx) => whereIs(tx, { volume, inventories }));
    const unheard = isPath(volume) ? undefined : this.#store.view((tx) => rollCallObstacle(tx, volume));
    if (unheard) throw new SkeinError('Unavailable', unheard);
    const suspected = sources();
    const paths = suspected.map((source) => source.volume).filter(isPath);
    // The user may have removed or emptied the copies that the store knows.
    const { inventories } = await this.#ask(signal, { on: ({ id }) => nodesOf(suspected).includes(id), paths });
    const nodeIds = nodesOf(sources(inventories));
    const elsewhere = nodeIds.filter((id) => id !== askerId).map((id) => this.#store.view((tx) => nodeName(tx, id)));
    return { isHere: nodeIds.includes(askerId), elsewhere: elsewhere.sort() };
  }

  async startMove(request: Relocation & { readonly LeaveBehind?: boolean }, signal: AbortSignal): Promise<string> {
    const { Volume: volume, Node: target, From: source, LeaveBehind: mayLeave } = request;
    this.#requireLeader();
    const to = this.#nodeId(target);
    const begun = this.#store.view((tx) => moveOf(tx, volume, to));
    if (begun?.to === to) return begun.id;
    const from = source ? this.#nodeId(source) : await this.locate(volume, '--from', signal);
    if (this.#store.view((tx) => isStale(claimsIn(tx), volume, from)))
      throw invalid(`the copy of ${volume} on ${source} is stale: see "skein volume ls --cluster" for the valid one`);
    const moving = this.#store.view((tx) => moveOf(tx, volume, from));
    if (from === to && !moving) return '';
    const { volumes, claims } = this.#store.view((tx) => groupOf(tx, volume, from));
    const measure = (id: string) => (id === from ? volumes.filter((each) => !isPath(each)) : []);
    // Only the other disks can tell whether a copy without a claim is the right one.
    const on = ({ id }: Node): boolean => id === from || id === to || claims.length === 0;
    const { inventories } = await this.#ask(signal, { measure, on, paths: this.#pathsOf(claims) });
    return this.#store.update((tx) => {
      const group = groupOf(tx, volume, from);
      const planner = new MovePlanner(tx, inventories, this.#now(), mayLeave);
      const obstacle = planner.sourceObstacle(group) ?? planner.reserve(group, to);
      if (obstacle) throw new SkeinError('Conflict', `cannot move volume ${volume}: ${obstacle}`);
      // Claims of removed services on a copy that is gone would look like users.
      const isVoid = ({ nodeId, volume: name }: VolumeClaim): boolean =>
        nodeId === to && group.volumes.includes(name) && !copyIn(inventories.get(to), name);
      const generation = nextGeneration(
        this.#now(),
        group.volumes.flatMap((each) => generationsOf(claimsIn(tx), inventories, each)),
      );
      changeClaims(tx, (claim) => (isVoid(claim) ? [] : claim));
      const [bytes, leftBehind] = [BigInt(planner.bytesOf(group)), planner.uncopied(group)];
      const move = create(VolumeMoveSchema, {
        id: newObjectId(),
        volumes: [...group.volumes],
        from,
        to,
        bytes,
        generation,
        leftBehind,
      });
      writeMove(tx, move);
      return move.id;
    });
  }

  move(id: string): api.VolumeMove {
    this.#requireLeader();
    return this.#store.view((tx) => {
      const move = movesIn(tx).find((each) => each.id === id);
      if (!move) throw new SkeinError('NotFound', `move ${id} not found`);
      const round = this.#options.round?.(move);
      return {
        ID: id,
        Volumes: copiedBy(move),
        LeftBehind: move.leftBehind,
        From: nodeName(tx, move.from),
        To: nodeName(tx, move.to),
        ToID: move.to,
        Phase: phaseNames[move.phase],
        Error: move.error,
        IsWaiting: move.isWaiting,
        Bytes: Number(move.bytes),
        Copied: this.#options.copied?.(id) ?? 0,
        ...(round && { Round: round }),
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
    const { inventories, silent } = await this.#ask(signal, { on: ({ id }) => id === to });
    const assignment = this.#store.update((tx) => {
      // The user meant to cancel this move, and does not know that its target may have new writes.
      const done = doneMoves(tx, volume).find(
        (move) => !doneBefore.has(move.id) && [move.from, move.to].includes(from),
      );
      if (done)
        throw new SkeinError(
          'Conflict',
          `volume ${volume} has moved to ${nodeName(tx, done.to)} meanwhile: use "skein volume move" to keep what was written there`,
        );
      // A stale copy that only a job or a reader uses must not outrank the writer's.
      const mayBeGuest = Boolean(request.From) && !(from === to && isStale(claimsIn(tx), volume, from));
      if (!isInUse(tx, volume, from, mayBeGuest))
        throw new SkeinError(
          'Conflict',
          `no task uses volume ${volume} on ${nodeName(tx, from)} now: see "skein volume ls --cluster"`,
        );
      const answer = inventories.get(to) ?? silent.get(to) ?? 'it was removed from the swarm';
      const { group, warnings } = assignCopy(tx, { volume, from, to, mayBeEmpty, answer, now: this.#now() });
      const Slots = slotsWaitingFor(tx, group.volumes, to);
      return { Volumes: [...group.volumes], NodeID: to, Node: nodeName(tx, to), Slots, Warnings: warnings };
    });
    const volumes = assignment.Volumes.filter((each) => Object.hasOwn(inventories.get(to)?.missingDisks ?? {}, each));
    if (!mayBeEmpty || volumes.length === 0) return assignment;
    try {
      await this.#nodes().order(to, { op: 'forget-disks', volumes }, withTimeout(signal, listTimeoutMs));
      return assignment;
    } catch (error) {
      // The assignment is stored, so an error would tell the user that the former data still counts.
      const warning = `${assignment.Node} may still wait for the missing disk of ${volumes.join(', ')} (${errorText(error)}): if so, run this command again`;
      return { ...assignment, Warnings: [...assignment.Warnings, warning] };
    }
  }

  async remove(volume: string, node: string, signal: AbortSignal, force = false): Promise<void> {
    this.#requireLeader();
    const nodeId = this.#nodeId(node);
    // A node lists a container's anonymous volume only when it measures it.
    const measure = (): string[] => (/^[0-9a-f]{64}$/.test(volume) ? [volume] : []);
    const { inventories, silent } = await this.#ask(signal, { on: this.#holders(volume, nodeId), measure });
    const request = { volume, node, nodeId, force, inventories, silence: silent.get(nodeId) };
    const isOnDisk = this.#store.view((tx) => checkRemoval(tx, request)) === 'disk';
    if (isOnDisk) await this.#nodes().order(nodeId, { op: 'remove', volume }, withTimeout(signal, measureTimeoutMs));
    this.#store.update((tx) =>
      changeClaims(tx, (claim) => (claim.nodeId === nodeId && claim.volume === volume ? [] : claim)),
    );
  }

  async isNeeded(volume: string, nodeId: string, slot: string, signal: AbortSignal): Promise<boolean> {
    if (this.#store.view((tx) => serviceNeeding(tx, volume, slot)) === undefined) return false;
    const { inventories } = await this.#ask(signal, { on: this.#holders(volume, nodeId) });
    if (!inventories.has(nodeId)) return true;
    return this.#store.view((tx) => serviceNeedingCopy(tx, { volume, nodeId, inventories })) !== undefined;
  }

  /** @returns a filter for one node, and for those whose copies may have replaced that node's. */
  #holders(volume: string, nodeId: string): (node: Node) => boolean {
    const claims = this.#store.view((tx) => claimsIn(tx).ofVolume(volume));
    return ({ id }) => id === nodeId || claims.some((claim) => claim.nodeId === id);
  }

  async planDrain(node: string, signal: AbortSignal, mayLeave = false): Promise<api.DrainPlan> {
    const nodeId = this.#nodeId(node);
    const claims = this.#store.view((tx) =>
      claimsIn(tx).all.filter((claim) => claim.nodeId === nodeId && isCurrent(claim)),
    );
    const volumes = claims.map(({ volume }) => volume).filter((volume) => !isPath(volume));
    const { inventories } = await this.#ask(signal, {
      measure: (id) => (id === nodeId ? volumes : []),
      on: () => claims.length > 0,
      paths: this.#pathsOf(claims),
    });
    return this.#store.view((tx) => new MovePlanner(tx, inventories, this.#now(), mayLeave).drain(nodeId));
  }

  async check(specs: readonly ServiceSpec[], signal: AbortSignal): Promise<api.VolumeCheck> {
    const mounts = specs.flatMap(({ task }) => mountsOf(task));
    const paths = mounts.map(({ source }) => source).filter(isPath);
    const { inventories } = await this.#ask(signal, { on: () => mounts.length > 0, paths });
    return this.#store.view((tx) => checkVolumes(tx, specs, inventories, this.#now()));
  }

  async paths(question: api.PathQuestion, signal: AbortSignal): Promise<api.PathCheck> {
    const paths = question.Paths.filter(isPath);
    const { inventories } = await this.#ask(signal, { on: () => paths.length > 0, paths });
    return this.#store.view((tx) => checkPaths(tx, question, inventories));
  }

  async warnings(
    spec: ServiceSpec,
    before: ServiceSpec | undefined,
    signal: AbortSignal,
    { isRollback = false, deploymentId }: { isRollback?: boolean; deploymentId?: string | undefined } = {},
  ): Promise<string[]> {
    const mounts = [spec, before].flatMap((each) => mountsOf(each?.task));
    if (mounts.length === 0) return [];
    const hasOptions = mounts.some(
      ({ volumeOptions }) => Object.keys(volumeOptions?.driverConfig?.options ?? {}).length > 0,
    );
    // The request itself reports what is wrong with the spec.
    const ifValid = <T>(question: (tx: ReadTransaction) => T) =>
      ignoring(['InvalidArgument'], () => this.#store.view(question));
    const [service, earlier] = this.#store.view(
      (tx) => [serviceOf(tx, spec, deploymentId), before && serviceOf(tx, before)] as const,
    );
    const isOpen = ifValid((tx) => openSlots(tx, spec).length > 0) === true;
    const mayBeTied = ifValid((tx) => mayGainTie(tx, service, earlier)) === true;
    const displaces = this.#store.view((tx) => displacedBy(tx, spec).length > 0);
    const addsWriter = ifValid((tx) => addedWriters(tx, service).length > 0) === true;
    const isDoubted = !isRollback && ifValid((tx) => mayConflict(tx, spec)) === true;
    const paths = mounts.map(({ source }) => source).filter(isPath);
    const { inventories } = await this.#ask(signal, {
      on: () => hasOptions || isOpen || mayBeTied || addsWriter || displaces || isDoubted,
      paths,
    });
    const conflicts = new Set(isDoubted ? ifValid((tx) => conflictsOf(tx, spec, inventories)) : []);
    if (conflicts.size > 0) throw invalid([...conflicts].join('\n'));
    const ofPlacement = ifValid((tx) => [
      ...(isOpen ? placementWarnings(tx, spec, inventories, this.#now()) : []),
      (mayBeTied && newTieNote(tx, service, earlier, inventories)) || [],
    ]);
    return this.#store.view((tx) => {
      const order = orderWarning(tx, spec);
      const ofWriter = ignoring(['InvalidArgument'], () => writerWarning(tx, service, inventories, this.#now()));
      const lines = [
        ...(ofWriter ? [ofWriter] : []),
        ...displacementWarning(tx, spec, inventories),
        ...((hasOptions && ignoring(['InvalidArgument'], () => optionWarnings(tx, spec, inventories))) || []),
        ...(ofPlacement ?? []).flat(),
        ...(order && order !== orderWarning(tx, before) ? [order] : []),
      ];
      return [...new Set(lines)];
    });
  }

  /** @returns the paths that the claims' slots mount. */
  #pathsOf(claims: readonly VolumeClaim[]): string[] {
    const services = this.#store.view((tx) => claims.flatMap(({ service }) => tx.findByName('service', service) ?? []));
    return services.flatMap(({ spec }) => mountsOf(spec?.task).map(({ source }) => source)).filter(isPath);
  }

  async #ask(
    signal: AbortSignal,
    { measure = () => [], on = () => true, paths = [] }: Question = {},
  ): Promise<Answers> {
    const [inventories, silent] = [new Map<string, Inventory>(), new Map<string, string>()];
    const nodes = this.#store.view((tx) => tx.list('node').filter(on)).values();
    const askNext = async (): Promise<void> => {
      for (const node of nodes) {
        const sizes = measure(node.id);
        const limit = withTimeout(signal, sizes === true || sizes.length > 0 ? measureTimeoutMs : listTimeoutMs);
        if (!canBeAsked(node)) silent.set(node.id, hasFeature(node, 'volumes') ? 'it is down' : 'it runs dockerd');
        else
          await this.#nodes()
            .list(node.id, limit, sizes, { paths })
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

/** @param mayBeGuest a job or a reader counts, too. @returns whether the node has a copy in use, or no node has a writer. */
function isInUse(tx: ReadTransaction, volume: string, nodeId: string, mayBeGuest: boolean): boolean {
  const current = claimsIn(tx).ofVolume(volume).filter(isCurrent);
  // While a move installs, the claims name its target already.
  const move = moveOf(tx, volume, nodeId);
  if (!current.some(isWriter) || (move?.phase === Phase.INSTALL && move.from === nodeId)) return true;
  return current.some((claim) => claim.nodeId === nodeId && (mayBeGuest || isWriter(claim)));
}

const doneMoves = (tx: ReadTransaction, volume: string): VolumeMove[] =>
  movesIn(tx).filter(({ phase, volumes }) => phase === Phase.DONE && volumes.includes(volume));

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
