/** What this host makes of the swarm's data path, and of each phase of a change to another one. Pure. */
import { SkeinError } from '../../base/index.ts';
import type { SessionMessage, TunnelNode } from '../../base/swarmkit/gen/dispatcher_pb.js';
import {
  type DataPath,
  type DataPathChange,
  type DataPathEnd,
  DataPathChange_Phase as Phase,
} from '../../base/swarmkit/gen/objects_pb.js';
import { plainAddress } from '../links/index.ts';
import type { EspStage, TunnelEnd, TunnelEnds, WireguardSpec } from '../overlay/types.ts';
import type { ClusterAddresses } from './gossip.ts';

/** As the manager sends them. */
export type DataPathSettings = Pick<SessionMessage, 'tunnel' | 'dataPath' | 'dataPathChange'>;

export type Path = Pick<DataPath, 'wireguard' | 'port' | 'mtu'>;

export interface WireguardKey {
  /** 32 bytes each. */
  readonly privateKey: Uint8Array;
  readonly publicKey: Uint8Array;
}

/** The paths that this host has open, by their use. */
export interface Paths {
  readonly sending: Path;
  /** Networks also receive here. */
  readonly spare?: Path;
  /** It has the records. */
  readonly gossip: Path;
  /** Only probes and an empty gossip use it. */
  readonly candidate?: Path;
}

/** Neighbouring phases work together, so nodes may enter each at different times. */
export function pathsOf(steady: Path, change: DataPathChange | undefined): Paths {
  const { from = steady, to = steady } = change ?? {};
  // Encryption alone changes no socket.
  if (change?.encrypts.length && change.phase !== Phase.PROVE) return { sending: steady, gossip: steady };
  switch (change?.phase) {
    case Phase.PROVE:
      return { sending: from, gossip: from, candidate: to };
    case Phase.ACCEPT:
      return { sending: from, gossip: from, spare: to };
    case Phase.SEND:
      return { sending: to, gossip: from, spare: from };
    case Phase.COMMIT:
      return { sending: to, gossip: to, spare: from };
    default:
      return { sending: steady, gossip: steady };
  }
}

/** From COMMIT on, the manager lists the networks of a change as encrypted. */
function espStages({ dataPath, dataPathChange: change }: DataPathSettings): Record<string, EspStage> {
  const stageOf = (id: string, isEncrypted: boolean): EspStage => {
    if (isEncrypted) return 'only';
    if (!change?.encrypts.includes(id)) return 'off';
    if (change.phase === Phase.ACCEPT) return 'accepts';
    return change.phase === Phase.SEND ? 'sends' : 'off';
  };
  return Object.fromEntries(Object.entries(dataPath?.sharedNetworks ?? {}).map(([id, is]) => [id, stageOf(id, is)]));
}

/** This host on the swarm's paths. */
export class DataPathPlan {
  readonly settings: DataPathSettings;
  readonly paths: Paths;
  readonly change: DataPathChange | undefined;
  readonly #nodeId: string;
  readonly #hostAddresses: ClusterAddresses;
  /** By node ID. BOUNDED by the nodes of the swarm. */
  readonly #tunnel: ReadonlyMap<string, TunnelNode>;

  /** @param nodePort from this node's object. Managers of dockerd send no other. */
  constructor(nodeId: string, hostAddresses: ClusterAddresses, settings: DataPathSettings, nodePort: number) {
    const { tunnel, dataPath = { wireguard: tunnel.length > 0, port: nodePort, mtu: 0 }, dataPathChange } = settings;
    this.settings = settings;
    this.#nodeId = nodeId;
    this.#hostAddresses = hostAddresses;
    this.#tunnel = new Map(tunnel.map((node) => [node.nodeId, node]));
    this.change = dataPathChange;
    this.paths = pathsOf(dataPath, dataPathChange);
  }

  get open(): Path[] {
    const { sending, spare, candidate } = this.paths;
    return [sending, spare, candidate].filter((path) => path !== undefined);
  }

  /** Whether this host needs its key for WireGuard, now or in a later phase. */
  get needsKey(): boolean {
    const isOffered = this.change?.phase === Phase.OFFER && this.change.to?.wireguard === true;
    return isOffered || this.open.some(({ wireguard }) => wireguard);
  }

  /** @throws SkeinError FailedPrecondition if the other nodes would not accept this key. */
  tunnels(key: WireguardKey | undefined): WireguardSpec[] {
    const own = this.#tunnel.get(this.#nodeId);
    return this.open
      .filter(({ wireguard }) => wireguard)
      .map(({ port }) => {
        if (own === undefined || key === undefined || Buffer.compare(own.publicKey, key.publicKey) !== 0)
          throw new SkeinError('FailedPrecondition', "the managers do not know this node's WireGuard key");
        return {
          privateKey: key.privateKey,
          address: own.address,
          port,
          sharesPort: this.open.some((other) => !other.wireguard && other.port === port),
          outerAddress: plainAddress(this.#hostAddresses.dataPath),
          peers: [...this.#tunnel.values()]
            .filter((node) => node !== own)
            .map(({ publicKey, address, endpoint }) => ({ publicKey, address, endpoint: { address: endpoint, port } })),
        };
      });
  }

  /** With WireGuard, gossip and VXLAN only use the address inside the tunnel. */
  addressesOn(path: Path): ClusterAddresses {
    const own = path.wireguard ? this.innerAddress(this.#nodeId) : undefined;
    return own === undefined ? this.#hostAddresses : { bind: own, advertise: own, dataPath: own };
  }

  endOn(path: Path): TunnelEnd {
    const vtep = plainAddress(this.addressesOn(path).dataPath);
    return { vtep, dataPathPort: path.port, ...(path.mtu > 0 && { pathMtu: path.mtu }) };
  }

  get ends(): TunnelEnds {
    const { sending, spare } = this.paths;
    const esp = espStages(this.settings);
    const own = { ...this.endOn(sending), ...(Object.keys(esp).length > 0 && { esp }) };
    if (spare === undefined) return own;
    const pairs = (this.change?.ends ?? []).map((end) => [this.vtepOf(end, spare), this.vtepOf(end, sending)]);
    const vteps = Object.fromEntries(pairs.filter((pair) => !pair.includes('')));
    return { ...own, spare: { ...this.endOn(spare), vteps } };
  }

  /** @returns '' for a node that was removed from WireGuard. */
  vtepOf({ nodeId, vtep }: DataPathEnd, path: Path): string {
    return path.wireguard ? (this.innerAddress(nodeId) ?? '') : vtep;
  }

  innerAddress(nodeId: string): string | undefined {
    return this.#tunnel.get(nodeId)?.address;
  }

  /** @returns the plain address outside of the tunnel for one inside. */
  endpointOf(address: string): string | undefined {
    return this.#tunnel.values().find((node) => node.address === address)?.endpoint;
  }
}
