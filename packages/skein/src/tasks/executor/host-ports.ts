/** A task's published ports of mode `host`. */
import { invalid } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { type PortConfig, PortConfig_Protocol, PortConfig_PublishMode } from '../../base/swarmkit/gen/types_pb.js';
import type { ContainerConfig, HostConfig } from '../../runtime/container/types.ts';
import { allPorts, readScopes } from '../../swarm/spec/index.ts';
import { usesHostNetwork } from './overlay-network.ts';

export const protocolName = {
  [PortConfig_Protocol.TCP]: 'tcp',
  [PortConfig_Protocol.UDP]: 'udp',
  [PortConfig_Protocol.SCTP]: 'sctp',
} as const;

/**
 * @returns the task's ports with their scopes. A dockerd as the manager does not read the labels, so
 * the node does.
 */
export function portsOf({ endpoint, serviceAnnotations }: Task): PortConfig[] {
  const { ports = [], scopedPorts = [], spec } = endpoint ?? {};
  const labelled = readScopes(serviceAnnotations?.labels ?? {}, spec?.ports ?? ports).ports.filter(
    ({ scope }) => scope,
  );
  const scopeOf = ({ protocol, targetPort, publishedPort }: PortConfig) =>
    labelled.find(
      (port) =>
        port.protocol === protocol && port.targetPort === targetPort && [0, publishedPort].includes(port.publishedPort),
    )?.scope;
  return [...ports.map((port) => ({ ...port, scope: scopeOf(port) })), ...scopedPorts];
}

/** @returns the task's ports of mode `host`. */
export function hostPortsOf(task: Task): PortConfig[] {
  return portsOf(task).filter((port) => port.publishMode === PortConfig_PublishMode.HOST);
}

/** @returns these ports as in Docker's Config. */
export function exposedPorts(task: Task): Pick<ContainerConfig, 'ExposedPorts'> {
  const ports = hostPortsOf(task);
  return ports.length === 0 ? {} : { ExposedPorts: Object.fromEntries(ports.map((port) => [keyOf(port), {}])) };
}

/** @returns those without a scope as in Docker's HostConfig. HostPort '' lets the host choose. */
export function portBindings(task: Task): Pick<HostConfig, 'PortBindings'> {
  const bindings: Record<string, { HostIp: string; HostPort: string }[]> = {};
  for (const port of hostPortsOf(task).filter(({ scope }) => !scope)) {
    const HostPort = port.publishedPort === 0 ? '' : String(port.publishedPort);
    bindings[keyOf(port)] = [...(bindings[keyOf(port)] ?? []), { HostIp: '', HostPort }];
  }
  return Object.keys(bindings).length === 0 ? {} : { PortBindings: bindings };
}

function keyOf({ targetPort, protocol }: PortConfig): string {
  return `${targetPort}/${protocolName[protocol]}`;
}

/** Other managers accept any label. @throws SkeinError InvalidArgument if a port would be open in more places than its label says. */
export function checkScopes(task: Task): void {
  const { ports = [], scopedPorts = [], spec } = task.endpoint ?? {};
  if (ports.length === 0) return;
  const [problem] = readScopes(
    task.serviceAnnotations?.labels ?? {},
    spec ? allPorts(spec) : [...ports, ...scopedPorts],
  ).problems;
  if (problem !== undefined) throw invalid(problem);
  if (usesHostNetwork(task) && portsOf(task).some(({ scope }) => scope))
    throw invalid('skein.publish labels have no effect in the network "host": let the program listen on the address');
}
