/** Docker's orders of a container's networks. Pure. */

/** The properties of a container's network that decide its place. */
export interface NetworkRank {
  readonly name: string;
  /** Docker's GwPriority. */
  readonly priority: number;
  readonly isInternal: boolean;
  /** The number of address families for which the network has a gateway. Overlay networks have none. */
  readonly gateways: number;
  /** The swarm's managers define the network. */
  readonly isOfSwarm: boolean;
}

/** The order of interfaces, default gateways and lines in /etc/hosts (libnetwork sandbox.go: Endpoint.Less). */
export function byEndpointOrder(a: NetworkRank, b: NetworkRank): number {
  return (
    b.priority - a.priority ||
    Number(a.isInternal) - Number(b.isInternal) ||
    b.gateways - a.gateways ||
    Buffer.compare(Buffer.from(a.name), Buffer.from(b.name))
  );
}

/** The order in which names are searched: the swarm's networks come first (libnetwork endpoint.go: ByNetworkType). */
export function bySearchOrder(a: NetworkRank, b: NetworkRank): number {
  return Number(b.isOfSwarm) - Number(a.isOfSwarm) || byEndpointOrder(a, b);
}
