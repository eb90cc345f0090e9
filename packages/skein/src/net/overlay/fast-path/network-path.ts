/** The fast path of one network: its gate, its map entries, and the programs on its links. */
import { type NetworkNamespace, RouteSocket } from '@skein/netlink';
import type { Logger } from '../../../base/index.ts';
import { MeshLease } from '../../programs/index.ts';
import { ensureGate } from './gate.ts';
import { OwnedEntries } from './owned-entries.ts';
import type { HostPrograms, NetworkPrograms } from './programs.ts';
import {
  addressKey,
  endpointValue,
  indexKey,
  ipKey,
  meshValue,
  peerValue,
  type RemoteEndpoint,
  type Resident,
  residentValue,
  sandboxValue,
} from './records.ts';
import type { NetworkPlan, PlannedEndpoint } from './types.ts';
import { reachedOver } from './underlay-link.ts';

export class NetworkPath implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #shared: HostPrograms;
  readonly #own: NetworkPrograms;
  readonly #peers: OwnedEntries<RemoteEndpoint>;
  readonly #endpoints: OwnedEntries<Resident & { readonly gate: number }>;
  readonly #ports: OwnedEntries<Resident>;
  readonly #residents: OwnedEntries<Resident>;
  /** Index of the underlay's link. */
  #link: number | undefined;
  #mtu = 0;
  /** Index of the gate's end in the host's namespace. */
  #gate = 0;
  /** VTEP → whether the underlay's link leads to it. BOUNDED by the network's hosts since the last full reconciliation. */
  readonly #reached = new Map<string, boolean>();
  /** Address → peer, also of hosts that the kernel serves. BOUNDED by the network's endpoints. */
  readonly #planned = new Map<string, RemoteEndpoint>();
  readonly #isAllowed: (vtep: string) => boolean;
  readonly #lease: MeshLease;
  #isMesh = false;
  #isWhole = false;

  /** @param isAllowed whether the programs may exchange packets with a host. */
  constructor(host: NetworkNamespace, shared: HostPrograms, isAllowed: (vtep: string) => boolean, logger: Logger) {
    this.#lease = new MeshLease(logger);
    this.#isAllowed = isAllowed;
    this.#host = host;
    this.#shared = shared;
    this.#own = shared.forNetwork();
    this.#peers = new OwnedEntries(shared.peers, (peer) => [addressKey(peer.vni, peer.address), peerValue(peer)]);
    this.#endpoints = new OwnedEntries(shared.endpoints, ({ vni, address, gate, mac }) => [
      addressKey(vni, address),
      endpointValue(gate, mac),
    ]);
    this.#ports = new OwnedEntries(this.#own.ports, (resident) => [indexKey(resident.port), residentValue(resident)]);
    this.#residents = new OwnedEntries(this.#own.residents, (resident) => [
      ipKey(resident.address),
      residentValue(resident),
    ]);
  }

  /** Whether the last plan was applied completely. */
  get isWhole(): boolean {
    return this.#isWhole;
  }

  get isMesh(): boolean {
    return this.#isMesh;
  }

  /** Applies the whole plan, whatever the present state. @param link index of the underlay's link, if it exists. */
  reconcile(overlay: NetworkNamespace, plan: NetworkPlan, link: number | undefined): void {
    this.#isWhole = false;
    this.#link = link;
    this.#mtu = plan.mtu;
    this.#isMesh = plan.isMesh === true;
    this.#reached.clear();
    this.#planned.clear();
    for (const peer of plan.peers) this.#planned.set(peer.address, peer);
    const residents = residentsOf(overlay, plan.endpoints);
    const gate = ensureGate(this.#host, overlay, plan.networkId);
    plan.beforeOpen?.();
    this.#gate = gate.outside;
    const write = (until?: bigint): void =>
      this.#own.sandbox.set(indexKey(0), sandboxValue(gate.inside, plan.mtu, until));
    const vni = residents[0]?.vni ?? 0;
    const writeLease = (until: bigint): void => {
      write(until);
      this.#shared.mesh.set(indexKey(0), meshValue(vni, until));
    };
    if (this.#isMesh) this.#lease.keep(writeLease);
    else write();
    this.#residents.reconcile(residents);
    this.#ports.reconcile(residents);
    this.#peers.reconcile(this.#carriedOf(plan.peers));
    this.#shared.attach(this.#host, gate.outside, this.#shared.leave);
    this.#shared.attach(overlay, gate.inside, this.#own.enter);
    this.#attach(overlay, residents);
    // This comes last because it lets frames in.
    this.#endpoints.reconcile(this.#behindGate(residents));
    this.#isWhole = true;
  }

  /** Replaces this host's endpoints with these addresses. */
  changeEndpoints(overlay: NetworkNamespace, addresses: Iterable<string>, endpoints: readonly PlannedEndpoint[]): void {
    const residents = residentsOf(overlay, endpoints);
    this.#residents.change(addresses, residents);
    this.#ports.change(addresses, residents);
    this.#attach(overlay, residents);
    this.#endpoints.change(addresses, this.#behindGate(residents));
  }

  /** Replaces the peers with these addresses. */
  changePeers(addresses: ReadonlySet<string>, peers: readonly RemoteEndpoint[]): void {
    for (const address of addresses) this.#planned.delete(address);
    for (const peer of peers) this.#planned.set(peer.address, peer);
    this.#peers.change(addresses, this.#carriedOf(peers));
  }

  /** Asks again which hosts are allowed. Both directions need a peer's entry, so removing it hands both to the kernel. */
  reviewPeers(): void {
    this.#peers.change(this.#planned.keys(), this.#carriedOf([...this.#planned.values()]));
  }

  /** @returns the VTEPs of all peers. */
  hosts(): string[] {
    return [...new Set(this.#planned.values().map(({ vtep }) => vtep))];
  }

  /** @returns whether the programs exchange packets with a peer's host. */
  carries(vtep: string): boolean {
    return this.#reached.get(vtep) === true && this.#isAllowed(vtep);
  }

  /** @returns the addresses whose entries another program has changed or removed. */
  wrongEntries(): string[] {
    const all = [this.#endpoints, this.#peers, this.#ports, this.#residents];
    return [...new Set(all.flatMap((entries) => entries.wrong()))];
  }

  /** Removes all entries, so that the kernel handles the network's packets. */
  clear(): void {
    this.#isWhole = false;
    this.#planned.clear();
    for (const entries of [this.#endpoints, this.#peers, this.#ports, this.#residents]) entries.reconcile([]);
  }

  /** Closes maps and programs. Attached programs keep running for the next daemon. */
  [Symbol.dispose](): void {
    this.#lease[Symbol.dispose]();
    this.#own[Symbol.dispose]();
  }

  #carriedOf(peers: readonly RemoteEndpoint[]): RemoteEndpoint[] {
    if (this.#link === undefined) return [];
    const allowed = new Set(new Set(peers.map(({ vtep }) => vtep)).values().filter(this.#isAllowed));
    const unknown = allowed.difference(this.#reached);
    const reached = reachedOver(this.#host, this.#link, this.#mtu, unknown);
    for (const vtep of unknown) this.#reached.set(vtep, reached.has(vtep));
    return peers.filter(({ vtep }) => allowed.has(vtep) && this.#reached.get(vtep));
  }

  #attach(overlay: NetworkNamespace, residents: readonly Resident[]): void {
    for (const { port } of residents) this.#shared.attach(overlay, port, this.#own.send);
  }

  #behindGate(residents: readonly Resident[]): (Resident & { readonly gate: number })[] {
    return residents.map((resident) => ({ ...resident, gate: this.#gate }));
  }
}

/** @returns the endpoints whose ports exist. */
function residentsOf(overlay: NetworkNamespace, endpoints: readonly PlannedEndpoint[]): Resident[] {
  if (endpoints.length === 0) return [];
  using route = RouteSocket.open(overlay);
  return endpoints.flatMap(({ address, mac, vni, portName, isEntrance = false }) => {
    const port = route.links.get(portName)?.index;
    return port === undefined ? [] : [{ address, mac, vni, port, isEntrance }];
  });
}
