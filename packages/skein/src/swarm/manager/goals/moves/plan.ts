/** Finds what stands in the way of a move before anything is copied, and plans the moves of a drain. */

import { wordsFor } from '../../../../base/containers/task-waits.ts';
import type { DrainPlan } from '../../../../base/engine-api/index.ts';
import { hasFeature } from '../../../../base/index.ts';
import type { VolumeClaim } from '../../../../base/swarmkit/gen/objects_pb.js';
import { humanSize } from '../../../../base/text/size.ts';
import type { Inventory, NodeVolume } from '../../../rpc/index.ts';
import type { ReadTransaction } from '../../../store/index.ts';
import { decision } from '../../data/cases.ts';
import {
  claimsIn,
  claimsOn,
  describeVolume,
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
} from '../../data/claims.ts';
import { copyIn, type Inventories, wasRemoved } from '../../data/copies.ts';
import { createdPaths, dataOf, isMovable, mountedBy, type SlotSpec, slotSpecOf, userOf } from '../../data/data.ts';
import { disagreementOf } from '../../data/disagreement.ts';
import { type Group, groupOf } from '../../data/groups.ts';
import { volumesOf } from '../../data/homes.ts';
import { rollCallObstacle } from '../../data/roll-call.ts';
import { nameOfSlot } from '../../data/slots.ts';
import { placedOn } from '../../data/users.ts';
import { isOnNode, isWanted } from '../../model/tasks.ts';
import { DryRun, explainMisfit } from '../../placement/dry-run.ts';
import type { NodeLoad } from '../../placement/node-load.ts';

/** A move must not fill the target's disk. It needs a tenth more than it copies, within these bounds. */
const spare = { least: 16e6, most: 1e9 } as const;

export class MovePlanner {
  readonly #tx: ReadTransaction;
  readonly #inventories: Inventories;
  readonly #dryRun: DryRun;
  /** By node: the bytes of the moves planned so far. */
  readonly #planned = new Map<string, number>();

  readonly #mayLeave: boolean;

  /** @param inventories with sizes for the source. @param mayLeave the user accepts that what Skein cannot copy stays behind. */
  constructor(tx: ReadTransaction, inventories: Inventories, now: number, mayLeave = false) {
    this.#mayLeave = mayLeave;
    this.#tx = tx;
    this.#inventories = inventories;
    this.#dryRun = new DryRun(tx, now);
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
      // A move would make this copy the newest one.
      const unheard = rollCallObstacle(tx, volume);
      if (unheard) return unheard;
      const stranger = copy.users.find(({ task }) => {
        const service = tx.get('service', tx.get('task', task)?.serviceId ?? '');
        return task === '' || (service !== undefined && !isMovable(service));
      });
      if (stranger) return `container ${stranger.name} uses volume ${volume} and cannot follow it: stop it first`;
    }
    return undefined;
  }

  /** Plans the move. @returns why it is impossible, or undefined. */
  reserve(group: Group, to: string): string | undefined {
    const obstacle = this.#hostObstacle(to) ?? this.#filesObstacle(group, to) ?? this.#spaceObstacle(group, to);
    if (obstacle) return obstacle;
    const load = this.#dryRun.loadOf(to);
    const tasks = this.#slotsOf(group).map((slot) => this.#dryRun.taskOf(slot));
    const refusal = load && this.#dryRun.reserve(tasks, load);
    if (refusal) return `${nodeName(this.#tx, to)} does not fit: ${explainMisfit(refusal)}`;
    this.#planned.set(to, (this.#planned.get(to) ?? 0) + this.bytesOf(group));
    return undefined;
  }

  #filesObstacle(group: Group, to: string): string | undefined {
    const [tx, inventory, name] = [this.#tx, this.#inventories.get(to), nodeName(this.#tx, to)];
    const lost = this.#slotsOf(group)
      .flatMap(createdPaths)
      .find(
        (path) =>
          this.#inventories.get(group.nodeId)?.paths?.[path] === 'filled' && inventory?.paths?.[path] === 'missing',
      );
    if (lost) return `${name} lacks the path ${lost}, and would get an empty one: copy it there, or create it`;
    const uncopied = this.uncopied(group);
    return group.volumes
      .filter((volume) => !uncopied.includes(volume))
      .map((volume) =>
        targetObstacle({
          tx,
          volume,
          to,
          name,
          inventory,
          copy: copyIn(inventory, volume),
          claims: claimsOn(tx, volume, to),
        }),
      )
      .find(Boolean);
  }

  #spaceObstacle(group: Group, to: string): string | undefined {
    const bytes = this.bytesOf(group);
    const needed = bytes + Math.min(Math.max(bytes / 10, spare.least), spare.most);
    const arriving = movesIn(this.#tx).reduce(
      (sum, move) => sum + (move.to === to && move.phase < Phase.INSTALL ? Number(move.bytes) : 0),
      0,
    );
    const free = Math.max(0, (this.#inventories.get(to)?.freeBytes ?? 0) - (this.#planned.get(to) ?? 0) - arriving);
    if (needed <= free) return undefined;
    return `${nodeName(this.#tx, to)} has ${humanSize(free)} free, and the move needs ${humanSize(needed)}: make room, or choose another node`;
  }

  drain(nodeId: string): DrainPlan {
    const tx = this.#tx;
    const others = this.#dryRun.loads.filter(({ node }) => node.id !== nodeId);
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
    const present = tx.tasksByNode(nodeId).filter((each) => isOnNode(each) && isWanted(each));
    for (const task of present) this.#dryRun.stop(task);
    for (const task of present) {
      const slot = slotSpecOf(tx, task);
      if (!slot) continue;
      plan.Tasks.push(nameOfSlot(task));
      if (dataOf(tx, slot).length > 0) continue;
      const left = this.#leaving(nodeId, [slot]);
      if (left) plan.Obstacles.push(left);
      // It has no data of its own, so it follows the volumes of others, which move first.
      const bringsData = volumesOf(tx, slot).length > 0;
      const choice = this.#dryRun.schedule({ task: this.#dryRun.taskOf(slot), among: others, bringsData });
      if ('wait' in choice)
        plan.Obstacles.push(`${nameOfSlot(task).Name} can run nowhere else: ${wordsFor(choice.wait)}`);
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
    if (node && !hasFeature(node, 'volumes')) return `${name} runs dockerd: migrate it`;
    const inventory = this.#inventories.get(nodeId);
    if (!inventory) return `${name} does not answer: bring it back, or see "skein volume assign --help"`;
    return inventory.hasRsync ? undefined : `${name} lacks rsync: install it`;
  }

  #copy(volume: string, nodeId: string) {
    return copyIn(this.#inventories.get(nodeId), volume);
  }
}

/** The target's copy of a volume, if it has one, and the claims on that copy. */
interface Target {
  readonly tx: ReadTransaction;
  readonly volume: string;
  readonly to: string;
  readonly name: string;
  readonly inventory: Inventory | undefined;
  readonly copy: NodeVolume | undefined;
  readonly claims: readonly VolumeClaim[];
}

/** '' if the move may go ahead. */
const targetObstacle = decision<Target, string>(
  'May a move put a volume on its target?',
  {
    'a slot, a container or another move uses the name there': ({ tx, volume, to, name, copy, claims }) => {
      const slot = claims.find((claim) => isCurrent(claim) && userOf(tx, claim)) ?? placedOn(tx, to, volume)[0];
      const user = slot ? slotName(slot) : (copy?.users[0]?.name ?? (moveOf(tx, volume, to) && 'another move'));
      return user && `${name} has a volume ${volume} of its own, for ${user}: choose another node`;
    },
    // Its disk would hide the moved copy when it is mounted again.
    'a claimed copy is missing there': ({ volume, name, inventory, copy, claims }) => {
      const missing =
        !copy && claims.find((each) => isCurrent(each) && isSettled(each) && !wasRemoved(each, inventory));
      return (
        missing &&
        `volume ${volume}${missing.service && ` of ${slotName(missing)}`} is missing on ${name}: mount its disk, or give it up with "skein volume rm --node ${name} ${volume}"`
      );
    },
    'the disk of a copy is missing there': ({ volume, name, inventory }) =>
      inventory?.missingDisks?.[volume] &&
      `volume ${volume} is missing on ${name}: mount its disk. ${inventory.missingDisks[volume]}`,
    'nobody has decided about a copy there': ({ volume, name, copy, claims }) =>
      claims.some(({ state }) => state === State.NEWER || (state === State.LEFT && !copy)) &&
      `${name} has another volume ${volume} that nobody has decided about: see "skein volume ls --cluster"`,
    'the target has no copy': ({ copy }) => !copy && '',
    // The target checks that the files have not changed since.
    'an earlier move has taken the data from there': ({ claims }) =>
      claims.length > 0 && claims.every(({ state }) => state === State.MOVED) && '',
    'the copy there is empty and unused': ({ copy, claims }) =>
      copy?.isEmpty && copy.kind === 'local' && claims.length === 0 && '',
  },
  // The user may have moved the files by hand, so that copy may be the only one.
  ({ volume, name }) =>
    `${name} has another volume ${volume}, which the move would replace: compare them in "skein volume ls --cluster". If that one has the data, use it with "skein volume assign ${volume} ${name}". If nobody needs it, remove it with "skein volume rm --node ${name} ${volume}"`,
);
