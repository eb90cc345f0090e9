import { clone } from '@bufbuild/protobuf';
import { RpcError } from '../../../base/index.ts';
import type { Service } from '../../../base/swarmkit/gen/objects_pb.js';
import {
  type PortConfig,
  type PortConfig_Protocol,
  PortConfig_PublishMode,
  PortConfigSchema,
} from '../../../base/swarmkit/gen/types_pb.js';
import { allPorts } from '../../spec/index.ts';
import type { ReadTransaction } from '../../store/index.ts';

/** Range of automatic published ports (swarmkit manager/allocator/portallocator.go). */
const firstDynamicPort = 30_000;
const lastDynamicPort = 32_767;

export function isIngressPort(port: PortConfig): boolean {
  return port.publishMode === PortConfig_PublishMode.INGRESS;
}

/** @returns whether a service uses the routing mesh. */
export function publishesThroughIngress(service: Service): boolean {
  return allPorts(service.spec?.endpoint).some(isIngressPort);
}

/**
 * @returns the service's ports. Each ingress-mode port has a published port: the requested one, its previous one, or
 * the lowest free one from 30000. Host-mode ports are unchanged, as their node chooses. @throws RpcError
 */
export function allocatePorts(tx: ReadTransaction, service: Service): PortConfig[] {
  const wanted = allPorts(service.spec?.endpoint).map((port) => clone(PortConfigSchema, port));
  if (!wanted.some((port) => isIngressPort(port) && port.publishedPort === 0)) return wanted;
  const taken = new Set<string>();
  for (const other of tx.list('service'))
    if (other.id !== service.id)
      for (const port of allPorts(other.endpoint)) if (isIngressPort(port)) taken.add(portKey(port));
  for (const port of wanted) if (isIngressPort(port) && port.publishedPort !== 0) taken.add(portKey(port));
  const before = allPorts(service.endpoint).filter((port) => !taken.has(portKey(port)));
  for (const port of wanted) {
    if (!isIngressPort(port) || port.publishedPort !== 0) continue;
    const kept = before.findIndex((old) => isIngressPort(old) && samePurpose(old, port));
    port.publishedPort = before.splice(kept, kept < 0 ? 0 : 1)[0]?.publishedPort ?? freePort(port.protocol, taken);
    taken.add(portKey(port));
  }
  return wanted;
}

function portKey({ protocol, publishedPort }: { protocol: PortConfig_Protocol; publishedPort: number }): string {
  return `${protocol}/${publishedPort}`;
}

function samePurpose(a: PortConfig, b: PortConfig): boolean {
  return a.name === b.name && a.protocol === b.protocol && a.targetPort === b.targetPort;
}

function freePort(protocol: PortConfig_Protocol, taken: ReadonlySet<string>): number {
  for (let publishedPort = firstDynamicPort; publishedPort <= lastDynamicPort; publishedPort++)
    if (!taken.has(portKey({ protocol, publishedPort }))) return publishedPort;
  throw new RpcError(
    'ResourceExhausted',
    `no port left to publish: ${firstDynamicPort} to ${lastDynamicPort} are all in use; name a port outside them`,
  );
}
