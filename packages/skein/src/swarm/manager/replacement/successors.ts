import { type Clock, hasFeature } from '../../../base/index.ts';
import { ImageReport_State as State } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import type { TaskSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { AddressBook, overlayNetworks, type Quarantine } from '../addresses/index.ts';
import { nodeName } from '../data/claims.ts';
import { isMovable } from '../data/data.ts';
import { volumesOf } from '../data/homes.ts';
import { unheardNodes } from '../data/roll-call.ts';
import { isRestarting } from '../model/sessions.ts';
import { isJob, isServing, isUpdating, isWanted, templateOf, versionOf } from '../model/tasks.ts';
import { nextTask } from '../placement/planned.ts';
import { forecast, type Question } from './forecast.ts';
import { type ImageOrders, isImageFirst, leaseMs } from './image-orders.ts';

/** After this many nodes have failed to fetch an image, no further one tries. */
const maximumFailures = 3;
/**
 * How long no node may fit before the task's replacement is refused. A deployment may be about to make room, and nodes
 * return from an election or a restart.
 */
const patienceMs = { calm: 5_000, unsettled: 60_000 } as const;
/** A node reports its progress each second. */
const silentMs = 2_000;
const pollMs = { least: 25, most: 500 } as const;

export type Readiness =
  /** The task may stop. Without a node, nothing was prepared. */
  | { readonly is: 'ready'; readonly nodeId?: string | undefined }
  /** Ask again after `againMs`. The text is '' while the wait is too short to tell. */
  | { readonly is: 'waiting'; readonly text: string; readonly againMs: number }
  | { readonly is: 'refused'; readonly text: string; readonly lacks: 'image' | 'node' };

export interface Wishes {
  /** The successor has to go to another node, because this one is being emptied. */
  readonly leaves?: boolean;
  /** This node is the best, if it fits. */
  readonly preferred?: string | undefined;
}

interface Plan {
  readonly specVersion: bigint;
  askedAt: number;
  oldId: string;
  /** With the node that was forecast for it. */
  next?: Task | undefined;
  stuckAt?: number | undefined;
}

/** Prepares the successors of running tasks. Callers ask again and again, until the answer is final. */
export class Successors {
  readonly #clock: Clock;
  readonly #orders: ImageOrders;
  readonly #quarantine: Quarantine;
  /** By slot, so that a restart of the old task keeps the node that pulls. BOUNDED by `leaseMs.open`. */
  readonly #plans = new Map<string, Plan>();

  constructor(clock: Clock, orders: ImageOrders, quarantine: Quarantine) {
    this.#clock = clock;
    this.#orders = orders;
    this.#quarantine = quarantine;
  }

  /** @returns whether `old` may stop, because its successor can start. */
  prepare(tx: ReadTransaction, stored: Service, old: Task, { leaves = false, preferred }: Wishes = {}): Readiness {
    if (!this.#guards(tx, stored, old)) return { is: 'ready' };
    const service = templateOf(stored, old);
    const plan = this.#planOf(service, old);
    const planned = [...this.#plans.values()].flatMap(({ oldId, next }) => {
      const other = tx.get('task', oldId);
      return next && oldId !== old.id && other && isWanted(other) ? next : [];
    });
    const book = new AddressBook(tx, this.#quarantine);
    const question: Question = { tx, book, service, old, planned, now: this.#clock.date() };
    const mayTake = ({ id }: Node): boolean => (isMovable(service) ? !leaves || id !== old.nodeId : id === old.nodeId);
    const nodes = tx.list('node').filter(mayTake);
    const stateOn = ({ id }: Node) => this.#orders.peek(id, service)?.state;
    const failed = nodes.filter((node) => stateOn(node) === State.FAILED);
    const [failure] = failed.map(({ id }) => this.fetch(tx, stored, old, id));
    const isUsable = (node: Node): boolean =>
      stateOn(node) === State.READY || (stateOn(node) !== State.FAILED && failed.length < maximumFailures);
    // The choice stays while it fits, although the loads change. A forecast about volumes has to see all nodes.
    const chosen = nodes.filter((node) => node.id === (plan.next?.preparedNode ?? preferred) && isUsable(node));
    const kept =
      chosen.length > 0 && !mountsVolumes(tx, service, old) ? forecast(question, chosen, isUsable) : undefined;
    const place = kept && 'node' in kept ? kept : forecast(question, nodes, isUsable);
    if ('reason' in place) {
      plan.next = undefined;
      if (mayCureNode(tx, service, old)) return { is: 'ready' };
      const isUnsettled = planned.length > 0 || nodes.some(isOnItsWayBack) || unheardNodes(tx).length > 0;
      return (
        failure ?? this.#stuck(plan, place.reason, isUnsettled ? patienceMs.unsettled : leaves ? 0 : patienceMs.calm)
      );
    }
    plan.next = { ...nextTask(tx, service, old.slot, question.now), preparedNode: place.node.id };
    plan.stuckAt = undefined;
    return this.fetch(tx, stored, old, place.node.id);
  }

  /** Like `prepare`, for a successor whose node is known. */
  fetch(tx: ReadTransaction, stored: Service, old: Task, nodeId: string): Readiness {
    const node = tx.get('node', nodeId);
    if (!this.#guards(tx, stored, old) || !node || !hasFeature(node, 'image-orders')) return { is: 'ready' };
    const service = templateOf(stored, old);
    if (nodeId === old.nodeId && mayCureNode(tx, service, old)) return { is: 'ready' };
    this.#planOf(service, old);
    const { state, text, placedAt } = this.#orders.ask(nodeId, service);
    const name = nodeName(tx, nodeId);
    if (state === State.READY) return { is: 'ready', nodeId };
    if (state === State.FAILED) return { is: 'refused', text: `${name}: ${text}`, lacks: 'image' };
    // Most nodes have the image already, and answer at once.
    const ageMs = this.#clock.elapsed() - placedAt;
    const againMs = Math.min(Math.max(ageMs / 4, pollMs.least), pollMs.most);
    return {
      is: 'waiting',
      text: text ? `${name} is ${text}` : ageMs < silentMs ? '' : `${name} has not answered`,
      againMs,
    };
  }

  hasFreeAddresses(tx: ReadTransaction, tasks: readonly Task[]): boolean {
    const book = new AddressBook(tx, this.#quarantine);
    return tasks.flatMap(overlayNetworks).every(({ id }) => {
      const network = tx.get('network', id);
      return network === undefined || book.free(network) > 0n;
    });
  }

  /** @returns whether an update has begun to prepare this slot. */
  #isUpdateWaiting(service: Service, task: Task): boolean {
    const plan = this.#plans.get(slotOf(task));
    const isCurrent = plan?.specVersion === versionOf(service) && this.#clock.elapsed() - plan.askedAt <= leaseMs.open;
    return isUpdating(service) && isCurrent;
  }

  /** A task that does not serve has nothing to lose, unless it is the restart of one that did. */
  #guards(tx: ReadTransaction, service: Service, task: Task): boolean {
    const isLost =
      task.nodeId !== '' &&
      (tx.get('node', task.nodeId)?.status?.state ?? NodeStatus_State.DOWN) === NodeStatus_State.DOWN;
    const matters = isServing(task) || (isWanted(task) && this.#isUpdateWaiting(service, task));
    return matters && !isLost && !isJob(service) && isImageFirst(service);
  }

  #planOf(service: Service, old: Task): Plan {
    const now = this.#clock.elapsed();
    for (const [id, { askedAt }] of this.#plans) if (now - askedAt > leaseMs.open) this.#plans.delete(id);
    const [known, version] = [this.#plans.get(slotOf(old)), versionOf(service)];
    const plan = known?.specVersion === version ? known : { specVersion: version, askedAt: now, oldId: old.id };
    this.#plans.set(slotOf(old), Object.assign(plan, { askedAt: now, oldId: old.id }));
    return plan;
  }

  #stuck(plan: Plan, text: string, patience: number): Readiness {
    plan.stuckAt ??= this.#clock.elapsed();
    const ageMs = this.#clock.elapsed() - plan.stuckAt;
    if (ageMs >= patience) return { is: 'refused', text, lacks: 'node' };
    // The allocator may be about to give the service its addresses.
    return ageMs < pollMs.most
      ? { is: 'waiting', text: '', againMs: pollMs.most / 5 }
      : { is: 'waiting', text, againMs: pollMs.most };
  }
}

const slotOf = ({ serviceId, slot, nodeId }: Task): string => `${serviceId} ${slot || nodeId}`;

const mountsVolumes = (tx: ReadTransaction, service: Service, { slot }: Task): boolean =>
  volumesOf(tx, { service, slot, spec: service.spec?.task }).length > 0;

/**
 * A task can take so much memory or so many threads that its node starts no other. The doctor then advises a limit,
 * whose update has to stop the task first. The node has the image, unless the update changes that too.
 */
function mayCureNode(tx: ReadTransaction, { spec }: Service, old: Task): boolean {
  if (!tx.get('node', old.nodeId)?.status?.unfit) return false;
  const [before, after] = [demandsOf(old.spec), demandsOf(spec?.task)];
  return before.image === after.image && (before.memory !== after.memory || before.pids !== after.pids);
}

function demandsOf(spec: TaskSpec | undefined): { image: string; memory: bigint; pids: bigint } {
  const { image = '', pidsLimit = 0n } = spec?.runtime.case === 'container' ? spec.runtime.value : {};
  return { image, memory: spec?.resources?.limits?.memoryBytes ?? 0n, pids: pidsLimit };
}

function isOnItsWayBack(node: Node): boolean {
  const state = node.status?.state;
  return state !== NodeStatus_State.DOWN && (state !== NodeStatus_State.READY || isRestarting(node));
}
