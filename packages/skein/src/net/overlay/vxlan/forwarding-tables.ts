/**
 * Where the packets of one overlay network go: the forwarding database and neighbour table of its VXLAN devices, and the
 * maps of the fast path. All of them follow the peer records from gossip and this host's own endpoints.
 */
import { familyOf, type NetworkNamespace } from '@skein/netlink';
import { errorText } from '../../../base/index.ts';
import { networkNamespaceName, plainAddress, plainAddresses } from '../../links/index.ts';
import { carriesBroadcast, reconcileFloodRows } from '../broadcast/index.ts';
import { planEndpoints, planPeers, takesFastPath } from '../fast-path/index.ts';
import type { NetworkGuard } from '../guard/index.ts';
import type { NetworkLinks } from '../network-links.ts';
import type { OverlayHost } from '../overlay-host.ts';
import type { PeerChange } from '../peers/peer-exchange.ts';
import { type LocalView, type PeerRows, PeerTable } from '../peers/peers.ts';
import type { StoredEndpoint } from '../state.ts';
import { subnetOf } from '../subnets.ts';
import type { EndpointState, ForwardingReport, OverlayNetwork, TunnelEnds } from '../types.ts';
import { espStage, plainVteps, sendingVtep, usesEsp } from './ends.ts';
import { inspectPeerRows, inspectTunnel, presentPeerRows, reconcilePeerRows } from './peer-rows.ts';

/** Changes within this time are programmed together. */
const programDelayMs = 10;

/** Repairs that are remembered for diagnosis. */
const rememberedRepairs = 16;

/** This host's part of the network. */
export interface LocalPart {
  readonly network: OverlayNetwork;
  readonly tunnel: TunnelEnds;
  readonly mtu: number;
  readonly endpoints: readonly EndpointState[];
  /** Endpoint ID → name of its port on the bridge. */
  readonly ports: ReadonlyMap<string, string>;
  /** The endpoint of the routing mesh's entrance. */
  readonly entranceId: string | undefined;
  readonly loadBalancer: StoredEndpoint | undefined;
  readonly guard: NetworkGuard;
  readonly links: Pick<NetworkLinks, 'keepGate'>;
}

interface MutableRows extends PeerRows {
  readonly neighbours: Map<string, string>;
  readonly forwarding: Map<string, string>;
}

export class ForwardingTables {
  readonly #host: OverlayHost;
  readonly #local: () => LocalPart;
  /** With the VTEPs to which `#ends` sends. */
  readonly #peers = new PeerTable();
  #ends: TunnelEnds;
  /** Rows without a record stay while this is set: an earlier daemon wrote them, and gossip may not be complete yet. */
  #keepsUnknownRows: boolean;
  #timer: NodeJS.Timeout | undefined;
  /** The rows that were written last; undefined = read them from the kernel. */
  #written: MutableRows | undefined;
  /** The same, kept until the next comparison with the kernel. */
  #before: MutableRows | undefined;
  /** When rows had been changed by others; milliseconds since the epoch. BOUNDED by `rememberedRepairs`. */
  readonly #repairs: number[] = [];
  #isClosed = false;

  constructor(host: OverlayHost, keepsUnknownRows: boolean, ends: TunnelEnds, local: () => LocalPart) {
    this.#host = host;
    this.#ends = ends;
    this.#keepsUnknownRows = keepsUnknownRows;
    this.#local = local;
  }

  /** Applies news from gossip about an endpoint on another host. */
  apply(change: PeerChange): void {
    const { endpointId } = change;
    if (change.type === 'present') {
      const vtep = this.#vtepFor(change.peer.vtep);
      if (vtep ? this.#peers.set(endpointId, { ...change.peer, vtep }) : this.#peers.delete(endpointId))
        this.#schedule();
    }
    if (change.type === 'gone' && this.#peers.delete(endpointId)) this.#schedule();
    if (change.type === 'lost') this.#peers.orphan(endpointId, performance.now() + change.keepMs);
  }

  /** Sends to the peers on another path from now on. Its devices are new, so their missing rows are nobody's damage. */
  moveTo(ends: TunnelEnds): void {
    this.#ends = ends;
    this.#peers.readdress((vtep) => this.#vtepFor(vtep));
    [this.#written, this.#before] = [undefined, undefined];
    this.#schedule();
  }

  /**
   * Saves an earlier daemon's rows before the tunnels are replaced, because their records may not have arrived yet.
   * @returns a function that gives them to the new tunnels.
   */
  saveUnknownRows(): (() => void) | undefined {
    const { network } = this.#local();
    const name = networkNamespaceName(network.id);
    if (!this.#keepsUnknownRows || !this.#host.namespaces.has(name)) return undefined;
    using before = this.#host.namespaces.open(name);
    const saved = network.subnets.map((_, position) => presentPeerRows(before, position));
    return () => {
      // Only a peer with a record gets a security association.
      if (usesEsp(network, this.#ends)) return;
      using overlay = this.#host.namespaces.open(name);
      for (const [position, rows] of saved.entries()) {
        if (rows === undefined) continue;
        const moved = [...rows.forwarding].map(([mac, vtep]) => [mac, this.#vtepFor(vtep) ?? ''] as const);
        const forwarding = new Map(moved.filter(([, vtep]) => vtep !== ''));
        reconcilePeerRows(overlay, position, { ...rows, forwarding }, false);
      }
    };
  }

  /** @returns the VTEPs in the kernel's rows, whoever wrote them. */
  presentVteps(): string[] {
    const { network } = this.#local();
    const name = networkNamespaceName(network.id);
    if (!this.#host.namespaces.has(name)) return [];
    using overlay = this.#host.namespaces.open(name);
    return network.subnets.flatMap((_, position) => [
      ...(presentPeerRows(overlay, position)?.forwarding.values() ?? []),
    ]);
  }

  /** Forgets all peers after `keepMs`, except those that a new gossip announces again. */
  forgetPeersIn(keepMs: number): void {
    this.#peers.orphanAll(performance.now() + keepMs);
  }

  /** From now on, rows without a record are removed. */
  confirmPeers(): void {
    this.#keepsUnknownRows = false;
    this.#local().guard.confirmPeers();
    this.rebuild();
  }

  /** Compares all rows with the kernel's soon. */
  rebuild(): void {
    if (this.#host.repairs.isPaused) return;
    this.#before = this.#written ?? this.#before;
    this.#written = undefined;
    this.#schedule();
  }

  /** Programs changes at once that would be programmed soon. */
  flush(): void {
    if (this.#timer === undefined) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#program();
  }

  /** Leaves the network's packets to the kernel. The programs of an earlier daemon are replaced first, as only own maps can be emptied. */
  leaveFastPath(): void {
    const local = this.#local();
    const name = networkNamespaceName(local.network.id);
    if (!this.#host.namespaces.has(name)) return;
    using overlay = this.#host.namespaces.open(name);
    this.#writeFastPath(overlay, local, { neighbours: new Map(), forwarding: new Map() });
    this.#host.fastPath.forget(local.network.id);
  }

  /** Updates what depends on an endpoint of this host that came or went. */
  touch(endpoint: StoredEndpoint): void {
    this.#peers.touch([...plainAddresses(endpoint), endpoint.mac]);
    this.#schedule();
  }

  /** @returns the addresses of other hosts' endpoints, and who has them. */
  members(): ReturnType<PeerTable['members']> {
    return this.#peers.members(viewOf(this.#local()));
  }

  /** Compares the kernel with the records. It first writes what is due, because rows that only wait for that are not wrong. */
  inspect(): ForwardingReport {
    this.flush();
    const local = this.#local();
    const { network } = local;
    using overlay = this.#host.namespaces.open(networkNamespaceName(network.id));
    const rows = this.#peers.rows(viewOf(local));
    const differences = [...network.subnets.entries()].flatMap(([position, { vni }]) => {
      const tunnel = inspectTunnel(overlay, position, vni);
      if (tunnel !== undefined) return [tunnel];
      return inspectPeerRows(overlay, position, rowsOfSubnet(network, rows, position), !this.#keepsUnknownRows);
    });
    const wrong = this.#host.fastPath.wrongEntries(network.id).map((key) => ({ table: 'fast path', key }) as const);
    const fastPathHosts = this.#host.fastPath.hosts(network.id);
    return { networkId: network.id, differences: [...differences, ...wrong], repairs: this.#repairs, fastPathHosts };
  }

  /** Stops programming. The rows stay. */
  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** @returns undefined for a host that is not on the path, such as one that was removed from the swarm. */
  #vtepFor(recorded: string): string | undefined {
    const vtep = sendingVtep(this.#ends, recorded);
    return familyOf(vtep) === familyOf(this.#ends.vtep) ? vtep : undefined;
  }

  #schedule(): void {
    if (this.#isClosed) return;
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#program();
    }, programDelayMs);
  }

  /** A failure is logged. The next resynchronization tries again. */
  #program(): void {
    const local = this.#local();
    try {
      using overlay = this.#host.namespaces.open(networkNamespaceName(local.network.id));
      // While the gossip moves to another path, a missing record may be that of a host that has not moved yet.
      if (this.#ends.spare === undefined)
        this.#peers.expire(performance.now(), (vtep) => this.#host.members.isMember(vtep));
      if (this.#written === undefined) local.guard.distrust();
      // The guard comes first, so that it knows a new peer before a packet can be sent there.
      local.guard.enforceOrLog();
      if (espStage(local.network, local.tunnel) !== 'off')
        this.#host.encryption.connect(
          local.network.id,
          plainVteps(this.#ends, this.#peers.vteps()),
          !this.#keepsUnknownRows,
        );
      const written = this.#written;
      // If a step fails, the kernel's rows are unknown.
      this.#written = undefined;
      this.#written =
        written === undefined ? this.#writeAll(overlay, local) : this.#writeChanges(overlay, local, written);
      if (carriesBroadcast(local.network)) this.#writeFloodRows(overlay, local.network, this.#written);
    } catch (error) {
      this.#host.logger.error({ network: local.network.name, error: errorText(error) }, 'cannot program peers');
    }
  }

  #writeAll(overlay: NetworkNamespace, local: LocalPart): MutableRows {
    const { neighbours, forwarding } = this.#peers.desiredRows(viewOf(local));
    const before = this.#before;
    this.#before = undefined;
    const changed = this.#writeRows(overlay, local.network, { neighbours, forwarding }, undefined, before);
    if (changed > 0 && this.#repairs.push(Date.now()) > rememberedRepairs) this.#repairs.shift();
    this.#writeFastPath(overlay, local, { neighbours, forwarding });
    return { neighbours: new Map(neighbours), forwarding: new Map(forwarding) };
  }

  #writeChanges(overlay: NetworkNamespace, local: LocalPart, written: MutableRows): MutableRows {
    const { network } = local;
    const { keys, rows } = this.#peers.takeChanges(viewOf(local));
    const ofKeys = (map: ReadonlyMap<string, string>): Map<string, string> =>
      new Map([...keys].flatMap((key) => (map.has(key) ? [[key, map.get(key) ?? '']] : [])));
    const known = { neighbours: ofKeys(written.neighbours), forwarding: ofKeys(written.forwarding) };
    this.#writeRows(overlay, network, rows, known);
    for (const kind of ['neighbours', 'forwarding'] as const) {
      for (const key of keys) written[kind].delete(key);
      for (const [key, value] of rows[kind]) written[kind].set(key, value);
    }
    if (!takesFastPath(network)) return written;
    const own = local.endpoints.filter(({ address }) => keys.has(plainAddress(address)));
    const endpoints = planEndpoints(network, own, local.ports, local.entranceId);
    const peers = planPeers(network, rows, this.#peers);
    const isDone = this.#host.fastPath.change(overlay, network.id, keys, { endpoints, peers });
    if (!isDone) this.#writeFastPath(overlay, local, written);
    return written;
  }

  #writeFloodRows(overlay: NetworkNamespace, network: OverlayNetwork, rows: PeerRows): void {
    for (const position of network.subnets.keys())
      reconcileFloodRows(overlay, position, rowsOfSubnet(network, rows, position), !this.#keepsUnknownRows);
  }

  #writeFastPath(overlay: NetworkNamespace, local: LocalPart, rows: PeerRows): void {
    const { network, mtu, tunnel, endpoints, ports } = local;
    if (!takesFastPath(network)) return;
    this.#host.fastPath.reconcile(overlay, {
      networkId: network.id,
      mtu,
      isMesh: network.ingress,
      vtep: tunnel.vtep,
      dataPathPort: tunnel.dataPathPort,
      endpoints: planEndpoints(network, endpoints, ports, local.entranceId),
      peers: planPeers(network, rows, this.#peers),
      beforeOpen: () => local.guard.enforce(),
    });
    local.links.keepGate();
  }

  /**
   * @param known the device's rows; undefined = read them from the kernel.
   * @param before the rows that were written last.
   * @returns how many of these other programs had changed.
   */
  #writeRows(
    overlay: NetworkNamespace,
    network: OverlayNetwork,
    rows: PeerRows,
    known?: PeerRows,
    before?: PeerRows,
  ): number {
    let changed = 0;
    for (const position of network.subnets.keys()) {
      const counts = reconcilePeerRows(
        overlay,
        position,
        rowsOfSubnet(network, rows, position),
        !this.#keepsUnknownRows,
        known && rowsOfSubnet(network, known, position),
        before && rowsOfSubnet(network, before, position),
      );
      changed += counts.changed;
      if (counts.replaced + counts.removed > 0) {
        this.#host.logger.debug({ network: network.name, position, ...counts }, 'peer rows reconciled');
      }
    }
    return changed;
  }
}

function viewOf({ tunnel, endpoints, loadBalancer }: LocalPart): LocalView {
  const own = loadBalancer === undefined ? endpoints : [...endpoints, loadBalancer];
  return {
    vtep: tunnel.vtep,
    addresses: new Set(own.flatMap(plainAddresses)),
    macs: new Set(own.map(({ mac }) => mac)),
  };
}

function rowsOfSubnet(network: OverlayNetwork, { neighbours, forwarding }: PeerRows, position: number): PeerRows {
  const own = new Map([...neighbours].filter(([address]) => subnetOf(network, address) === position));
  const macs = new Set(own.values());
  return { neighbours: own, forwarding: new Map([...forwarding].filter(([mac]) => macs.has(mac))) };
}
