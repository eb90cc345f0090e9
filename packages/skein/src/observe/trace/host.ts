import type { NetworkNamespace } from '@skein/netlink';
import type { Logger } from '../../base/index.ts';
import type { RuleSet } from '../../base/policy/index.ts';
import type { WaitReport, WrongBalance } from '../../net/balancer/index.ts';
import type { OverlayDriver } from '../../net/overlay/types.ts';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { NodeQueries } from '../../swarm/rpc/types.ts';
import type { OutsideClients } from '../clients/outside-clients.ts';
import type { FailedConnections, StalledConnections } from '../model/connection-facts.ts';
import type { ReadRecords } from './directory.ts';

/** The parts of this host that a trace needs. */
export interface TracedHost {
  readonly hostname: string;
  /** The host's own namespace. */
  readonly host: NetworkNamespace;
  /** @returns the nsfs file of an overlay network on this host. */
  networkNamespace(networkId: string): string;
  readonly overlay: Pick<OverlayDriver, 'containers' | 'networks' | 'underlay'>;
  /** All containers of this host. */
  containers(): readonly ContainerReport[];
  /** @returns the service or container that publishes this TCP port here. */
  readonly publisherOf?: (port: number) => string | undefined;
  /** The cluster's records in gossip. */
  readonly records: ReadRecords;
  /** The policy rules in force on this host. */
  readonly rules?: () => RuleSet | undefined;
  /** @returns a node by its name in gossip. */
  nodeOf(owner: string): TracedNode;
  /** All nodes that gossip considers alive, with this one first. */
  nodes(): readonly TracedNode[];
  /** @returns virtual IPs whose connections lead to other tasks than they should. */
  wrongBalances(containerId: string): readonly WrongBalance[];
  readonly waits?: () => WaitReport;
  /** @returns the connections of a container's programs that have failed in the last minute. */
  readonly failedConnections?: (containerId: string) => readonly FailedConnections[];
  readonly clients?: Pick<OutsideClients, 'failing' | 'wayTo'>;
  /** @returns those that are open, and whose data is not acknowledged. */
  readonly stalledConnections?: (containerId: string) => readonly StalledConnections[];
  readonly queries: NodeQueries;
  readonly logger: Logger;
}

export interface TracedNode {
  /** Undefined if it does not answer questions, such as a dockerd. */
  readonly nodeId: string | undefined;
  /** Its address, if the host name is unknown. */
  readonly hostname: string;
  /** For hosts outside of the swarm. */
  readonly address: string;
  readonly isThis: boolean;
}
