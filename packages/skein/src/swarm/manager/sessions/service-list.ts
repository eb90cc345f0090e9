/** The service list that nodes get (docs/adr/0032-waiting-connections.md), computed once for all of them. */

import { create, equals } from '@bufbuild/protobuf';
import { defaultWaitMs, extendedWaitMs, parseWait, skeinLabels } from '../../../base/labels/index.ts';
import { stackLabel } from '../../../base/policy/index.ts';
import {
  type ListedService,
  ListedServiceSchema,
  type ServiceListChange,
  ServiceListChangeSchema,
} from '../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Node, Service, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { type PortConfig, PortConfig_Protocol, PortConfig_PublishMode } from '../../../base/swarmkit/gen/types_pb.js';
import { readScopes } from '../../spec/index.ts';
import type { ReadTransaction, Store, StoreEvent } from '../../store/types.ts';
import { labelsOf, nameOf } from '../addresses/policy.ts';
import { attachmentConfigs } from '../addresses/services.ts';
import { aliasesOn } from '../model/service-names.ts';
import { isJob, isServing } from '../model/tasks.ts';
import type { EndedTasks } from './ended-tasks.ts';
import { expectsTask } from './expected-task.ts';

/** Never changed: a change makes a new one, which shares the other services. */
export interface ServiceList {
  readonly services: ReadonlyMap<string, ListedService>;
  readonly endedTasks: EndedTasks['listed'];
}

export class ServiceListFeed {
  readonly #store: Pick<Store, 'view'>;
  readonly #ended: EndedTasks;
  #current: ServiceList;

  constructor(store: Pick<Store, 'view'>, ended: EndedTasks) {
    this.#store = store;
    this.#ended = ended;
    const all = store.view((tx) => tx.list('service').map((service) => listed(tx, service)));
    this.#current = { services: new Map(all.map((service) => [service.id, service])), endedTasks: ended.listed };
  }

  get current(): ServiceList {
    return this.#current;
  }

  /** Takes note of a commit. @returns whether the list has changed, which wakes the stream of every node. */
  notice(events: readonly StoreEvent[]): boolean {
    const before = this.#current;
    let changed: Map<string, ListedService> | undefined;
    this.#store.view((tx) => {
      for (const id of new Set(events.flatMap((event) => concernedBy(tx, event)))) {
        const service = tx.get('service', id);
        const [old, next] = [before.services.get(id), service && listed(tx, service)];
        if (old && next ? equals(ListedServiceSchema, old, next) : old === next) continue;
        changed ??= new Map(before.services);
        if (next) changed.set(id, next);
        else changed.delete(id);
      }
    });
    this.#ended.notice(events);
    if (changed === undefined && this.#ended.listed === before.endedTasks) return false;
    this.#current = { services: changed ?? before.services, endedTasks: this.#ended.listed };
    return true;
  }
}

/** @param sent what the node has. Without it, the result is the whole list. */
export function changeOf({ services, endedTasks }: ServiceList, sent?: ServiceList): ServiceListChange {
  return create(ServiceListChangeSchema, {
    services: [...services.values()].filter((service) => sent?.services.get(service.id) !== service),
    removedIds: [...(sent?.services.keys() ?? [])].filter((id) => !services.has(id)),
    endedTasks: [...endedTasks.keys()],
    endedIds: Object.fromEntries(endedTasks),
  });
}

/** @returns IDs of services. */
function concernedBy(tx: ReadTransaction, { table, object, previous }: StoreEvent): string[] {
  if (table === 'service') return [object.id];
  if (table === 'task') return [(object as Task).serviceId];
  if (table !== 'node' || (object as Node).status?.state === (previous as Node | undefined)?.status?.state) return [];
  return tx.tasksByNode(object.id).map(({ serviceId }) => serviceId);
}

function listed(tx: ReadTransaction, service: Service): ListedService {
  const wanted = parseWait(labelsOf(service)[skeinLabels.wait.key] ?? '');
  const waitMs = isJob(service) ? 0 : (wanted ?? defaultWaitMs);
  const virtualIps = Map.groupBy(service.endpoint?.virtualIps ?? [], ({ networkId }) => networkId);
  const networkIds = new Set([...virtualIps.keys(), ...attachmentConfigs(service.spec).map(({ target }) => target)]);
  const networks = [...networkIds].map((id) => {
    const isIngress = tx.get('network', id)?.spec?.ingress ?? false;
    return {
      id,
      isIngress,
      virtualIps: (virtualIps.get(id) ?? []).map(({ addr }) => addr.split('/')[0] ?? ''),
      aliases: attachmentConfigs(service.spec).flatMap(({ target, aliases }) =>
        target === id ? aliasesOn(id, aliases, service.spec?.annotations) : [],
      ),
      ports: isIngress ? meshPorts(service) : [],
    };
  });
  const { id } = service;
  const isExpected = waitMs > 0 && expectsTask(tx, id);
  const isExtended = isExpected && wanted === undefined && !tx.tasksByService(id).some(isServing);
  return create(ListedServiceSchema, {
    ...{ id, name: nameOf(service), networks, waitMs, stack: labelsOf(service)[stackLabel] ?? '' },
    expectsTask: isExpected,
    longestWaitMs: isExtended ? extendedWaitMs : 0,
  });
}

function meshPorts(service: Service): PortConfig[] {
  const { ports = [], scopedPorts = [], spec } = service.endpoint ?? {};
  // Earlier releases stored the labels without applying them. Such a port must not open everywhere.
  const hasHiddenScope = readScopes(labelsOf(service), spec?.ports ?? []).ports.some(({ scope }) => scope);
  return [...(hasHiddenScope ? [] : ports), ...scopedPorts].filter(
    ({ protocol, publishMode }) =>
      protocol === PortConfig_Protocol.TCP && publishMode === PortConfig_PublishMode.INGRESS,
  );
}
