/** The fast path of a host whose kernel supports it. */
import { detachFromLink, type NetworkNamespace, Prefix, supportedAttachment } from '@skein/netlink';
import { errorText, type Logger, noteBpfRefusal } from '../../../base/index.ts';
import type { TunnelEnd } from '../types.ts';
import { HostPolicies } from './host-policies.ts';
import { NetworkPath } from './network-path.ts';
import { NoFastPath } from './no-fast-path.ts';
import { HostPrograms, programNames } from './programs.ts';
import { hostValue, indexKey } from './records.ts';
import type { FastPath, NetworkPlan } from './types.ts';
import { carriesLargeSegments, largestSegment, neighboursOf, underlayLink } from './underlay-link.ts';

/** `auto` attaches the programs with tcx (Linux 6.6) or, on older kernels, like `clsact`. */
export type FastPathMode = 'auto' | 'clsact' | 'off';

/** Link 0 means that the programs encapsulate nothing. */
const noTunnel = hostValue('0.0.0.0', 0, 0, Prefix.parse('0.0.0.0'), false);
/** The status counts hosts instead of listing more than these. */
const mostListedHosts = 3;

/**
 * @param cachesFlows the setting of the flow cache. With it, only the entrance's host has to see a connection of the mesh begin.
 * @returns the host's fast path. If it is off or not supported, the result removes what an earlier daemon attached.
 */
export function openFastPath(
  host: NetworkNamespace,
  mode: FastPathMode,
  logger: Logger,
  load: typeof HostPrograms.load = HostPrograms.load,
  cachesFlows = false,
): FastPath {
  if (mode === 'off') return new NoFastPath(host, logger, '--fast-path=off');
  try {
    const attachment = mode === 'auto' ? supportedAttachment() : mode;
    return new KernelFastPath(host, load(attachment), logger, cachesFlows);
  } catch (error) {
    return new NoFastPath(host, logger, noteBpfRefusal('fast-path', error, logger));
  }
}

class KernelFastPath implements FastPath {
  readonly takesLargeSegments: boolean;
  readonly #host: NetworkNamespace;
  readonly #programs: HostPrograms;
  readonly #logger: Logger;
  #opensMesh: boolean;
  /** By network ID. BOUNDED by the networks of this host's containers. */
  readonly #networks = new Map<string, NetworkPath>();
  readonly #policies: HostPolicies;
  /** Undefined before the first network. */
  #tunnel: TunnelEnd | undefined;
  /** Index of the underlay's link, which has the receiving program. */
  #underlay: number | undefined;

  constructor(host: NetworkNamespace, programs: HostPrograms, logger: Logger, opensMesh: boolean) {
    this.#opensMesh = opensMesh;
    this.#host = host;
    this.#programs = programs;
    this.#logger = logger;
    this.#policies = new HostPolicies(host, () => this.#reviewPeers());
    this.takesLargeSegments = carriesLargeSegments(host);
  }

  get status(): string {
    const hosts = new Set(this.#networks.values().flatMap((path) => path.hosts()));
    const exceptions = [...Map.groupBy(hosts, (vtep) => this.#obstacle(vtep))].flatMap(([reason, vteps]) => {
      const named = vteps.length > mostListedHosts ? `${vteps.length} hosts` : vteps.sort().join(', ');
      return reason === undefined ? [] : `off to ${named} (${reason})`;
    });
    return [this.#programs.attachment, ...exceptions].join(', ');
  }

  reconcile(overlay: NetworkNamespace, plan: NetworkPlan): void {
    try {
      this.#tunnel = { vtep: plan.vtep, dataPathPort: plan.dataPathPort };
      this.#policies.follow();
      const link = this.#followUnderlay(plan);
      const path =
        this.#networks.get(plan.networkId) ??
        new NetworkPath(this.#host, this.#programs, (vtep) => this.#obstacle(vtep) === undefined, this.#logger);
      this.#networks.set(plan.networkId, path);
      path.reconcile(overlay, plan, link);
      if (link !== undefined) this.#programs.attach(this.#host, link, this.#programs.receive);
    } catch (error) {
      this.#giveUp(plan.networkId, error);
    }
  }

  setCachesFlows(isOn: boolean): void {
    this.#opensMesh = isOn;
    if (this.#tunnel && this.#networks.size > 0) this.#followUnderlay(this.#tunnel);
  }

  largestSegment(vtep: string): number {
    return largestSegment(this.#host, vtep);
  }

  change(
    overlay: NetworkNamespace,
    networkId: string,
    addresses: ReadonlySet<string>,
    { endpoints, peers }: Pick<NetworkPlan, 'endpoints' | 'peers'>,
  ): boolean {
    const path = this.#networks.get(networkId);
    if (!path?.isWhole) return false;
    try {
      path.changePeers(addresses, peers);
      path.changeEndpoints(overlay, addresses, endpoints);
    } catch (error) {
      this.#giveUp(networkId, error);
    }
    return true;
  }

  wrongEntries(networkId: string): readonly string[] {
    return this.#networks.get(networkId)?.wrongEntries() ?? [];
  }

  hosts(networkId: string): readonly string[] {
    const path = this.#networks.get(networkId);
    if (path === undefined || (path.isMesh && !this.#opensMesh)) return [];
    return path.hosts().filter((vtep) => path.carries(vtep));
  }

  forget(networkId: string): void {
    using path = this.#networks.get(networkId);
    if (path === undefined) return;
    this.#networks.delete(networkId);
    path.clear();
    if (this.#networks.size > 0) return;
    this.#policies[Symbol.dispose]();
    this.#leaveUnderlay();
  }

  release(vtep: string): void {
    if (this.#networks.size > 0 && this.#tunnel?.vtep === vtep) return;
    this.#underlay = underlayLink(this.#host, vtep);
    this.#leaveUnderlay();
  }

  /** Closes maps and programs. Attached programs keep running for the next daemon. */
  [Symbol.dispose](): void {
    for (const path of this.#networks.values()) path[Symbol.dispose]();
    this.#networks.clear();
    this.#policies[Symbol.dispose]();
    this.#programs[Symbol.dispose]();
  }

  #obstacle(peer: string): string | undefined {
    return this.#tunnel && this.#policies.obstacle(this.#tunnel, peer);
  }

  #reviewPeers(): void {
    for (const [networkId, path] of this.#networks) {
      try {
        path.reviewPeers();
      } catch (error) {
        this.#giveUp(networkId, error);
      }
    }
  }

  /** Configures the link that has the VTEP's address, and detaches from the one that had it before. */
  #followUnderlay({ vtep, dataPathPort }: TunnelEnd): number | undefined {
    const link = underlayLink(this.#host, vtep);
    if (this.#underlay !== link) this.#leaveUnderlay();
    this.#underlay = link;
    const value =
      link === undefined
        ? noTunnel
        : hostValue(vtep, link, dataPathPort, neighboursOf(this.#host, link, vtep), this.#opensMesh);
    this.#programs.host.set(indexKey(0), value);
    return link;
  }

  #leaveUnderlay(): void {
    if (this.#underlay === undefined) return;
    detachFromLink({ namespace: this.#host, index: this.#underlay, direction: 'ingress' }, programNames.receive);
    this.#underlay = undefined;
  }

  /** Empties the maps, so that the programs pass all packets to the kernel. */
  #giveUp(networkId: string, cause: unknown): void {
    this.#logger.error({ networkId, error: errorText(cause) }, 'cannot use the fast path for a network');
    try {
      this.#networks.get(networkId)?.clear();
    } catch (error) {
      this.#logger.error({ networkId, error: errorText(error) }, 'cannot empty the maps of the fast path');
    }
  }
}
