import { create, equals } from '@bufbuild/protobuf';
import { isPolicyLabel, stackLabel } from '../../../base/policy/index.ts';
import {
  type PolicyObject,
  PolicyObjectSchema,
  type PolicyRules,
  PolicyRulesSchema,
} from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Network, Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction, Store, StoreEvent } from '../../store/types.ts';
import { isProxyNetwork } from '../addresses/index.ts';
import { canBeGuarded, labelsOf, nameOf, networkIdsOf, rulesOf } from '../addresses/policy.ts';
import { isAlive, isDown, isOnNode } from '../model/tasks.ts';

/**
 * The policy labels that nodes get, computed once for all of them. Rules outlast a removed service or network until its
 * containers have stopped, which may take their whole grace period.
 */
export class PolicyFeed {
  readonly #store: Pick<Store, 'view'>;
  #rules = create(PolicyRulesSchema);
  #isStale = true;
  /** Whether some rules are only kept for tasks that have not stopped yet. */
  #awaitsTasks = false;

  constructor(store: Pick<Store, 'view'>) {
    this.#store = store;
  }

  /** Takes note of a commit. @returns whether the rules have changed, which wakes the stream of every node. */
  notice(events: readonly StoreEvent[]): boolean {
    if (!events.some((event) => this.#concerns(event))) return false;
    const before = this.#rules;
    this.#isStale = true;
    return this.current() !== before;
  }

  /** @returns the same object as long as the rules are the same. */
  current(): PolicyRules {
    if (!this.#isStale) return this.#rules;
    const rules = this.#store.view((tx) => this.#collect(tx));
    this.#isStale = false;
    if (!equals(PolicyRulesSchema, rules, this.#rules)) this.#rules = rules;
    return this.#rules;
  }

  #concerns({ table, action, object, previous }: StoreEvent): boolean {
    if (table === 'service' || table === 'network') return true;
    if (table === 'task') return this.#awaitsTasks && (action === 'delete' || !isAlive(object as Task));
    if (table !== 'node') return false;
    return this.#awaitsTasks || action !== 'update' || addressOf(object as Node) !== addressOf(previous as Node);
  }

  #collect(tx: ReadTransaction): PolicyRules {
    this.#awaitsTasks = false;
    const services = this.#services(tx);
    return create(PolicyRulesSchema, {
      services,
      networks: this.#networks(tx, new Set(services.flatMap(({ networkIds }) => networkIds))),
      nodeAddresses: tx.list('node').map(addressOf).filter(Boolean).sort(),
    });
  }

  #services(tx: ReadTransaction): PolicyObject[] {
    const runningTasks = (id: string) => tx.tasksByService(id).filter((task) => mayRun(tx, task));
    const present = tx
      .list('service')
      .filter(hasRules)
      .map((service) => {
        const wanted = new Set(networkIdsOf(service));
        // During an update, old tasks are still on the networks that the service has left.
        const all = wanted.union(new Set(runningTasks(service.id).flatMap(networksOf)));
        this.#awaitsTasks ||= all.size > wanted.size;
        return objectOf(service, [...all].sort());
      });
    const removed = this.#rules.services.filter(
      ({ id, name }) => tx.findByName('service', name) === undefined && runningTasks(id).length > 0,
    );
    this.#awaitsTasks ||= removed.length > 0;
    return [...present, ...removed];
  }

  #networks(tx: ReadTransaction, ofServices: ReadonlySet<string>): PolicyObject[] {
    const present = tx
      .list('network')
      .filter(canBeGuarded)
      .filter((network) => hasRules(network) || ofServices.has(network.id));
    const removed = this.#rules.networks.filter(
      ({ id }) =>
        tx.get('network', id) === undefined &&
        tx.list('task').some((task) => mayRun(tx, task) && networksOf(task).includes(id)),
    );
    this.#awaitsTasks ||= removed.length > 0;
    return [...present.map((network) => objectOf(network, [])), ...removed];
  }
}

function hasRules(object: Service | Network): boolean {
  const { from, egress } = rulesOf(object);
  return from !== undefined || egress !== undefined;
}

function objectOf(object: Service | Network, networkIds: string[]): PolicyObject {
  const labels = Object.entries(labelsOf(object)).filter(([key]) => key === stackLabel || isPolicyLabel(key));
  return create(PolicyObjectSchema, {
    id: object.id,
    name: nameOf(object),
    labels: Object.fromEntries(labels),
    networkIds,
  });
}

/** A node that is down gets no new rules, and may keep its tasks for a day. */
function mayRun(tx: ReadTransaction, task: Task): boolean {
  const node = tx.get('node', task.nodeId);
  return node !== undefined && !isDown(node) && isOnNode(task);
}

function networksOf(task: Task): string[] {
  return task.networks.flatMap(({ network }) =>
    network && canBeGuarded(network) && !isProxyNetwork(network) ? [network.id] : [],
  );
}

const addressOf = (node: Node | undefined): string => node?.status?.addr ?? '';
