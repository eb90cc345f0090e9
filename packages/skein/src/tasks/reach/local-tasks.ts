/** Enters the networks of this node's tasks. */
import type { Socket } from 'node:net';
import { connectTcpIn, NetworkNamespace } from '@skein/netlink';
import { hasCode, ignoring, SkeinError } from '../../base/index.ts';
import type { ContainerNetwork } from '../../net/sandbox/index.ts';
import type { ContainerRuntime } from '../../runtime/container/index.ts';
import { containerIdOf } from '../executor/index.ts';

export interface LocalTasks {
  readonly runtime: Pick<ContainerRuntime, 'state' | 'inspect'>;
  readonly network: Pick<ContainerNetwork, 'sandbox' | 'endpoints'>;
}

/** The container's ID is a hash of the task's ID, so no request reaches a container that is not a task. */
export const isRunning = ({ runtime }: LocalTasks, taskId: string): boolean =>
  ignoring(['NotFound'], () => runtime.state(containerIdOf(taskId)).Running) ?? false;

/** @returns undefined if the task uses the host's network. @throws SkeinError NotFound if it does not run. */
export async function namespaceOf(tasks: LocalTasks, taskId: string): Promise<NetworkNamespace | undefined> {
  const id = containerIdOf(taskId);
  if (isRunning(tasks, taskId)) {
    const sandbox = tasks.network.sandbox(id);
    if (sandbox) return NetworkNamespace.open(sandbox.key);
    if ((await tasks.runtime.inspect(id)).HostConfig.NetworkMode === 'host') return undefined;
  }
  throw new SkeinError('NotFound', 'the task does not run');
}

/**
 * Connects to a port of a task. Loopback comes last, because servers such as PostgreSQL ask its clients for no password.
 * @throws SkeinError NotFound if the task does not run, Unavailable if nothing listens.
 */
export async function connectTask(
  tasks: LocalTasks,
  taskId: string,
  port: number,
  signal: AbortSignal,
): Promise<Socket> {
  using namespace = (await namespaceOf(tasks, taskId)) ?? NetworkNamespace.current();
  const own = tasks.network
    .endpoints(containerIdOf(taskId))
    .filter(({ networkName }) => networkName !== 'ingress')
    .flatMap(({ address, ipv6Address }) => [address, ipv6Address])
    .flatMap((cidr) => cidr?.split('/')[0] || []);
  for (const address of [...own, '127.0.0.1', '::1']) {
    try {
      const socket = await connectTcpIn(namespace, { address, port, signal });
      socket.allowHalfOpen = true;
      // Those who use the socket see its errors through `finished`.
      return socket.setNoDelay().on('error', () => {});
    } catch (error) {
      if (!hasCode(error, 'ECONNREFUSED', 'EADDRNOTAVAIL', 'ENETUNREACH', 'EAFNOSUPPORT')) throw error;
    }
  }
  throw new SkeinError('Unavailable', `nothing listens on TCP port ${port}`);
}
