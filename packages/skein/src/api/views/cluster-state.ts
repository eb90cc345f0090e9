/** The event `cluster` of /skein/live: what exists, in a few words each. */

import { timestampMs } from '@bufbuild/protobuf/wkt';
import { type Rule, readLabels } from '../../base/policy/index.ts';
import type { Network, Node, Service, Task } from '../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../base/swarmkit/gen/specs_pb.js';
import {
  type ManagerStatus,
  ManagerStatus_Reachability,
  type NodeDescription,
  NodeRole,
  NodeStatus_State,
  type PortConfig,
  PortConfig_PublishMode,
  TaskState,
} from '../../base/swarmkit/gen/types_pb.js';
import type { ClusterState, PolicyLabels } from '../../observe/traffic/types.ts';
import { labelsOf, nameOf } from '../../swarm/manager/index.ts';
import { allPorts } from '../../swarm/spec/index.ts';
import type { Engine } from '../types.ts';
import { serviceStatus } from './service-status.ts';

const stackLabel = 'com.docker.stack.namespace';
const containerLabels = { service: 'com.docker.swarm.service.name', task: 'com.docker.swarm.task.id' } as const;

const hostIsDown = 'its host is down';
const endedPerService = 3;

export async function clusterState(engine: Engine): Promise<ClusterState> {
  return engine.swarm.status().controlAvailable ? ofCluster(engine) : await ofHost(engine);
}

function ofCluster({ swarm }: Engine): ClusterState {
  return swarm.control().store.view((transaction) => {
    const hosts = new Map(transaction.list('node').map((node) => [node.id, node.description?.hostname ?? node.id]));
    const networks = new Map(
      transaction.list('network').map((network) => [network.id, network.spec?.annotations?.name ?? network.id]),
    );
    const nodes = transaction.list('node');
    const down = new Set(nodes.filter(isDown).map(({ id }) => id));
    const present = new Set(nodes.filter(({ id }) => !down.has(id)).map(({ id }) => hosts.get(id)));
    // A host that has left the swarm and joined again has ended the tasks of its former node.
    const isFormer = (nodeId: string): boolean => down.has(nodeId) && present.has(hosts.get(nodeId));
    const tasks = transaction
      .list('task')
      .filter(({ serviceId, nodeId }) => serviceId !== '' && !isFormer(nodeId))
      .map((task) => (down.has(task.nodeId) ? lost(task) : task));
    const byService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
    const placeOf = ({ id, serviceAnnotations, slot, nodeId }: Task) => ({
      id,
      name: `${serviceAnnotations?.name}.${slot > 0n ? slot : nodeId}`,
      service: serviceAnnotations?.name ?? '',
      node: hosts.get(nodeId) ?? '',
    });
    return {
      manager: true,
      nodes: transaction.list('node').map(({ id, description, role, status, spec, managerStatus }) => ({
        id,
        hostname: description?.hostname ?? '',
        manager: role === NodeRole.MANAGER,
        state: (NodeStatus_State[status?.state ?? 0] ?? 'unknown').toLowerCase(),
        availability: (NodeSpec_Availability[spec?.availability ?? 0] ?? 'active').toLowerCase(),
        address: status?.addr ?? '',
        ...(managerStatus && { managerStatus: managerText(managerStatus) }),
        ...sizeOf(description),
        ...(status?.state === NodeStatus_State.READY && status.unfit && { unfit: status.unfit.subject }),
      })),
      services: transaction.list('service').map((service) => {
        const own = byService.get(service.id) ?? [];
        const { RunningTasks: running, DesiredTasks: wanted } = serviceStatus(service, own);
        const job = service.spec?.mode.case?.endsWith('Job') === true;
        const problem = running < wanted && !job ? lastError(own) : '';
        return {
          id: service.id,
          ...namesOf(service, networks),
          running,
          wanted,
          ...containerOf(service),
          ...(job && { job }),
          ...(problem && { problem }),
          ...policyFieldOf('service', service),
        };
      }),
      tasks: tasks.filter(isCurrent).map((task) => ({
        ...placeOf(task),
        state: stateOf(task),
        message: task.status?.err || (stateOf(task) === 'running' ? '' : (task.status?.message ?? '')),
      })),
      ended: [...byService.values()]
        .flatMap((own) => own.filter(hasFailed).sort(latestFirst).slice(0, endedPerService))
        .sort(latestFirst)
        .map((task) => ({ ...placeOf(task), at: changedAt(task), message: task.status?.err ?? '' })),
      networks: transaction.list('network').map((network) => ({
        id: network.id,
        name: nameOf(network),
        subnets: (network.ipam?.configs ?? []).map(({ subnet }) => subnet),
        ...policyFieldOf('network', network),
      })),
    };
  });
}

function policyFieldOf(kind: 'service' | 'network', object: Service | Network): { policy?: PolicyLabels } {
  const { from, egress } = readLabels(kind, nameOf(object), labelsOf(object)).rules;
  const mode = (from ?? egress)?.mode;
  const items = ({ entries }: Rule): string[] => entries.map(({ text }) => text);
  if (mode === undefined) return {};
  return {
    policy: {
      mode,
      ...(from && !from.implied && { from: items(from) }),
      ...(egress && !egress.implied && { egress: items(egress) }),
    },
  };
}

const nanoCpusPerCpu = 1e9;

function sizeOf(description: NodeDescription | undefined): { cpus?: number; memoryBytes?: number } {
  const { resources } = description ?? {};
  return resources
    ? { cpus: Number(resources.nanoCpus) / nanoCpusPerCpu, memoryBytes: Number(resources.memoryBytes) }
    : {};
}

function containerOf({ spec }: Service) {
  const { runtime, resources } = spec?.task ?? {};
  const { nanoCpus = 0n, memoryBytes = 0n } = resources?.limits ?? {};
  return {
    ...(runtime?.case === 'container' && { image: runtime.value.image }),
    ...limitsOf(Number(nanoCpus), Number(memoryBytes)),
  };
}

/** A limit of 0 is none. */
function limitsOf(nanoCpus: number, memoryBytes: number): Pick<ClusterState['services'][number], 'limits'> {
  const limits = { ...(nanoCpus > 0 && { cpus: nanoCpus / nanoCpusPerCpu }), ...(memoryBytes > 0 && { memoryBytes }) };
  return nanoCpus > 0 || memoryBytes > 0 ? { limits } : {};
}

function managerText({ leader, reachability }: ManagerStatus): string {
  if (leader) return 'leader';
  return reachability === ManagerStatus_Reachability.REACHABLE ? 'reachable' : 'unreachable';
}

function namesOf({ spec, endpoint }: Service, networks: ReadonlyMap<string, string>) {
  const ports = allPorts(endpoint);
  const attached = (spec?.task?.networks ?? []).map(({ target }) => networks.get(target) ?? target);
  return {
    name: spec?.annotations?.name ?? '',
    stack: spec?.annotations?.labels[stackLabel] ?? '',
    networks: [...new Set(attached)],
    ports: ports.map(portText),
    // Those that every node opens.
    meshPorts: (endpoint?.ports ?? [])
      .filter(({ publishMode }) => publishMode === PortConfig_PublishMode.INGRESS)
      .map(portText),
  };
}

const portText = ({ publishedPort, protocol }: PortConfig): string =>
  `${publishedPort}/${['tcp', 'udp', 'sctp'][protocol] ?? 'tcp'}`;

const isDown = ({ status }: Node): boolean => status?.state === NodeStatus_State.DOWN;

/** A task keeps its last state when its host dies. @returns it as a failed one, unless it had ended before. */
function lost(task: Task): Task {
  const { status } = task;
  if (status === undefined || status.state > TaskState.RUNNING) return task;
  return { ...task, status: { ...status, state: TaskState.FAILED, err: hostIsDown } };
}

/** @returns the error of the task that was created last, of those with an error. */
function lastError(tasks: readonly Task[]): string {
  // Its replacement may have no suitable node, which is only a consequence.
  if (tasks.some(({ status, desiredState }) => status?.err === hostIsDown && desiredState <= TaskState.RUNNING))
    return hostIsDown;
  const created = ({ meta }: Task): bigint => meta?.createdAt?.seconds ?? 0n;
  const failed = tasks.filter(({ status }) => status?.err);
  return failed.toSorted((left, right) => Number(created(right) - created(left)))[0]?.status?.err ?? '';
}

/** Nobody knows whether the task of a lost host has ended. */
const hasFailed = ({ status }: Task): boolean =>
  status !== undefined && status.state > TaskState.RUNNING && status.err !== '' && status.err !== hostIsDown;

const changedAt = ({ status }: Task): number => (status?.timestamp ? timestampMs(status.timestamp) : 0);
const latestFirst = (left: Task, right: Task): number => changedAt(right) - changedAt(left);

/** Tasks that run or should run. The history of a slot is left out. */
const isCurrent = ({ desiredState, status }: Task): boolean =>
  desiredState <= TaskState.RUNNING || (status?.state ?? 0) <= TaskState.RUNNING;

function stateOf({ status, desiredState }: Task): ClusterState['tasks'][number]['state'] {
  const state = status?.state ?? TaskState.NEW;
  if (state > TaskState.RUNNING) return 'failed';
  // The tasks of a job should complete.
  if (desiredState > TaskState.COMPLETE) return 'stopping';
  return state === TaskState.RUNNING ? 'running' : 'starting';
}

/** A worker knows its own tasks only. */
async function ofHost({ host, runtime, networking, swarm }: Engine): Promise<ClusterState> {
  const running = (await runtime.list()).filter(({ State }) => State.Running);
  const tasks = running.flatMap(({ Config, Name }) => {
    const service = Config.Labels?.[containerLabels.service];
    const id = Config.Labels?.[containerLabels.task] ?? '';
    if (service === undefined) return [];
    const name = Name.replace(/^\//, '').replace(/\.[0-9a-z]{25}$/, '');
    return [{ id, name, service, node: host.hostname, state: 'running' as const, message: '' }];
  });
  const groups = Map.groupBy(tasks, ({ service }) => service);
  const { nodeId, nodeAddress, description } = swarm.status();
  return {
    manager: false,
    nodes: [
      {
        id: nodeId,
        hostname: host.hostname,
        manager: false,
        state: 'ready',
        availability: 'active',
        address: nodeAddress,
        ...sizeOf(description),
      },
    ],
    services: [...groups].map(([name, { length }]) => {
      const container = running.find(({ Config }) => Config.Labels?.[containerLabels.service] === name);
      const { NanoCpus = 0, Memory = 0 } = container?.HostConfig ?? {};
      const details = {
        ...(container && { image: container.Config.Image }),
        ...limitsOf(Number(NanoCpus), Number(Memory)),
      };
      return { id: name, name, stack: '', running: length, wanted: length, networks: [], ports: [], ...details };
    }),
    tasks,
    networks: networking.networks().map(({ network: { id, name, subnets } }) => {
      return { id, name, subnets: subnets.map(({ subnet }) => subnet) };
    }),
  };
}
