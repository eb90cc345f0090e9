/** Looks up names in the manager's store. */

import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeStatus_State, TaskState } from '../../base/swarmkit/gen/types_pb.js';
import { plainAddress } from '../../net/links/index.ts';
import type { Control } from '../../swarm/manager/control/types.ts';
import type { KnownName } from '../model/trace.ts';

export interface KnownTask {
  /** `web.1` */
  readonly name: string;
  readonly service: string;
  readonly containerId: string;
  readonly nodeId: string;
}

export interface Catalog {
  /** Names of services and tasks that should run. */
  readonly names: readonly string[];
  readonly tasks: readonly KnownTask[];
  find(name: string): KnownName | undefined;
}

export function readCatalog({ store }: Pick<Control, 'store'>): Catalog {
  return store.view((transaction) => {
    const services = transaction.list('service');
    const nodes = new Map(transaction.list('node').map((node) => [node.id, node.description?.hostname ?? node.id]));
    const ready = new Set(
      transaction.list('node').flatMap(({ id, status }) => (status?.state === NodeStatus_State.READY ? id : [])),
    );
    const networks = new Map(transaction.list('network').map(({ id, spec }) => [id, spec?.annotations?.name ?? id]));
    // Tasks of a dead node stay `RUNNING`, also after others have replaced them.
    const running = transaction.list('task').filter(({ status, desiredState, serviceId }) => {
      return serviceId !== '' && status?.state === TaskState.RUNNING && desiredState < TaskState.SHUTDOWN;
    });
    const nameOf = (task: Task): string => {
      const service = task.serviceAnnotations?.name ?? '';
      return `${service}.${task.slot > 0n ? task.slot : task.nodeId}`;
    };
    const livingFirst = running.toSorted(
      (left, right) => Number(ready.has(right.nodeId)) - Number(ready.has(left.nodeId)),
    );
    const tasks = livingFirst.map((task): KnownTask => {
      const containerId = task.status?.container?.containerId ?? '';
      return { name: nameOf(task), service: task.serviceAnnotations?.name ?? '', containerId, nodeId: task.nodeId };
    });
    const known = services.map((service): KnownName => {
      const { name = '' } = service.spec?.annotations ?? {};
      const own = running.filter(({ serviceId }) => serviceId === service.id);
      const wanted = service.spec?.task?.networks ?? [];
      const virtualIps = new Map(service.endpoint?.virtualIps.map((each) => [each.networkId, plainAddress(each.addr)]));
      const ids = new Set([...wanted.map(({ target }) => target), ...virtualIps.keys()]);
      return {
        kind: 'service',
        name,
        networks: [...ids]
          .filter((id) => networks.get(id) !== 'ingress')
          .map((id) => ({ id, name: networks.get(id) ?? id, virtualIp: virtualIps.get(id) ?? '' })),
        tasks: own.map((task) => ({
          name: nameOf(task),
          node: nodes.get(task.nodeId) ?? task.nodeId,
          addresses: task.networks.flatMap(({ addresses }) => addresses.map(plainAddress)),
        })),
      };
    });
    return {
      names: [...services.flatMap(({ spec }) => spec?.annotations?.name ?? []), ...tasks.map(({ name }) => name)],
      tasks,
      find: (name) => known.find((each) => each.name === name),
    };
  });
}
