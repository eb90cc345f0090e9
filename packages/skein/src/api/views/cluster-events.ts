/**
 * Publishes changes to the cluster's objects as `docker events` shows them (moby daemon/events.go:
 * generateClusterEvent).
 */
import type { EngineEvent } from '../../base/index.ts';
import type { Service } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability as Availability } from '../../base/swarmkit/gen/specs_pb.js';
import {
  NodeRole,
  NodeStatus_State as NodeState,
  ManagerStatus_Reachability as Reachability,
  UpdateStatus_UpdateState as UpdateState,
} from '../../base/swarmkit/gen/types_pb.js';
import type { Control } from '../../swarm/manager/control/types.ts';
import type { StoreEvent, TableName, Tables } from '../../swarm/store/types.ts';
import type { Engine } from '../types.ts';
import { volumeEvents } from './volume-events.ts';

type Attributes = Record<string, string>;

/** Publishes the store's changes on the event bus while this node is a manager. @returns a function that stops it. */
export function publishClusterEvents(engine: Engine): () => void {
  let followed: Control['store'] | undefined;
  let stop: () => void = () => {};
  const follow = (): void => {
    const store = engine.swarm.status().controlAvailable ? engine.swarm.control().store : undefined;
    if (store === followed) return;
    stop();
    followed = store;
    stop =
      store?.watchSettled((events) => {
        for (const event of events) {
          const message = clusterEvent(event);
          if (message !== undefined) engine.events.publish(message);
        }
        for (const each of store.view((tx) => volumeEvents(tx, events))) engine.events.publish(each);
      }) ?? (() => {});
  };
  follow();
  const unwatch = engine.swarm.onRoleChange(follow);
  return () => {
    unwatch();
    stop();
  };
}

const actions = { create: 'create', update: 'update', delete: 'remove' } as const;

/** @returns the event for a change; undefined for objects without events in Docker (tasks, the cluster). */
export function clusterEvent(event: StoreEvent): Omit<EngineEvent, 'timeNano'> | undefined {
  const attributes = attributesOf(event);
  if (attributes === undefined) return undefined;
  return {
    type: event.table,
    action: actions[event.action],
    actor: { id: event.object.id, attributes },
    scope: 'swarm',
  };
}

function attributesOf(event: StoreEvent): Attributes | undefined {
  switch (event.table) {
    case 'node':
      return nodeAttributes(event as StoreEvent<'node'>);
    case 'service':
      return serviceAttributes(event as StoreEvent<'service'>);
    case 'secret': {
      const { internal, spec } = (event as StoreEvent<'secret'>).object;
      return internal ? undefined : { name: spec?.annotations?.name ?? '' };
    }
    case 'network':
    case 'config':
      return { name: (event as StoreEvent<'network'>).object.spec?.annotations?.name ?? '' };
    default:
      return undefined;
  }
}

function nodeAttributes(event: StoreEvent<'node'>): Attributes {
  const { object, previous } = event;
  return {
    name: object.spec?.annotations?.name || (object.description?.hostname ?? ''),
    ...change(event, 'availability', ({ spec }) =>
      Availability[spec?.availability ?? Availability.ACTIVE].toLowerCase(),
    ),
    ...change(event, 'role', ({ role }) => NodeRole[role].toLowerCase()),
    ...change(event, 'state', ({ status }) => NodeState[status?.state ?? NodeState.UNKNOWN].toLowerCase()),
    ...(previous?.managerStatus && {
      ...change(event, 'leader', ({ managerStatus }) => managerStatus && String(managerStatus.leader)),
      ...change(
        event,
        'reachability',
        ({ managerStatus }) => managerStatus && Reachability[managerStatus.reachability].toLowerCase(),
      ),
    }),
  };
}

function serviceAttributes(event: StoreEvent<'service'>): Attributes {
  return {
    name: event.object.spec?.annotations?.name ?? '',
    ...change(event, 'image', imageOf),
    ...change(event, 'replicas', replicasOf),
    ...change(event, 'updatestate', updateStateOf),
  };
}

const imageOf = ({ spec }: Service): string | undefined =>
  spec?.task?.runtime.case === 'container' ? spec.task.runtime.value.image : undefined;
const replicasOf = ({ spec }: Service): string | undefined =>
  spec?.mode.case === 'replicated' ? spec.mode.value.replicas.toString() : undefined;
const updateStateOf = ({ updateStatus }: Service): string | undefined =>
  updateStatus && UpdateState[updateStatus.state].toLowerCase();

/** @returns `name.old` and `name.new` if an update has changed the value. */
function change<T extends TableName>(
  { action, object, previous }: StoreEvent<T>,
  name: string,
  read: (object: Tables[T]) => string | undefined,
): Attributes {
  if (action !== 'update' || previous === undefined) return {};
  const [before, after] = [read(previous), read(object)];
  if (before === after || after === undefined) return {};
  return { ...(before !== undefined && { [`${name}.old`]: before }), [`${name}.new`]: after };
}
