/** This host's WireGuard peers. Without WireGuard it has none, and nodes use their hosts' addresses. */
import { SkeinError } from '../../base/index.ts';
import type { OverlayDriver } from '../overlay/types.ts';

/** A node's end of the WireGuard tunnels, as the dispatcher lists it. */
export interface TunnelNode {
  readonly nodeId: string;
  readonly publicKey: Uint8Array;
  /** Inside the tunnel. */
  readonly address: string;
  /** Plain address outside. */
  readonly endpoint: string;
}

/** `privateKey` is undefined in a swarm without WireGuard. */
type OwnEnd = Readonly<{ nodeId: string; privateKey: Uint8Array | undefined; outerAddress: string }>;

export class ClusterTunnel {
  /** Why this host does not have the tunnel. */
  error: unknown;
  readonly #overlay: OverlayDriver;
  readonly #own: OwnEnd;
  /** By node ID. BOUNDED by the nodes of the swarm. */
  #nodes: ReadonlyMap<string, TunnelNode> = new Map();

  constructor(overlay: OverlayDriver, own: OwnEnd) {
    this.#overlay = overlay;
    this.#own = own;
  }

  get isUsed(): boolean {
    return this.#nodes.size > 0;
  }

  /** @returns the node's address inside the tunnel. */
  addressOf(nodeId: string): string | undefined {
    return this.#nodes.get(nodeId)?.address;
  }

  /** @returns the plain address outside of the tunnel for one inside. */
  endpointOf(address: string): string | undefined {
    return this.#nodes.values().find((node) => node.address === address)?.endpoint;
  }

  async apply(nodes: readonly TunnelNode[], port: number): Promise<void> {
    const { nodeId, privateKey, outerAddress } = this.#own;
    const own = nodes.find((node) => node.nodeId === nodeId);
    const peers = nodes
      .filter((node) => node !== own)
      .map(({ publicKey, address, endpoint }) => ({ publicKey, address, endpoint: { address: endpoint, port } }));
    const spec = own && privateKey && { privateKey, address: own.address, port, outerAddress, peers };
    try {
      if (spec === undefined && nodes.length > 0)
        throw new SkeinError('FailedPrecondition', "the managers do not know this node's WireGuard key");
      await this.#overlay.setTunnel(spec);
      this.#nodes = new Map(nodes.map((node) => [node.nodeId, node]));
      this.error = undefined;
    } catch (error) {
      this.error = error;
      throw error;
    }
  }
}
