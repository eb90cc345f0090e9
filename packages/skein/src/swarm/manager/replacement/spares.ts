/** A spare image is the image of a single replica on a second node, so that a failover needs no registry. */
import { createHash } from 'node:crypto';
import { hasFeature } from '../../../base/index.ts';
import { ImageReport_State as State } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction, StoreEvent } from '../../store/index.ts';
import { concernsData } from '../data/claims.ts';
import { everFailsOver } from '../data/failover.ts';
import type { LoopContext, LoopTask } from '../model/loop.ts';
import { isDown, isOutdated, isServing, templateOf, versionOf } from '../model/tasks.ts';
import { mayEverRun } from '../placement/filters.ts';
import { NodeLoad } from '../placement/node-load.ts';
import { nextTask } from '../placement/planned.ts';
import { type ImageOrders, isImageFirst } from './image-orders.ts';

/** Spares are not urgent, and a look at all services takes time. */
const pauseMs = 1_000;
/** How often the nodes' reports are read. */
const periodMs = 10_000;
/** A node that could not keep a spare is asked again after this time. */
const refusalMs = 10 * 60_000;
/** After this many nodes have failed, the fault is probably the registry's. */
const maximumRefusals = 3;

interface Spare {
  readonly specVersion: bigint;
  /** Node ID → when it failed. */
  readonly refusals: Map<string, number>;
  kept?: { readonly nodeId: string; readonly hold: ReturnType<ImageOrders['keep']> } | undefined;
}

/** The loop that chooses the node of each spare image. */
export class Spares implements LoopTask {
  readonly name = 'spare images';
  readonly #context: LoopContext;
  readonly #orders: ImageOrders;
  /** By service ID. BOUNDED by the services. */
  readonly #spares = new Map<string, Spare>();
  #ranAt = Number.NEGATIVE_INFINITY;

  constructor(context: LoopContext, orders: ImageOrders) {
    this.#context = context;
    this.#orders = orders;
  }

  notice(events: readonly StoreEvent[]): boolean {
    return events.some((event) => ['cluster', 'node', 'service', 'task'].includes(event.table) || concernsData(event));
  }

  run(): number | undefined {
    const { store, clock } = this.#context;
    const earlyMs = this.#ranAt + pauseMs - clock.elapsed();
    if (earlyMs > 0) return clock.date() + earlyMs;
    this.#ranAt = clock.elapsed();
    store.view((tx) => {
      const singles = new Set(tx.list('service').filter((service) => isSingle(service)));
      for (const [id, { kept }] of this.#spares) {
        const service = tx.get('service', id);
        if (service && singles.has(service)) continue;
        kept?.hold[Symbol.dispose]();
        this.#spares.delete(id);
      }
      // Without a running task, the spare stays: a failover may be about to use it.
      for (const service of singles) {
        const task = tx.tasksByService(service.id).find(isServing);
        if (task && (templateOf(service, task) !== service || !isOutdated(tx, service, task)))
          this.#settle(tx, templateOf(service, task), task);
      }
    });
    return this.#spares.size > 0 ? clock.date() + periodMs : undefined;
  }

  /** @returns the node that should have the task's spare image. A new leader names the same one as the last. */
  nodeOf(tx: ReadTransaction, service: Service, task: Task): string | undefined {
    if (!isSingle(service) || !everFailsOver(tx, service, task)) return undefined;
    const kept = this.#spares.get(service.id)?.kept?.nodeId;
    return kept !== undefined && kept !== task.nodeId ? kept : this.#choose(tx, templateOf(service, task), task);
  }

  #settle(tx: ReadTransaction, service: Service, task: Task): void {
    const [known, specVersion] = [this.#spares.get(service.id), versionOf(service)];
    const spare: Spare = known?.specVersion === specVersion ? known : { specVersion, refusals: new Map() };
    this.#spares.set(service.id, spare);
    const now = this.#context.clock.elapsed();
    for (const [id, at] of spare.refusals) if (now - at > refusalMs) spare.refusals.delete(id);
    if (spare.kept?.hold.order.state === State.FAILED) {
      const { nodeId, hold } = spare.kept;
      spare.refusals.set(nodeId, now);
      const fields = { service: service.spec?.annotations?.name, node: nodeId, reason: hold.order.text };
      this.#context.logger.warn(fields, 'a node cannot keep a spare image');
    }
    const nodeId = everFailsOver(tx, service, task) ? this.#choose(tx, service, task) : undefined;
    if (spare === known && nodeId === spare.kept?.nodeId) return;
    const former = known?.kept;
    spare.kept = nodeId === undefined ? undefined : { nodeId, hold: this.#orders.keep(nodeId, service) };
    former?.hold[Symbol.dispose]();
  }

  /** The ranking by a hash spreads the spares, and hardly changes when nodes come and go. */
  #choose(tx: ReadTransaction, service: Service, old: Task): string | undefined {
    const { refusals = new Map(), kept } = this.#spares.get(service.id) ?? {};
    if (refusals.size >= maximumRefusals) return undefined;
    const now = this.#context.clock.date();
    const next = nextTask(tx, service, old.slot, now);
    const fits = (node: Node | undefined): node is Node =>
      node !== undefined &&
      node.id !== old.nodeId &&
      !refusals.has(node.id) &&
      isCandidate(node) &&
      mayEverRun(tx, next, new NodeLoad(tx, node, () => now));
    if (kept && fits(tx.get('node', kept.nodeId))) return kept.nodeId;
    const rankOf = ({ id }: Node): string => createHash('sha256').update(`${service.id} ${id}`).digest('hex');
    const ranked = tx.list('node').map((node) => ({ node, rank: rankOf(node) }));
    return ranked.sort((a, b) => (a.rank < b.rank ? -1 : 1)).find(({ node }) => fits(node))?.node.id;
  }
}

const isSingle = (service: Service): boolean =>
  service.spec?.mode.case === 'replicated' && service.spec.mode.value.replicas === 1n && isImageFirst(service);

const isCandidate = (node: Node): boolean =>
  !isDown(node) && node.spec?.availability === NodeSpec_Availability.ACTIVE && hasFeature(node, 'image-orders');
