/**
 * The gate of a network: a veth pair between its namespace and the host's. BPF programs can only redirect packets
 * to links in the packet's own namespace, or to their peers in another one. No frame is ever sent on the pair.
 */
import { type NetworkNamespace, RouteSocket, writeSysctl } from '@skein/netlink';
import { ignoring } from '../../../base/errors.ts';
import { gateName, hostGateName, linkAlias } from '../../links/index.ts';

/** Link indices of the two ends, each in its own namespace. */
export interface Gate {
  readonly inside: number;
  readonly outside: number;
}

/** Creates or repairs the pair. */
export function ensureGate(host: NetworkNamespace, overlay: NetworkNamespace, networkId: string): Gate {
  using inside = RouteSocket.open(overlay);
  using outside = RouteSocket.open(host);
  const name = hostGateName(networkId);
  const alias = linkAlias(networkId, 'gate');
  const near = inside.links.get(gateName);
  const far = outside.links.get(name);
  if (near?.up && far?.up && far.alias === alias && near.parentIndex === far.index) {
    return { inside: near.index, outside: far.index };
  }
  if (near !== undefined) inside.links.delete(near.index);
  // Its other end may be in a removed namespace that the kernel still cleans up.
  const rest = outside.links.get(name);
  if (rest !== undefined) outside.links.delete(rest.index);
  const created = inside.links.create({ kind: 'veth', name: gateName, alias, peer: { name, namespace: host } });
  const index = outside.links.get(name)?.index;
  if (index === undefined) throw new Error(`link ${name} has disappeared`);
  disableIpv6(host, name);
  outside.links.set(index, { alias, up: true });
  inside.links.set(created.index, { up: true });
  return { inside: created.index, outside: index };
}

/** The host must not route to the link. */
function disableIpv6(host: NetworkNamespace, name: string): void {
  // ENOENT: the kernel has no IPv6.
  ignoring(['ENOENT'], () => writeSysctl(host, `net.ipv6.conf.${name}.disable_ipv6`, 1));
}
