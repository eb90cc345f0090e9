/** Chooses one node for all services of a group, before the first of them starts. */

import type { Service, Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { Mount_Type } from '../../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { describeVolume, nodeList } from '../../data/claims.ts';
import type { Inventories } from '../../data/copies.ts';
import { dataOf, isMovable, mountsOf, serviceName, stackOf } from '../../data/data.ts';
import type { Sharing } from '../../data/fellows.ts';
import { type Home, homesOf, ownHome } from '../../data/homes.ts';
import { isJob, isOnNode, isWanted, satisfiesPlacement } from '../../model/tasks.ts';
import { DryRun, explainMisfit } from '../../placement/dry-run.ts';
import { availableFilter } from '../../placement/filters.ts';
import type { NodeLoad } from '../../placement/node-load.ts';
import { slotsOf } from '../../placement/planned.ts';

/** Further reasons would bury the first ones. */
const namedObstacles = 3;

/** The group's node, or what is wrong with each node. */
export type GroupChoice = { readonly nodeId: string } | { readonly obstacles: string };

/** For one deployment. A group that has got its node takes room from the next ones. */
export class GroupNodes {
  readonly #tx: ReadTransaction;
  readonly #inventories: Inventories;
  readonly #dryRun: DryRun;

  /** @param services all of the deployment. */
  constructor(tx: ReadTransaction, services: readonly Service[], inventories: Inventories, now: number) {
    this.#tx = tx;
    this.#inventories = inventories;
    this.#dryRun = new DryRun(tx, now, { services });
    // `--prune` removes these before any service is written.
    const stacks = new Set(services.flatMap((service) => stackOf(service) ?? []));
    const dropped = tx
      .list('service')
      .filter((old) => stacks.has(stackOf(old) ?? '') && !services.some(({ id }) => id === old.id));
    for (const { id } of dropped) this.#dryRun.free(tx.tasksByService(id));
  }

  /** Counts the tasks of a new service outside the groups, if they have no choice of nodes. */
  reserve(service: Service): void {
    const loads = this.#dryRun.loads.filter(({ node }) => satisfiesPlacement(node, service.spec?.task));
    if (this.#tx.get('service', service.id) || isJob(service) || (isMovable(service) && loads.length > 1)) return;
    for (const load of loads) this.#dryRun.reserve(this.#tasksOf(service), load);
  }

  /** @returns whether the deployment adds a service to the group, or changes what one mounts. */
  isChanged({ services }: Sharing): boolean {
    return services.some((service) => this.#hasNewMounts(service));
  }

  /** @returns false if the group has its node already. Also if that node or all nodes are away: the tasks then wait, and say why. */
  needsNode(group: Sharing): boolean {
    const tx = this.#tx;
    const slots = group.services.flatMap((service) => slotsOf(service));
    const [first, second] = slots;
    if (!first || !second) return false;
    const task = this.#dryRun.taskOf(first);
    const available = this.#dryRun.loads
      .filter((load) => availableFilter.passes(task, load, { tx }))
      .map(({ node }) => node.id);
    const homes = slots.flatMap((slot) => dataOf(tx, slot).map(({ volume }) => ownHome(tx, slot, volume)?.nodeIds[0]));
    if (available.length === 0 || homes.some((id) => id !== undefined && !available.includes(id))) return false;
    return this.isChanged(group) || homes.includes(undefined);
  }

  suitable(group: Sharing): NodeLoad[] {
    return [...this.#obstacles(group)].flatMap(([load, obstacle]) => (obstacle ? [] : load));
  }

  place(group: Sharing): GroupChoice {
    const homes = this.#homesOf(group);
    const dataOn = ({ node }: NodeLoad): number => homes.filter(({ nodeIds }) => nodeIds.includes(node.id)).length;
    const suitable = this.suitable(group);
    const most = Math.max(...suitable.map(dataOn));
    const [best] = suitable.filter((load) => dataOn(load) === most).sort((a, b) => a.total - b.total);
    if (!best) return { obstacles: this.#explain(group) };
    this.#dryRun.free(this.#presentTasks(group));
    const lasting = group.services.filter((service) => !isJob(service));
    for (const task of lasting.flatMap((service) => this.#tasksOf(service))) best.put(task);
    return { nodeId: best.node.id };
  }

  #obstacles(group: Sharing): Map<NodeLoad, string | undefined> {
    const homes = this.#homesOf(group).filter(({ origin }) => origin !== 'preferred');
    const present = this.#presentTasks(group);
    // A job may end before the others start, so it has to fit only by itself.
    const batches = Map.groupBy(group.services, (service) => (isJob(service) ? service : 'lasting'));
    const tasks = [...batches.values()].map((services) => services.flatMap((service) => this.#tasksOf(service)));
    const obstacleOn = (load: NodeLoad): string | undefined =>
      this.#dataElsewhere(homes, load) ??
      this.#missingPath(group, load) ??
      this.#memberElsewhere(group, load) ??
      load.without(present, () => tasks.map((batch) => this.#misfit(batch, load)).find(Boolean));
    return new Map(this.#dryRun.loads.map((load) => [load, obstacleOn(load)]));
  }

  #misfit(tasks: readonly Task[], load: NodeLoad): string | undefined {
    const misfit = this.#dryRun.reserve(tasks, load);
    for (const { id } of tasks) load.remove(id);
    return misfit && explainMisfit(misfit, false);
  }

  #dataElsewhere(homes: readonly Home[], { node }: NodeLoad): string | undefined {
    const home = homes.find(({ nodeIds }) => !nodeIds.includes(node.id));
    return home && `${describeVolume(home.volume)} is on ${nodeList(this.#tx, home.nodeIds)}`;
  }

  /** A node rejects a task whose path it lacks. The paths that it would create are among the homes. */
  #missingPath({ services }: Sharing, { node }: NodeLoad): string | undefined {
    const isMissing = (nodeId: string, path: string): boolean =>
      this.#inventories.get(nodeId)?.paths?.[path] === 'missing';
    const mount = services
      .flatMap(({ spec }) => mountsOf(spec?.task))
      .filter(({ type, bindOptions }) => type === Mount_Type.BIND && !bindOptions?.createMountpoint)
      .find(
        ({ source }) => isMissing(node.id, source) && this.#inventories.keys().some((id) => !isMissing(id, source)),
      );
    return mount && `path ${mount.source} is missing`;
  }

  /** The task of an unchanged service stays where it is, also before its volumes are recorded. */
  #memberElsewhere({ services }: Sharing, { node }: NodeLoad): string | undefined {
    const task = services
      .filter((service) => !this.#hasNewMounts(service))
      .flatMap(({ id }) => this.#tx.tasksByService(id))
      .find((each) => isOnNode(each) && isWanted(each) && each.nodeId !== node.id);
    return task && `${task.serviceAnnotations?.name} runs on ${nodeList(this.#tx, [task.nodeId])}`;
  }

  #explain(group: Sharing): string {
    const byObstacle = Map.groupBy(this.#obstacles(group), ([, obstacle]) => obstacle);
    const texts = [...byObstacle].map(([obstacle, entries]) => {
      const nodeIds = entries.map(([{ node }]) => node.id);
      return `${nodeList(this.#tx, nodeIds)}: ${obstacle}`;
    });
    return [...texts.slice(0, namedObstacles), ...(texts.length > namedObstacles ? ['…'] : [])].join('; ');
  }

  #hasNewMounts(service: Service): boolean {
    const stored = this.#tx.findByName('service', serviceName(service));
    const before = mountsOf(stored?.spec?.task).map(({ source }) => source);
    return mountsOf(service.spec?.task).some(({ source }) => !before.includes(source));
  }

  #homesOf({ services }: Sharing): Home[] {
    return services
      .flatMap((service) => slotsOf(service))
      .flatMap((slot) => homesOf(this.#tx, slot, this.#inventories));
  }

  #presentTasks({ services }: Sharing): Task[] {
    return services.flatMap(({ id }) => this.#tx.tasksByService(id));
  }

  #tasksOf(service: Service): Task[] {
    return slotsOf(service).map((slot) => this.#dryRun.taskOf(slot));
  }
}
