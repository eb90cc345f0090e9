/** The state of standalone containers on disk. `container/` stores the containers themselves. */
import type { EndpointRequest, OverlayPlace } from '../../net/sandbox/types.ts';

export interface NetworkRecord {
  /** Name or ID, as the user wrote it. */
  target: string;
  /** '' before the first start, unless it is a bridge network. */
  networkId: string;
  networkName: string;
  request: EndpointRequest;
  /** Its place on an overlay network while the container runs. */
  attachment?: (OverlayPlace & { readonly id: string }) | undefined;
}

/** The container's network: its own namespace with networks or nothing in it, the host's, or another container's. */
export type NetworkMode =
  | { readonly kind: 'own' }
  | { readonly kind: 'none' }
  | { readonly kind: 'host' }
  | { readonly kind: 'container'; readonly of: string };

export interface StandaloneRecord {
  readonly containerId: string;
  name: string;
  readonly hostname: string;
  readonly mode: NetworkMode;
  /** Its Compose project according to its own labels, without those of the image. */
  readonly project?: string | undefined;
  networks: NetworkRecord[];
  /** The user stopped it: only the policy `always` starts it again. */
  stopped: boolean;
}
