/** Faults in what the cluster knows, and in load balancing. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type BpfMap, cgroupPrograms } from '@skein/netlink';
import type { Service } from '../../base/engine-api/index.ts';
import { SkeinError } from '../../base/errors.ts';
import { newHexId, newObjectId } from '../../base/identifiers.ts';
import { invalid } from '../../base/index.ts';
import { addressValue, taskKey } from '../../net/balancer/connect-time/records.ts';
import { encodeRecord, endpointTable, recordOf } from '../../net/discovery/records.ts';
import type { Host } from '../host.ts';
import { labCgroups } from '../processes.ts';
import { askHost, callHost } from './api.ts';
import { type ContainerPlace, inside, type Way } from './places.ts';
import { changeRows, removeRoutes, restoreRoutes } from './tables.ts';
import type { Fault } from './types.ts';

/** The routing table of answers to clients of the routing mesh (balancer/return-path.ts). */
const returnTable = 0x534b;
/** Time for news to reach all hosts of a lab. */
const spreadingMs = 1_000;
const peerTable = 'overlay_peer_table';
/** Name of the service and network that `other-network` creates. */
const elsewhere = 'lab-fault';

/** An address of the same subnet that no task has. */
const deadAddress = ({ address }: ContainerPlace): string => address.replace(/\d+$/, '250');

async function managerOf({ lab }: Way): Promise<Host> {
  for (const { name } of lab.hosts())
    if ((await askHost(lab.host(name), '/info')).Swarm?.ControlAvailable) return lab.host(name);
  throw new SkeinError('FailedPrecondition', 'no host of this lab manages a swarm: run "docker swarm init" on one');
}

/** @returns the service of the target. @throws SkeinError if it is a standalone container. */
async function serviceOf(way: Way): Promise<Service> {
  const name = way.to.name.replace(/\.[^.]+$/, '');
  const services = await askHost(await managerOf(way), '/services');
  const found = services.find(({ Spec }) => Spec?.Name === name);
  if (found === undefined) throw invalid(`${way.to.name} is not a task of a service`);
  return found;
}

/** The connect-time map with the tasks of virtual IPs, and the key of a service's first task for the source. */
async function withFirstTask<T>(way: Way, action: (tasks: BpfMap, key: Uint8Array) => T): Promise<T> {
  const { from, lab } = way;
  const { Endpoint } = await serviceOf(way);
  const virtualIp = Endpoint?.VirtualIPs?.find(
    ({ NetworkID, Addr }) => NetworkID === from.networkId && !Addr?.includes(':'),
  )?.Addr?.split('/')[0];
  const cookie = inside(from.namespace, (_, namespace) => namespace.cookie());
  using opened = new DisposableStack();
  for (const directory of labCgroups(join(lab.paths.cgroup, from.host.name))) {
    const program = programsOf(directory)
      .map((each) => opened.use(each))
      .find(({ name }) => name === 'skein_connect4');
    const tasks = program?.maps().find((map) => opened.use(map).spec.name === 'tasks');
    if (tasks !== undefined && virtualIp !== undefined) return action(tasks, taskKey(cookie, virtualIp, 0));
  }
  throw new SkeinError('FailedPrecondition', `${from.host.name} does not balance ${way.to.name} at connect()`);
}

function programsOf(directory: string): ReturnType<typeof cgroupPrograms> {
  try {
    return cgroupPrograms(directory, 'connect4');
  } catch {
    // A cgroup of version 1 has no programs.
    return [];
  }
}

const serviceTrace = ({ from, to }: Way): string[] => [from.name, to.name.replace(/\.[^.]+$/, '')];

export const serviceFaults: readonly Fault[] = [
  {
    name: 'mesh-return-route',
    summary: 'the target has lost the route to clients of the routing mesh',
    trace: async (way) => ['outside', `:${(await serviceOf(way)).Endpoint?.Ports?.[0]?.PublishedPort ?? 0}`],
    inject: ({ to }) => removeRoutes(to.namespace, ({ table }) => table === returnTable),
    remove: ({ to }, saved) => restoreRoutes(to.namespace, saved),
  },
  {
    name: 'stale-record',
    summary: 'the name of the service also leads to an address that no task has',
    trace: serviceTrace,
    inject: async (way) => {
      const { to } = way;
      const { ID, Spec } = await serviceOf(way);
      const [id, address] = [newHexId(), deadAddress(to)];
      const serviceName = Spec?.Name ?? '';
      const name = `${serviceName}.250.${newObjectId()}`;
      const described = { id, networkId: to.networkId, name, serviceName, serviceId: ID ?? '' };
      const record = recordOf(
        { ...described, virtualIp: address, endpointIp: address, ingressPorts: [], aliases: [], taskAliases: [] },
        false,
      );
      const value = Buffer.from(encodeRecord(record)).toString('base64');
      await callHost(to.host, 'POST', '/skein/lab/record', {
        table: endpointTable,
        networkId: to.networkId,
        key: id,
        value,
      });
      await sleep(spreadingMs);
      return id;
    },
    remove: ({ to: { host, networkId } }, key) =>
      callHost(host, 'POST', '/skein/lab/record', { table: endpointTable, networkId, key }),
  },
  {
    name: 'unknown-sender',
    summary: "the target's host has never heard of the source",
    inject: async ({ from, to }) => {
      const { host, networkId, endpointId: key } = from;
      const answer = await callHost(host, 'POST', '/skein/lab/record', { table: peerTable, networkId, key });
      // The other host keeps the row for a while if it also has a record of an earlier daemon.
      await sleep(spreadingMs);
      changeRows(to, from, undefined);
      return (answer as { before?: string }).before;
    },
    remove: ({ from: { host, networkId, endpointId: key } }, value) =>
      callHost(host, 'POST', '/skein/lab/record', { table: peerTable, networkId, key, value }),
  },
  {
    name: 'dead-task',
    summary: "some of the source's connections to the service lead to a task that is gone",
    trace: serviceTrace,
    inject: (way) =>
      withFirstTask(way, (tasks, key) => {
        const before = tasks.get(key);
        tasks.set(key, addressValue(deadAddress(way.to)));
        return before && Buffer.from(before).toString('base64');
      }),
    remove: (way, saved) => withFirstTask(way, (tasks, key) => tasks.set(key, Buffer.from(String(saved), 'base64'))),
  },
  {
    name: 'other-network',
    summary: `a new service "${elsewhere}" is on another network than the source`,
    trace: ({ from }) => [from.name, elsewhere],
    inject: async (way) => {
      await callHost(await managerOf(way), 'POST', '/networks/create', { Name: elsewhere, Driver: 'overlay' });
      const ContainerSpec = { Image: way.from.image, Command: ['sleep', '1000000'] };
      const TaskTemplate = { ContainerSpec, Networks: [{ Target: elsewhere }] };
      await callHost(await managerOf(way), 'POST', '/services/create', { Name: elsewhere, TaskTemplate });
    },
    remove: async (way) => {
      await callHost(await managerOf(way), 'DELETE', `/services/${elsewhere}`);
      await callHost(await managerOf(way), 'DELETE', `/networks/${elsewhere}`);
    },
  },
];
