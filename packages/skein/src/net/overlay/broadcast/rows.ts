/** The forwarding and neighbour rows that a subnet with broadcast has besides those of every overlay. */
import { type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { bridgeName, vxlanName } from '../../links/index.ts';
import { diffRows, type PeerRows } from '../peers/peers.ts';

/** A VXLAN device copies frames without a row of their own to all destinations of this MAC. */
export const floodMac = '00:00:00:00:00:00';

/** Compares the rows with the kernel's. @param prune removes those without a record. */
export function reconcileFloodRows(overlay: NetworkNamespace, position: number, peers: PeerRows, prune: boolean): void {
  using route = RouteSocket.open(overlay);
  const [index, bridge] = [vxlanName(position), bridgeName(position)].map((name) => route.links.get(name)?.index);
  if (index === undefined || bridge === undefined) throw new Error(`link ${vxlanName(position)} has disappeared`);
  const present = route.fdb.list({ index });

  const hosts = new Set(peers.forwarding.values());
  const flooded = new Set(present.flatMap(({ mac, destination }) => (mac === floodMac && destination) || []));
  for (const destination of hosts.difference(flooded)) route.fdb.append({ index, mac: floodMac, destination });
  if (prune)
    for (const destination of flooded.difference(hosts)) route.fdb.delete({ index, mac: floodMac, destination });

  // The bridge sends only these unicast frames into the tunnel. Others would be copied to every host, without a rate limit.
  const macs = new Set(peers.forwarding.keys());
  const known = new Set(
    present.flatMap(({ mac, flags, state }) => (flags === 'master' && state === 'noarp' ? mac : [])),
  );
  for (const mac of macs.difference(known))
    route.fdb.replace({ index, mac, flags: 'master', state: 'noarp', sticky: true });
  if (prune) for (const mac of known.difference(macs)) route.fdb.delete({ index, mac, flags: 'master' });

  // The bridge routes between subnets, and its own ARP stays on this host.
  const permanent = route.neighbours.list({ index: bridge }).filter(({ state }) => state === 'permanent');
  const { replace, remove } = diffRows(
    peers.neighbours,
    new Map(permanent.map(({ ip, mac = '' }) => [ip, mac])),
    prune,
  );
  for (const [ip, mac] of replace) route.neighbours.replace({ index: bridge, ip, mac });
  for (const ip of remove) route.neighbours.delete({ index: bridge, ip });
}
