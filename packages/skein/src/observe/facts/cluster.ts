/** The manager's facts about the cluster. */

import { Prefix } from '@skein/netlink';
import { releaseProblem, runsSkein } from '../../base/swarmkit/features.ts';
import type { Network, Node, Task } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../base/swarmkit/gen/specs_pb.js';
import {
  type IPAMConfig,
  ManagerStatus_Reachability,
  NodeRole,
  NodeStatus_State,
  type PortConfig,
  PortConfig_Protocol,
  TaskState,
} from '../../base/swarmkit/gen/types_pb.js';
import { plainAddress } from '../../net/links/index.ts';
import { bySearchOrder, type NetworkRank } from '../../net/sandbox/index.ts';
import type { Control } from '../../swarm/manager/control/types.ts';
import {
  exposedServices,
  isPlainByDefault,
  namesOfService,
  undeclaredWriters,
  unmountedVolumes,
} from '../../swarm/manager/index.ts';
import { webhookOf } from '../../swarm/manager/timeline/index.ts';
import { parseConstraints, satisfiesConstraints, skippedChecks } from '../../swarm/spec/index.ts';
import type { ClusterFacts, ScopedPortFacts } from '../model/facts.ts';
import { doubtfulVolumes, leftVolumes } from './left-volumes.ts';
import { placementOf } from './placement.ts';
import { replicasOf } from './replicas.ts';
import { scheduleFacts } from './schedules.ts';

/** How many IPv4 addresses of a network are in use. */
export type NetworkUsage = Pick<ClusterFacts['networks'][number], 'name' | 'addresses' | 'used'>;

export function clusterFacts(control: Pick<Control, 'store'>): ClusterFacts {
  return control.store.view((tx) => {
    const all = tx.list('task');
    const tasks = all.filter(isUsed);
    const held = new Map<string, Map<string, string[]>>();
    const hold = (networkId: string, cidr: string, holder: string): void => {
      const addresses = held.getOrInsertComputed(networkId, () => new Map<string, string[]>());
      const address = plainAddress(cidr);
      if (address.includes('.')) addresses.set(address, [...(addresses.get(address) ?? []), holder]);
    };
    const services = tx.list('service');
    for (const { endpoint, spec } of services) {
      for (const { networkId, addr } of endpoint?.virtualIps ?? [])
        hold(networkId, addr, `service ${spec?.annotations?.name}`);
    }
    for (const task of tasks)
      for (const { networkId, address } of endpointsOf(task)) hold(networkId, address, `task ${nameOf(task)}`);
    const nodes = tx.list('node');
    for (const { attachments, description } of nodes) {
      for (const { network, addresses } of attachments)
        for (const address of addresses) hold(network?.id ?? '', address, `load balancer of ${description?.hostname}`);
    }
    const byService = Map.groupBy(all, ({ serviceId }) => serviceId);
    const down = new Set(nodes.filter(({ status }) => status?.state === NodeStatus_State.DOWN).map(({ id }) => id));
    const replicas = new Map(
      services.map((each) => {
        const facts = replicasOf(each, byService.get(each.id) ?? [], down, Date.now());
        const isUnplaced = facts?.hasNoNode || facts?.wait?.kind === 'no-node';
        return [each.id, facts && isUnplaced ? { ...facts, placement: placementOf(each, nodes, tasks) } : facts];
      }),
    );
    const rankOf = ({ networkId }: { readonly networkId: string }): NetworkRank => {
      const { annotations, internal = false } = tx.get('network', networkId)?.spec ?? {};
      return { name: annotations?.name ?? '', priority: 0, isInternal: internal, gateways: 0, isOfSwarm: true };
    };
    const schedules = new Map(services.map((each) => [each.id, scheduleFacts(tx, each, Date.now())]));
    const dockerds = new Set(nodes.flatMap((node) => (runsSkein(node) ? [] : node.id)));
    const onDockerd = new Set(tasks.flatMap(({ nodeId, serviceId }) => (dockerds.has(nodeId) ? serviceId : [])));
    const webhookFailure = webhookOf(tx)?.failure;
    return {
      autolock: tx.list('cluster').some(({ spec }) => spec?.encryptionConfig?.autoLockManagers),
      ...(webhookFailure && { webhookFailure }),
      leftVolumes: leftVolumes(tx),
      unmountedVolumes: unmountedVolumes(tx),
      doubtfulVolumes: doubtfulVolumes(tx),
      undeclaredWriters: undeclaredWriters(tx),
      exposed: exposedServices(tx),
      isPlainByDefault: tx.list('cluster').some(isPlainByDefault),
      nodes: nodes.map(nodeFacts),
      services: services.map(({ id, spec, endpoint }) => ({
        id,
        replicas: replicas.get(id),
        schedule: schedules.get(id),
        skipped: skippedChecks(spec?.annotations?.labels ?? {}),
        scopedPorts: endpoint?.scopedPorts.map((port) => scopeFacts(port, nodes)),
        name: spec?.annotations?.name ?? '',
        aliases: (spec?.task?.networks ?? []).flatMap(({ aliases }) => aliases),
        names: namesOfService(spec).sort((a, b) => bySearchOrder(rankOf(a), rankOf(b))),
        ...(onDockerd.has(id) && { isOnDockerd: true }),
        virtualIps:
          endpoint?.virtualIps.map(({ networkId, addr }) => ({ networkId, address: plainAddress(addr) })) ?? [],
        stack: spec?.annotations?.labels['com.docker.stack.namespace'],
        networks: [
          ...new Set([
            ...(spec?.task?.networks ?? []).map(({ target }) => target),
            ...(endpoint?.virtualIps ?? []).map(({ networkId }) => networkId),
          ]),
        ],
      })),
      networks: tx
        .list('network')
        .filter(({ driverState }) => driverState?.name === 'overlay')
        .map((network) => networkFacts(network, held.get(network.id) ?? new Map())),
      tasks: tasks
        .filter(({ desiredState, nodeId }) => desiredState === TaskState.RUNNING && nodeId !== '')
        .map((task) => ({
          id: task.id,
          name: nameOf(task),
          nodeId: task.nodeId,
          running: task.status?.state === TaskState.RUNNING,
          endpoints: endpointsOf(task),
        })),
    };
  });
}

export const clusterNodes = ({ store }: Pick<Control, 'store'>): ClusterFacts['nodes'] =>
  store.view((tx) => tx.list('node').map(nodeFacts));

const nodeFacts = ({ id, description, status, role, spec, managerStatus }: Node): ClusterFacts['nodes'][number] => ({
  id,
  hostname: description?.hostname ?? '',
  address: status?.addr ?? '',
  manager: role === NodeRole.MANAGER,
  ready: status?.state === NodeStatus_State.READY,
  drained: spec?.availability === NodeSpec_Availability.DRAIN,
  ...(description?.engine && releaseProblem({ description }) && { outdated: description.engine.engineVersion }),
  ...(status?.clones.length && { clones: status.clones }),
  ...(status?.hostAnswers && { hostAnswers: true }),
  ...(status?.state === NodeStatus_State.READY &&
    status.unfit && { unfit: { subject: status.unfit.subject, remedy: status.unfit.remedy } }),
  ...(managerStatus && { reachable: managerStatus.reachability === ManagerStatus_Reachability.REACHABLE }),
});

function scopeFacts({ publishedPort, targetPort, protocol, scope }: PortConfig, nodes: Node[]): ScopedPortFacts {
  const constraints = parseConstraints(scope?.nodes ?? []);
  return {
    port: `${publishedPort || `auto-${targetPort}`}/${PortConfig_Protocol[protocol]?.toLowerCase()}`,
    addresses: scope?.addresses ?? [],
    constraints: scope?.nodes ?? [],
    nodeIds: nodes.filter((node) => satisfiesConstraints(node, constraints)).map(({ id }) => id),
  };
}

const isUsed = ({ status }: Task): boolean => (status?.state ?? TaskState.NEW) <= TaskState.RUNNING;

/** `web.1`, without the task's ID, as in `docker service ps`. */
function nameOf({ annotations, serviceAnnotations, slot, nodeId }: Task): string {
  if (!serviceAnnotations?.name) return annotations?.name ?? '';
  return `${serviceAnnotations.name}.${slot > 0n ? slot : nodeId}`;
}

const endpointsOf = ({ networks }: Task): { networkId: string; address: string }[] =>
  networks.flatMap(({ network, addresses }) =>
    addresses.slice(0, 1).map((address) => ({ networkId: network?.id ?? '', address: plainAddress(address) })),
  );

function networkFacts({ id, spec, ipam }: Network, held: ReadonlyMap<string, readonly string[]>) {
  const configs = ipam?.configs ?? [];
  const ranges = configs.filter(({ subnet }) => subnet.includes('.')).map(rangeOf);
  return {
    id,
    name: spec?.annotations?.name ?? '',
    subnets: configs.map(({ subnet }) => subnet),
    addresses: ranges.reduce((sum, { addresses }) => sum + addresses, 0),
    used: [...held.keys()].filter((address) => ranges.some(({ range }) => range.contains(address))).length,
    shared: [...held].filter(([, { length }]) => length > 1).map(([address, holders]) => ({ address, holders })),
  };
}

/** @returns the addresses that the manager hands out, which the user may have limited with `--ip-range`. */
function rangeOf({ subnet, range: chosen, gateway }: IPAMConfig): { range: Prefix; addresses: number } {
  const [whole, range] = [Prefix.parse(subnet), Prefix.parse(chosen || subnet)];
  const reserved = [whole.network, whole.broadcast, gateway].filter((address) => address && range.contains(address));
  return { range, addresses: Number(range.size) - reserved.length };
}
