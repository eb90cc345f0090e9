/** Finds what stands in the way of a move before anything is copied, and plans the moves of a drain. */
import type { DrainPlan, SlotName } from '../../../base/engine-api/index.ts';
import { hasFeature } from '../../../base/index.ts';
import type { Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { humanSize } from '../../../base/text/size.ts';
import type { ReadTransaction } from '../../store/index.ts';
import type { NodeLoad } from '../scheduler/node-load.ts';
import { Simulation } from '../scheduler/simulation.ts';
import { isOnNode, isWanted } from '../tasks.ts';
import {
  claimsIn,
  isCurrent,
  isPath,
  isSettled,
  isUnderWay,
  Kind,
  moveOf,
  movesIn,
  nodeName,
  Phase,
  Role,
  State,
  slotName,
} from './claims.ts';
import { copyIn, type Inventories, unseenSuccessor, wasRemoved } from './copies.ts';
import { createdPaths, dataOf, isMovable, mountedBy, type SlotSpec, slotSpecOf, userOf } from './data.ts';
import { disagreementOf } from './expected.ts';
import { type Group, groupOf } from './groups.ts';
import { describeVolume } from './homes.ts';
import { placedOn } from './users.ts';

/** A move must not fill the target's disk. It needs a tenth more than it copies, within these bounds. */
const spare = { least: 16e6, most: 1e9 } as const;

export class MovePlanner {
  readonly #tx: ReadTransaction;
  readonly #inventories: Inventories;
  readonly #simulation: Simulation;
  /** By node: the bytes of the moves planned so far. */
  readonly #planned = new Map<string, number>();

  readonly #mayLeave: boolean;

  /** @param inventories with sizes for the source. @param mayLeave the user accepts that what Skein cannot copy stays behind. */
  constructor(tx: ReadTransaction, inventories: Inventories, now: number, mayLeave = false) {
    this.#mayLeave = mayLeave;
    this.#tx = tx;
    this.#inventories = inventories;
    this.#simulation = new Simulation(tx, now);
  }

  bytesOf({ nodeId, volumes }: Group): number {
    return volumes.reduce((sum, volume) => sum + (this.#copy(volume, nodeId)?.bytes ?? 0), 0);
  }

  /** @returns the group's volumes and paths that are not in the data root. */
  uncopied({ nodeId, volumes, claims }: Group): string[] {
    const isFixed = (volume: string): boolean =>
      claims.some((claim) => claim.volume === volume && claim.kind !== Kind.LOCAL) ||
      (this.#copy(volume, nodeId)?.kind ?? 'local') !== 'local';
    return volumes.filter(isFixed);
  }

  /** @returns why the group cannot leave its node. */
  sourceObstacle(group: Group): string | undefined {
    const { nodeId, volumes, claims } = group;
    const tx = this.#tx;
    const name = nodeName(tx, nodeId);
    const uncopied = this.uncopied(group);
    const lacking = this.#leaving(nodeId, this.#slotsOf(group), uncopied) ?? this.#hostObstacle(nodeId);
    if (lacking) return lacking;
    for (const volume of volumes.filter((each) => !uncopied.includes(each))) {
      const copy = this.#copy(volume, nodeId);
      if (!copy) return `${name} has no volume ${volume}: see "skein volume ls --cluster"`;
      if (moveOf(tx, volume, nodeId)) return `volume ${volume} is being moved already: wait for that`;
      const own = claims.filter((claim) => claim.volume === volume);
      const doubt = disagreementOf({ tx, inventories: this.#inventories }, own, nodeId);
      if (doubt) return doubt.text;
      if (copy.identity?.successor && own.length === 0)
        return `the copy of ${volume} on ${name} is stale: see "skein volume ls --cluster" for the valid one`;
      // A move would make this copy the newest one, and end the wait for the real data.
      const unseen = own.length === 0 && unseenSuccessor(claimsIn(tx), this.#inventories, volume);
      if (unseen)
        return `the newest known copy of ${volume} went to ${unseen.node}, and the one on ${name} is not that copy: compare them in "skein volume ls --cluster", and choose with "skein volume assign ${volume} NODE"`;
      const stranger = copy.users.find(({ task }) => {
        const service = tx.get('service', tx.get('task', task)?.serviceId ?? '');
        return task === '' || (service !== undefined && !isMovable(service));
      });
      if (stranger) return `container ${stranger.name} uses volume ${volume} and cannot follow it: stop it first`;
    }
    return undefined;
  }

  /** Plans the move, unless something is in its way. @returns that. */
  reserve(group: Group, to: string): string | undefined {
    const tx = this.#tx;
    const name = nodeName(tx, to);
    const lacking = this.#hostObstacle(to);
    if (lacking) return lacking;
    const stateOf = (path: string, nodeId: string) => this.#inventories.get(nodeId)?.paths?.[path];
    const lost = this.#slotsOf(group)
      .flatMap(createdPaths)
      .find((path) => stateOf(path, group.nodeId) === 'filled' && stateOf(path, to) === 'missing');
    if (lost) return `${name} lacks the path ${lost}, and would get an empty one: copy it there, or create it`;
    const uncopied = this.uncopied(group);
    for (const volume of group.volumes.filter((each) => !uncopied.includes(each))) {
      const claims = claimsIn(tx)
        .ofVolume(volume)
        .filter(({ nodeId }) => nodeId === to);
      const copy = this.#copy(volume, to);
      const user = claims.find((claim) => isCurrent(claim) && userOf(tx, claim)) ?? placedOn(tx, to, volume)[0];
      const inUse = user ? slotName(user) : copy?.users[0]?.name;
      if (inUse || moveOf(tx, volume, to))
        return `${name} has a volume ${volume} of its own, for ${inUse ?? 'another move'}: choose another node`;
      const missing = claims.find(
        (claim) => !copy && isCurrent(claim) && isSettled(claim) && !wasRemoved(claim, this.#inventories.get(to)),
      );
      if (missing)
        return `volume ${volume}${missing.service && ` of ${slotName(missing)}`} is missing on ${name}: mount its disk, or give it up with "skein volume rm --node ${name} ${volume}"`;
      const isStale = claims.length > 0 && claims.every(({ state }) => state === State.MOVED);
      if (claims.some(({ state }) => state === State.NEWER || (state === State.LEFT && !copy)))
        return `${name} has another volume ${volume} that nobody has decided about: see "skein volume ls --cluster"`;
      if (copy && !isStale && !(copy.isEmpty && copy.kind === 'local' && claims.length === 0))
        return `${name} has another volume ${volume}, which the move would replace: remove it with "skein volume rm --node ${name} ${volume}"`;
    }
    const bytes = this.bytesOf(group);
    const needed = bytes + Math.min(Math.max(bytes / 10, spare.least), spare.most);
    const arriving = movesIn(tx).reduce(
      (sum, move) => sum + (move.to === to && move.phase < Phase.INSTALL ? Number(move.bytes) : 0),
      0,
    );
    const free = Math.max(0, (this.#inventories.get(to)?.freeBytes ?? 0) - (this.#planned.get(to) ?? 0) - arriving);
    if (needed > free)
      return `${name} has ${humanSize(free)} free, and the move needs ${humanSize(needed)}: make room, or choose another node`;
    const load = this.#simulation.loads.find(({ node }) => node.id === to);
    const refusal =
      load &&
      this.#simulation.put(
        this.#slotsOf(group).map((slot) => this.#simulation.taskOf(slot)),
        load,
      );
    if (refusal) return `${name} does not fit: ${refusal}`;
    this.#planned.set(to, (this.#planned.get(to) ?? 0) + bytes);
    return undefined;
  }

  drain(nodeId: string): DrainPlan {
    const tx = this.#tx;
    const others = this.#simulation.loads.filter(({ node }) => node.id !== nodeId);
    const claims = claimsIn(tx).all.filter((claim) => claim.nodeId === nodeId && isCurrent(claim));
    const plan: DrainPlan = { Moves: [], Tasks: [], Unused: [], Obstacles: [] };
    // Their tasks could not start on a drained node, and those that follow would leave the data behind.
    const arriving = movesIn(tx).flatMap((move) => (isUnderWay(move) && move.to === nodeId ? move.volumes : []));
    for (const volume of arriving)
      plan.Obstacles.push(`volume ${volume} is moving to ${nodeName(tx, nodeId)}: wait for that`);
    const planned = new Set(arriving);
    for (const { volume } of claims.filter((claim) => userOf(tx, claim))) {
      if (planned.has(volume)) continue;
      const group = groupOf(tx, volume, nodeId);
      for (const each of group.volumes) planned.add(each);
      const target = moveOf(tx, volume, nodeId)?.to ?? this.#targetOf(group, others);
      if (typeof target !== 'string') plan.Obstacles.push(target.obstacle);
      else
        plan.Moves.push({
          Volumes: [...group.volumes],
          NodeID: target,
          Node: nodeName(tx, target),
          Bytes: this.bytesOf(group),
        });
    }
    const unused = claims.filter(({ volume, kind }) => kind === Kind.LOCAL && !planned.has(volume));
    plan.Unused = [...new Set(unused.map(({ volume }) => volume))];
    for (const task of tx.tasksByNode(nodeId).filter((each) => isOnNode(each) && isWanted(each))) {
      const slot = slotSpecOf(tx, task);
      if (!slot) continue;
      plan.Tasks.push(nameOfSlot(task));
      if (dataOf(tx, slot).length > 0) continue;
      const left = this.#leaving(nodeId, [slot]);
      if (left) plan.Obstacles.push(left);
      const next = this.#simulation.taskOf(slot);
      const choice = this.#simulation.choose(next, others);
      if ('load' in choice) choice.load.put(next);
      else plan.Obstacles.push(`${nameOfSlot(task).Name} can run nowhere else: ${choice.reason}`);
    }
    return plan;
  }

  #targetOf(group: Group, candidates: readonly NodeLoad[]): string | { obstacle: string } {
    const stuck = this.sourceObstacle(group);
    if (stuck) return { obstacle: stuck };
    const reasons: string[] = [];
    for (const { node } of candidates.toSorted((a, b) => a.total - b.total)) {
      const reason = this.reserve(group, node.id);
      if (!reason) return node.id;
      reasons.push(reason);
    }
    return {
      obstacle: [`no other node can take volume ${group.volumes.join(', ')}`, ...reasons.slice(0, 5)].join('\n  '),
    };
  }

  /** Also for slots that are scaled away, so that they can return. */
  #slotsOf({ claims }: Group): SlotSpec[] {
    const slots = new Map(claims.map((claim) => [slotName(claim), userOf(this.#tx, claim)]));
    return [...slots.values()].filter((slot) => slot !== undefined);
  }

  /** @returns what slots write on the node's own disks and no move copies, unless the user accepts that. */
  #leaving(nodeId: string, slots: readonly SlotSpec[], uncopied: readonly string[] = []): string | undefined {
    const written = slots
      .flatMap((slot) => mountedBy(this.#tx, slot))
      .filter(({ kind, role }) => kind === Kind.MOUNTED && role !== Role.READER);
    const isShared = (volume: string): boolean =>
      isPath(volume) && this.#inventories.get(nodeId)?.paths?.[volume] === 'shared';
    const left = [...new Set([...uncopied, ...written.map(({ volume }) => volume)])].filter((each) => !isShared(each));
    if (left.length === 0 || this.#mayLeave) return undefined;
    return `${left.map(describeVolume).join(' and ')} would stay behind on ${nodeName(this.#tx, nodeId)}, because Skein moves only plain volumes: copy the files while no task writes to them, and add --leave-behind`;
  }

  #hostObstacle(nodeId: string): string | undefined {
    const [name, node] = [nodeName(this.#tx, nodeId), this.#tx.get('node', nodeId)];
    if (node && !hasFeature(node, 'volumes')) return `${name} runs dockerd or an earlier Skein: upgrade it`;
    const inventory = this.#inventories.get(nodeId);
    if (!inventory) return `${name} does not answer: bring it back, or see "skein volume assign --help"`;
    return inventory.hasRsync ? undefined : `${name} lacks rsync: install it`;
  }

  #copy(volume: string, nodeId: string) {
    return copyIn(this.#inventories.get(nodeId), volume);
  }
}

export const nameOfSlot = ({ serviceId, serviceAnnotations, slot }: Task): SlotName => ({
  Name: slotName({ service: serviceAnnotations?.name ?? '', slot }),
  ServiceID: serviceId,
  Slot: Number(slot),
});
