import type { Refusal } from '../../../base/containers/task-waits.ts';
import {
  allowDevices,
  allowPrivileges,
  allowsPrivileges,
  devicesLabel,
  type HostAccess,
  hostAccessOf,
  privilegedLabel,
  refusedDevice,
  refusedOption,
} from '../../../base/index.ts';
import { hasPlugin } from '../../../base/swarmkit/features.ts';
import type { Network, Node, Task } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeSpec_Availability } from '../../../base/swarmkit/gen/specs_pb.js';
import { NodeStatus_State, type Platform, type PluginDescription } from '../../../base/swarmkit/gen/types_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { type AddressBook, attachedNetworks, knowsSubnet, overlayNetworks } from '../addresses/index.ts';
import { pluginIn } from '../data/data.ts';
import { meetsNeed, needs } from '../data/needs.ts';
import { isRestarting } from '../model/sessions.ts';
import { isAttachment, satisfiesPlacement } from '../model/tasks.ts';
import { genericAmounts, type NodeLoad } from './node-load.ts';

/** The data that filters can use besides the node. */
export interface FilterContext {
  readonly tx: ReadTransaction;
  readonly book?: AddressBook | undefined;
}

/** A condition that a node must meet to get a task. */
export interface Filter {
  readonly name: Refusal['filter'];
  passes(task: Task, load: NodeLoad, context: FilterContext): boolean;
  /** @param example one of the rejected nodes. */
  about?(example: Node): Pick<Refusal, 'subject' | 'detail'>;
}

export const refusalBy = (filter: Filter, count: number, example: Node): Refusal => ({
  filter: filter.name,
  count,
  ...filter.about?.(example),
});

/** Availability is about the tasks of services. A node's own containers attach to networks regardless. */
export const availableFilter: Filter = {
  name: 'availability',
  passes: (task, { node }) =>
    node.status?.state === NodeStatus_State.READY &&
    !isRestarting(node) &&
    (isAttachment(task) ||
      ((node.spec?.availability ?? 0) === NodeSpec_Availability.ACTIVE && !node.status.vacatedUntilMs)),
};

/** Not in swarmkit. */
export const addressFilter: Filter = {
  name: 'address',
  passes: (task, load, context) => fullNetwork(task, load, context) === undefined,
};

/** Not in swarmkit. */
export const fitFilter: Filter = {
  name: 'fitness',
  passes: (task, { node }) => isAttachment(task) || node.status?.unfit === undefined,
  about: ({ description, status }) => ({ subject: description?.hostname ?? '', detail: status?.unfit?.subject ?? '' }),
};

export const hostPortFilter: Filter = {
  name: 'host-port',
  passes: (task, load) => load.hasPortsFor(task),
};

/** Not in swarmkit. */
function accessFilter(
  setting: string,
  remedy: string,
  allows: (plugins: readonly PluginDescription[], access: HostAccess) => boolean,
): Filter {
  return {
    name: 'access',
    about: () => ({ subject: setting, detail: remedy }),
    passes: ({ spec }, { node }) => {
      try {
        const labels = spec?.runtime.case === 'container' ? spec.runtime.value.labels : {};
        return allows(node.description?.engine?.plugins ?? [], hostAccessOf(labels));
      } catch {
        // Another manager may have stored an invalid label. The node fails the task with the reason.
        return true;
      }
    },
  };
}

/** The filters in the order in which they apply (swarmkit manager/scheduler/{pipeline,filter}.go). */
export const filters: readonly Filter[] = [
  availableFilter,
  { name: 'resources', passes: hasResources },
  { name: 'plugin', passes: hasPlugins },
  { name: 'constraints', passes: (task, { node }) => satisfiesPlacement(node, task.spec) },
  { name: 'platform', passes: hasPlatform },
  // Not in swarmkit.
  ...needs.map(
    (need): Filter => ({
      name: 'feature',
      about: () => ({ subject: need.setting, detail: need.remedy }),
      passes: (task, { node }, { tx }) => meetsNeed(tx, task, node, need),
    }),
  ),
  accessFilter(
    privilegedLabel,
    allowPrivileges,
    (plugins, { isPrivileged }) => !isPrivileged || allowsPrivileges(plugins),
  ),
  accessFilter(`a device of ${devicesLabel}`, allowDevices, (plugins, access) => !refusedDevice(plugins, access)),
  accessFilter(
    'a key such as pid or runtime',
    'look at "service-privileged" and "runtimes" in daemon.json there',
    (plugins, { options }) => !refusedOption(plugins, options),
  ),
  hostPortFilter,
  {
    name: 'max-replicas',
    passes: (task, load) => {
      const limit = task.spec?.placement?.maxReplicas ?? 0n;
      // Differs from swarmkit, where a start-first update of a service that fills its nodes never begins.
      return limit === 0n || BigInt(load.tasksOf(task.serviceId) - load.tasksInSlotOf(task)) < limit;
    },
  },
  addressFilter,
  {
    name: 'subnet',
    // Not in swarmkit: a dockerd does not learn about subnets that were added after its first task on the network.
    passes: (task, { node }) =>
      task.networks.every(
        ({ network, addresses }) => !network || addresses.every((address) => knowsSubnet(node, network.id, address)),
      ),
  },
  // Last, so that only nodes are named that would get the task otherwise.
  fitFilter,
];

/** @returns whether the node passes the filters that do not depend on the moment: its session, and free addresses. */
export function mayEverRun(tx: ReadTransaction, task: Task, load: NodeLoad): boolean {
  return filters.every((each) => each === availableFilter || each.passes(task, load, { tx }));
}

/**
 * @returns a network of the task that has no address left for the node's load balancer, without which the node cannot run
 * the task.
 */
export function fullNetwork(task: Task, { node }: NodeLoad, { tx, book }: FilterContext): Network | undefined {
  return (
    overlayNetworks(task)
      .filter(({ id }) => !attachedNetworks(node).has(id))
      // It may have grown since the task was allocated.
      .map((network) => tx.get('network', network.id) ?? network)
      .find((network) => book && book.free(network) <= 0n)
  );
}

function hasResources(task: Task, load: NodeLoad): boolean {
  const reserved = task.spec?.resources?.reservations;
  if (!reserved) return true;
  if (reserved.nanoCpus > 0n && reserved.nanoCpus > load.nanoCpus) return false;
  if (reserved.memoryBytes > 0n && reserved.memoryBytes > load.memoryBytes) return false;
  return [...genericAmounts(reserved)].every(([kind, amount]) => amount <= (load.generic.get(kind) ?? 0n));
}

/** A node without an engine description passes. So does one that lists no log plugins. */
function hasPlugins(task: Task, { node }: NodeLoad): boolean {
  const plugins = node.description?.engine?.plugins;
  if (!plugins) return true;
  const volumes =
    task.spec?.runtime.case === 'container'
      ? task.spec.runtime.value.mounts.flatMap((mount) => pluginIn(mount) || [])
      : [];
  const networks = task.networks.flatMap(({ network }) => network?.driverState?.name || []);
  const log = task.spec?.logDriver?.name ?? '';
  const logs = log === '' || log === 'none' || !plugins.some(({ type }) => type === 'Log') ? [] : [log];
  return (
    volumes.every((name) => hasPlugin(plugins, 'Volume', name)) &&
    networks.every((name) => hasPlugin(plugins, 'Network', name)) &&
    logs.every((name) => hasPlugin(plugins, 'Log', name))
  );
}

/** Kernel names of architectures and their Go names. */
const goArchitectures: Readonly<Record<string, string>> = { x86_64: 'amd64', aarch64: 'arm64' };

function hasPlatform(task: Task, { node }: NodeLoad): boolean {
  const wanted = task.spec?.placement?.platforms ?? [];
  const actual = node.description?.platform;
  return wanted.length === 0 || (actual !== undefined && wanted.some((platform) => samePlatform(platform, actual)));
}

function samePlatform(wanted: Platform, actual: Platform): boolean {
  const architecture = (name: string) => goArchitectures[name] ?? name;
  return (
    (wanted.architecture === '' || architecture(wanted.architecture) === architecture(actual.architecture)) &&
    (wanted.os === '' || wanted.os === actual.os)
  );
}
