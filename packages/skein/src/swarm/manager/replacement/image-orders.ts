/** The images that the leader has told nodes to fetch. They are in its memory only: the next leader orders them again. */
import { create } from '@bufbuild/protobuf';
import { type Clock, newObjectId, type Timer } from '../../../base/index.ts';
import { skeinLabels } from '../../../base/labels/index.ts';
import {
  type ImageOrder,
  ImageOrderSchema,
  type ImageReport,
  ImageReport_State as State,
} from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Service } from '../../../base/swarmkit/gen/objects_pb.js';
import { Mount_Type } from '../../../base/swarmkit/gen/types_pb.js';
import { slotMountsOf } from '../../spec/index.ts';
import { labelsOf } from '../addresses/policy.ts';
import { checkedLine } from '../members/reported.ts';
import { NodeListeners } from '../model/node-listeners.ts';
import { versionOf } from '../model/tasks.ts';

/** An order ends when nobody has asked for it for this long. A fetched image stays ordered for the tasks that follow. */
export const leaseMs = { open: 3_000, ready: 60_000 } as const;
/** After this time, a failed order is placed again for those who still ask. */
const retryMs = 60_000;

export interface OrderState {
  readonly state: State;
  readonly text: string;
  readonly placedAt: number;
}

interface Order {
  readonly message: ImageOrder;
  state: State;
  text: string;
  readonly placedAt: number;
  reportedAt: number;
  lease?: Timer;
}

/** @returns whether a service's tasks stop only for a successor that can start. */
export const isImageFirst = (service: Service | undefined): boolean =>
  labelsOf(service)[skeinLabels.imageFirst.key] !== 'false';

const keyOf = (service: Service): string => `${service.id} ${versionOf(service)}`;

export class ImageOrders implements Disposable {
  readonly #clock: Clock;
  /** By node ID, and then by service and spec. BOUNDED by the leases, and by one spare for each service. */
  readonly #orders = new Map<string, Map<string, Order>>();
  readonly #listeners = new NodeListeners<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Orders the service's image, or renews the order. Call it again within `leaseMs.open`. */
  ask(nodeId: string, service: Service): OrderState {
    const key = keyOf(service);
    const known = this.#orders.get(nodeId)?.get(key);
    if (known?.state === State.FAILED && this.#clock.elapsed() - known.reportedAt > retryMs) this.#end(nodeId, key);
    const order = this.#place(nodeId, key, service, false);
    this.#clock.clearTimeout(order.lease);
    const lastsMs = order.state === State.READY ? leaseMs.ready : leaseMs.open;
    order.lease = this.#clock.setTimeout(() => this.#end(nodeId, key), lastsMs);
    return order;
  }

  /** @returns the state of the order that `ask` has placed, without renewing it. */
  peek(nodeId: string, service: Service): OrderState | undefined {
    return this.#orders.get(nodeId)?.get(keyOf(service));
  }

  /** Orders a spare image until disposal. */
  keep(nodeId: string, service: Service): Disposable & { readonly order: OrderState } {
    const key = `${keyOf(service)} spare`;
    return { order: this.#place(nodeId, key, service, true), [Symbol.dispose]: () => this.#end(nodeId, key) };
  }

  of(nodeId: string): ImageOrder[] {
    return [...(this.#orders.get(nodeId)?.values() ?? [])].map(({ message }) => message);
  }

  take(nodeId: string, reports: readonly ImageReport[]): void {
    const byId = new Map(reports.map((report) => [report.id, report]));
    for (const order of this.#orders.get(nodeId)?.values() ?? []) {
      const report = byId.get(order.message.id);
      if (!report) continue;
      if (report.state !== order.state) order.reportedAt = this.#clock.elapsed();
      order.state = report.state;
      order.text = checkedLine(report.text);
    }
  }

  /** Calls `listener` when a node's orders have changed. @returns a function that ends the calls. */
  onChange(nodeId: string, listener: () => void): () => void {
    return this.#listeners.add(nodeId, listener);
  }

  [Symbol.dispose](): void {
    for (const orders of this.#orders.values())
      for (const { lease } of orders.values()) this.#clock.clearTimeout(lease);
    this.#orders.clear();
  }

  #place(nodeId: string, key: string, service: Service, isSpare: boolean): Order {
    const orders = this.#orders.get(nodeId) ?? new Map<string, Order>();
    const known = orders.get(key);
    if (known) return known;
    const runtime = service.spec?.task?.runtime;
    const { image, imagePin, pullOptions, mounts = [] } = runtime?.case === 'container' ? runtime.value : { image: '' };
    // A template needs the task.
    const binds = mounts.filter(({ type, source }) => type === Mount_Type.BIND && !source.includes('{{'));
    const message = create(ImageOrderSchema, {
      id: newObjectId(),
      container: { image, imagePin, pullOptions, mounts: binds },
      isSpare,
      ...(!isSpare && { slotMounts: slotMountsOf(service.id, versionOf(service), service.spec) }),
    });
    const order = { message, state: State.FETCHING, text: '', placedAt: this.#clock.elapsed(), reportedAt: 0 };
    this.#orders.set(nodeId, orders.set(key, order));
    for (const listener of this.#listeners.of(nodeId)) listener();
    return order;
  }

  #end(nodeId: string, key: string): void {
    const orders = this.#orders.get(nodeId);
    this.#clock.clearTimeout(orders?.get(key)?.lease);
    if (!orders?.delete(key)) return;
    if (orders.size === 0) this.#orders.delete(nodeId);
    for (const listener of this.#listeners.of(nodeId)) listener();
  }
}
