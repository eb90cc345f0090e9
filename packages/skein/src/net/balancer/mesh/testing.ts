/** The scene of the routing mesh's tests. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type NetworkNamespace, RouteSocket, writeSysctl } from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import { linkAlias } from '../../links/index.ts';
import { createLoadBalancer, type LoadBalancerOptions } from '../balancer.ts';
import { entranceOf, greeting, TestSegment, ToldGossip } from '../testing.ts';
import type { IngressEntrance, IngressTarget, LoadBalancer, ReturnPathSpec } from '../types.ts';

export const subnet = '10.88.0.0/24';
export const [targetPort, publishedPort] = [8000, 8888];
export const ports = (['tcp', 'udp', 'sctp'] as const).map((protocol) => ({ protocol, targetPort, publishedPort }));
export const client = '192.0.2.9';
export const hosts = { asked: '192.0.2.1', running: '172.28.9.1' };
export const taskAddress = '10.88.0.11';
export const wait = { tries: 100, ms: 50 };

/**
 * A client outside, a host with the entrance, and a task on another host. Only the ingress network connects the hosts.
 */
export async function scene(name: string, more: SceneParts = {}): Promise<Scene> {
  const segment = new TestSegment(name);
  segment.alone('host');
  addBridge(segment.get('host'), 'docker_gwbridge', '172.28.0.1');
  addBridge(segment.get('host'), 'lan', hosts.asked);
  writeSysctl(segment.get('host'), 'net.ipv4.ip_forward', 1);
  defaultRoute(segment.add('outside', client, 'host', 'eth0', 'lan'), hosts.asked);
  segment.add('entrance', '10.88.0.4');
  defaultRoute(segment.add('entrance', '172.28.0.2', 'host', 'eth1', 'docker_gwbridge'), '172.28.0.1');
  using route = RouteSocket.open(segment.get('host'));
  route.links.set(route.links.get('entrance-eth1')?.index ?? 0, { alias: linkAlias('gateway', 'entrance') });
  route.links.set(route.links.get('docker_gwbridge')?.index ?? 0, { alias: linkAlias('gateway', 'bridge') });
  segment.alone('other-host');
  addBridge(segment.get('other-host'), 'docker_gwbridge', hosts.running);
  await segment.serve('task', taskAddress, targetPort);
  const task = segment.add('task', '172.28.9.2', 'other-host', 'eth1', 'docker_gwbridge');
  defaultRoute(task, hosts.running);
  // As on a host with strict reverse path filtering.
  for (const link of ['all', 'eth0', 'eth1']) writeSysctl(task, `net/ipv4/conf/${link}/rp_filter`, 1);
  const gossip = new ToldGossip();
  const ipv6Calls: string[] = [];
  more.prepare?.(segment);
  return { segment, gossip, ipv6Calls, balancer: startBalancer(segment, gossip, { ...more, ipv6Calls }) };
}

export interface Scene {
  readonly segment: TestSegment;
  readonly gossip: ToldGossip;
  readonly balancer: LoadBalancer;
  /** Counts the calls of `onIpv6`. */
  readonly ipv6Calls: string[];
}

/** Options of a scene. */
export interface SceneParts {
  readonly prepare?: (segment: TestSegment) => void;
  readonly ingress?: Partial<IngressTarget>;
  readonly returnPath?: Partial<ReturnPathSpec>;
  readonly entrance?: Partial<IngressEntrance>;
  readonly ipv6Calls?: string[];
  readonly options?: Partial<LoadBalancerOptions>;
}

/** One balancer for both hosts: that of the entrance and that of the task. */
export function startBalancer(segment: TestSegment, gossip: ToldGossip, more: SceneParts = {}): LoadBalancer {
  const balancer = createLoadBalancer({
    logger: silentLogger(),
    hostNamespace: segment.get('host'),
    auditIntervalMs: 50,
    listenersIntervalMs: 50,
    fastPath: 'auto',
    ...more.options,
  });
  balancer.joinCluster(gossip.asNetworkDB());
  balancer.attach({
    containerId: 'task',
    networkNamespace: segment.path('task'),
    networks: [],
    ingress: {
      address: taskAddress,
      ports,
      returnPath: { interfaceName: 'eth0', subnet, gatewayAddress: '172.28.9.2', ...more.returnPath },
      ...more.ingress,
    },
    onIpv6: () => void more.ipv6Calls?.push('IPv6'),
  });
  balancer.setEntrance({ ...entranceOf(segment), containerId: 'entrance', ...more.entrance });
  return balancer;
}

export function addBridge(namespace: NetworkNamespace, name: string, address: string): void {
  using route = RouteSocket.open(namespace);
  const { index } = route.links.create({ kind: 'bridge', name, up: true });
  route.addresses.add({ index, address, prefixLength: 24 });
}

export function defaultRoute(namespace: NetworkNamespace, gateway: string, destination = '0.0.0.0/0'): void {
  using route = RouteSocket.open(namespace);
  route.routes.add({ destination, gateway });
}

/** Publishes the task and waits until the mesh forwards to it. */
export async function publish(
  { segment, gossip }: Scene,
  returnsToEntrance: boolean,
  masqueradedSubnets: readonly string[] = [],
): Promise<void> {
  const ingressPorts = ports.map((each) => ({ ...each, name: '' }));
  gossip.tell(taskAddress, { virtualIp: '', ingressPorts, returnsToEntrance, masqueradedSubnets });
  for (let tries = 0; tries < wait.tries; tries++) {
    if ((await greeting(segment.get('host'), '127.0.0.1', publishedPort)).startsWith('task')) return;
    await sleep(wait.ms);
  }
  assert.fail('the published port does not answer');
}
