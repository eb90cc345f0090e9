/** Bridges that a daemon with another data root has left on this host. They hold names and subnets until a reboot. */

import { type Link, type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { isSkeinDaemon } from '../../../base/host/own-processes.ts';
import { allProcesses, processLink } from '../../../base/host/processes.ts';
import { SkeinError } from '../../../base/index.ts';
import { isOurAlias } from '../../links/index.ts';

/** A port of docker_gwbridge whose owner is not a container: the entrance of the routing mesh, which nothing else removes. */
const entrancePort = /^skein:gateway:(?![0-9a-f]{64}$)/;

export const isSkeinBridge = ({ kind, alias }: Link): boolean => kind === 'bridge' && isOurAlias(alias);

/**
 * Removes the chosen bridges of Skein, unless they are in use. A daemon that returns to their data root creates them again.
 * @returns the names of those that stay, with the reason.
 */
export function removeLeftovers(
  host: NetworkNamespace,
  isLeftover: (bridge: Link) => boolean,
): ReadonlyMap<string, SkeinError> {
  using route = RouteSocket.open(host);
  const links = route.links.list();
  const bridges = links.filter((link) => isSkeinBridge(link) && isLeftover(link));
  const daemon = bridges.length > 0 ? otherDaemon(host) : undefined;
  const kept = new Map<string, SkeinError>();
  for (const { index, name } of bridges) {
    const ports = links.filter(({ master }) => master === index);
    const keep = (why: string) =>
      kept.set(name, new SkeinError('FailedPrecondition', `link ${name} belongs to another data root, ${why}`));
    if (daemon !== undefined) keep(`and another skeind (pid ${daemon}) runs on this host: stop it`);
    else if (ports.every(({ alias = '' }) => entrancePort.test(alias)))
      for (const link of [...ports, { index }]) route.links.delete(link.index);
    else keep(`whose containers are still on it: stop them, or cut them off with: ip link delete ${name}`);
  }
  return kept;
}

/** Like `removeLeftovers`, for a name that is needed. @throws SkeinError FailedPrecondition if the bridge is in use. */
export function removeLeftover(host: NetworkNamespace, name: string): void {
  const obstacle = removeLeftovers(host, (bridge) => bridge.name === name).get(name);
  if (obstacle !== undefined) throw obstacle;
}

/** Links do not name their daemon, and earlier releases leave no other mark. @returns the process ID of one in this namespace. */
function otherDaemon(host: NetworkNamespace): number | undefined {
  const isHere = (pid: number): boolean => processLink(pid, 'ns/net') === `net:[${host.inode}]`;
  return allProcesses().find((pid) => pid !== process.pid && isSkeinDaemon(pid) && isHere(pid));
}
