/** Enforces the rules of one overlay network on this host. A network without rules has no programs and no maps. */
import { setImmediate as turn } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type Link, NetworkNamespace } from '@skein/netlink';
import { errorText, type Logger, SkeinError } from '../../../base/index.ts';
import { fromLabel, type Member, type RuleSet } from '../../../base/policy/index.ts';
import type { NamespaceDirectory } from '../../links/index.ts';
import { bridgeName, networkNamespaceName, plainAddresses } from '../../links/index.ts';
import { subnetOf } from '../subnets.ts';
import type { OverlayNetwork } from '../types.ts';
import { reviewConnections } from './connections.ts';
import type { Enforcement } from './enforcement.ts';
import { nameless } from './entries.ts';
import { earlierProgram, ensureProgram, flawOf, guardedLinks, hasProgram, listLinks, removeProgram } from './links.ts';
import { Planner } from './plan.ts';
import { GuardPrograms } from './programs.ts';
import type { GuardedPeer, GuardedPort, GuardReport } from './types.ts';

/** When a network with traffic becomes guarded, replies to earlier datagrams may take this long. */
const unseenNs = 500_000_000n;

/** An endpoint of this host, with addresses in CIDR notation. */
export interface GuardedEndpoint {
  readonly address: string;
  readonly ipv6Address?: string | undefined;
  readonly mac: string;
  readonly portName: string;
  /** Undefined for the load balancer. */
  readonly member?: Member | undefined;
  /** nsfs file of its container. */
  readonly networkNamespace?: string | undefined;
}

/** The network as it is now. */
export interface GuardedNetwork {
  readonly network: () => OverlayNetwork;
  readonly endpoints: () => readonly GuardedEndpoint[];
  readonly peers: () => readonly (Omit<GuardedPeer, 'member'> & { readonly member: Member | undefined })[];
}

export interface GuardHost {
  readonly enforcement: Enforcement;
  readonly namespaces: NamespaceDirectory;
  readonly logger: Logger;
}

export class NetworkGuard {
  readonly #host: GuardHost;
  readonly #source: GuardedNetwork;
  #programs: GuardPrograms | undefined;
  #planner: Planner | undefined;
  /** The links may have programs of an earlier daemon. */
  #isAdopted: boolean;
  /** Peers in the maps of an earlier daemon. They stay until their records arrive, or the gossip is complete. */
  #inherited: readonly GuardedPeer[] = [];
  #keepsInherited: boolean;
  /** Indices of the links whose program was checked. BOUNDED by the network's links. */
  #checked = new Set<number>();
  #unseenUntil = 0n;
  /** The rules with which open connections were last compared. */
  #reviewed: unknown;
  /** Why the last attempt to enforce the rules failed. */
  #failure: string | undefined;
  /** Why the last review left connections open. */
  #reviewFailure: string | undefined;
  /** A review failed, or the rules were not in force. It is `due` again with each repair. */
  #review: 'done' | 'owed' | 'due' = 'done';
  #isClosed = false;

  constructor(host: GuardHost, isAdopted: boolean, source: GuardedNetwork) {
    this.#host = host;
    this.#isAdopted = isAdopted;
    this.#keepsInherited = isAdopted;
    this.#source = source;
  }

  get isGuarded(): boolean {
    const { id, ingress } = this.#source.network();
    return !ingress && this.#host.enforcement.rules?.networks.has(id) === true;
  }

  /**
   * Makes maps and programs match the rules, the members and the links. Call it before a new link goes up.
   * @throws SkeinError FailedPrecondition if the rules are not in force.
   */
  enforce(): void {
    const { rules, isAdopting } = this.#host.enforcement;
    const isUntouched = !this.isGuarded && !this.#isAdopted && this.#programs === undefined;
    if (isUntouched || isAdopting || this.#isClosed) return;
    const { id, name } = this.#source.network();
    try {
      using overlay = this.#host.namespaces.open(networkNamespaceName(id));
      if (rules !== undefined && this.isGuarded) this.#apply(overlay, rules);
      else this.#lift(overlay, rules !== undefined);
      this.#failure = undefined;
    } catch (cause) {
      this.#failure = errorText(cause);
      const message = `cannot enforce ${fromLabel} of network ${name} on this node: ${this.#failure}`;
      throw new SkeinError('FailedPrecondition', message, { cause });
    }
  }

  /** Like `enforce`, but logs a new failure. The next repair tries again, and repeats an incomplete review. */
  enforceOrLog(): void {
    const before = this.#failure;
    try {
      this.enforce();
    } catch (error) {
      if (this.#failure !== before) this.#host.logger.error({ error: errorText(error) }, 'cannot guard a network');
    }
    if (this.#review === 'due' && this.#failure === undefined) void this.reviewConnections();
  }

  /** Makes the next `enforce` compare maps and programs with the kernel's. */
  distrust(): void {
    this.#programs?.distrust();
    this.#checked.clear();
    if (this.#review === 'owed') this.#review = 'due';
  }

  /** From now on, members without a record are removed. */
  confirmPeers(): void {
    this.#keepsInherited = false;
    this.#inherited = [];
  }

  /** Closes the connections that changed rules forbid, and counts those that they audit. `inspect` reports a failure. */
  async reviewConnections(): Promise<void> {
    const { enforcement, logger } = this.#host;
    const { rules, isAdopting } = enforcement;
    const { id: networkId, name } = this.#source.network();
    // Until the rules are in force, forbidden connections can still open.
    const isInForce = this.#programs !== undefined && this.#failure === undefined && !isAdopting;
    this.#review = this.isGuarded && !isInForce ? 'owed' : 'done';
    if (rules === undefined || this.#programs === undefined) {
      this.#reviewed = undefined;
      this.#reviewFailure = undefined;
      return;
    }
    const endpoints = this.#source.endpoints();
    const own = endpoints.flatMap((each) => plainAddresses(each).map((address) => ({ ...each, address })));
    const members = new Map([...this.#peers(), ...own].map(({ address, member = nameless }) => [address, member]));
    const names = new Set(members.values().map((member) => member.name));
    const relevant = [rules.networks.get(networkId), new Map([...rules.services].filter(([each]) => names.has(each)))];
    if (isDeepStrictEqual(relevant, this.#reviewed)) return;
    this.#reviewed = undefined;
    let failure: string | undefined;
    for (const { member, networkNamespace, ...endpoint } of endpoints) {
      if (member === undefined || networkNamespace === undefined) continue;
      try {
        if (!NetworkNamespace.exists(networkNamespace)) continue;
        using container = NetworkNamespace.open(networkNamespace);
        const addresses = plainAddresses(endpoint);
        enforcement.count(reviewConnections(container, rules, { networkId, member, addresses, members }));
      } catch (error) {
        failure ??= `cannot close the forbidden connections of ${member.name}: ${errorText(error)}`;
      }
      // Listing takes milliseconds: the kernel has one table of connections for all namespaces.
      await turn();
      // Newer rules have their own review, and may allow what these forbid.
      if (enforcement.rules !== rules || this.#isClosed) return;
    }
    if (failure !== undefined && failure !== this.#reviewFailure)
      logger.error({ network: name, error: failure }, 'cannot close connections');
    this.#reviewFailure = failure;
    if (failure !== undefined) this.#review = 'owed';
    else if (isInForce) this.#reviewed = relevant;
  }

  /** Moves the kernel's counts to the host's. */
  collect(): void {
    const { id: networkId } = this.#source.network();
    this.#host.enforcement.count(this.#programs?.takeAttempts().map((each) => ({ networkId, ...each })) ?? []);
  }

  /** Compares the kernel with the rules, without changing anything. @returns undefined if the network has no rules. */
  inspect(): GuardReport | undefined {
    if (!this.isGuarded) return undefined;
    const { id: networkId } = this.#source.network();
    const programs = this.#programs;
    const problems = [this.#failure, this.#reviewFailure].flatMap((each) => each ?? []);
    if (programs !== undefined) {
      using overlay = this.#host.namespaces.open(networkNamespaceName(networkId));
      for (const link of guardedLinks(overlay, listLinks(overlay))) {
        const flaw = flawOf(link, programs.at[link.entrance]);
        if (flaw === 'missing') problems.push(`link ${link.name} lacks the program that enforces the rules`);
        if (flaw === 'late') problems.push(`the fast path runs before the rules on link ${link.name}`);
      }
      problems.push(...programs.wrongMaps().map((name) => `another program has changed the map ${name}`));
    }
    const enforced = this.#host.enforcement.rules?.networks.get(networkId)?.enforced === true;
    return { networkId, enforced, problems, refused: programs?.refusals() };
  }

  /** Stops working on the network. Attached programs keep running with the last rules. */
  close(): void {
    this.#isClosed = true;
    this.#programs?.[Symbol.dispose]();
    this.#programs = undefined;
  }

  #apply(overlay: NetworkNamespace, rules: RuleSet): void {
    const { attachment } = this.#host.enforcement;
    const { id } = this.#source.network();
    const links = listLinks(overlay);
    const entrances = guardedLinks(overlay, links);
    const ports = this.#portsOf(links);
    const isNew = this.#programs === undefined;
    if (this.#programs === undefined) {
      using earlier = this.#isAdopted ? earlierProgram(entrances) : undefined;
      this.#programs = new GuardPrograms(earlier);
      if (this.#keepsInherited) this.#inherited = this.#programs.peers();
    }
    const programs = this.#programs;
    if (this.#planner?.rules !== rules) this.#planner = new Planner(rules, id);
    const plan = this.#planner.plan(ports, this.#peers());
    if (programs.losesName(plan)) this.collect();
    const hadTraffic = isNew && !programs.isAdopted && ports.some(({ member }) => member !== nameless);
    if (hadTraffic) this.#unseenUntil = process.hrtime.bigint() + unseenNs;
    programs.configure(rules.networks.get(id)?.enforced === true, this.#unseenUntil);
    try {
      programs.write(plan);
    } finally {
      // Incomplete maps deny too much, which is better than no guard.
      for (const link of entrances.filter(({ target }) => !this.#checked.has(target.index)))
        ensureProgram(link, programs.at[link.entrance], attachment);
      this.#checked = new Set(entrances.map(({ target }) => target.index));
    }
  }

  /** Removes the programs. Before the rules have arrived, it only checks that there are none. */
  #lift(overlay: NetworkNamespace, hasRules: boolean): void {
    const entrances = guardedLinks(overlay, listLinks(overlay));
    if (this.#programs === undefined && !entrances.some(hasProgram)) {
      this.#isAdopted = false;
      return;
    }
    if (!hasRules) throw new Error('its rules have not arrived yet');
    for (const link of entrances) removeProgram(link);
    this.collect();
    this.#programs?.[Symbol.dispose]();
    this.#programs = undefined;
    this.#planner = undefined;
    this.#isAdopted = false;
    this.#checked.clear();
  }

  #peers(): GuardedPeer[] {
    const peers = this.#source.peers().map(({ member = nameless, ...peer }) => ({ ...peer, member }));
    const recorded = new Set(peers.map(({ address }) => address));
    this.#inherited = this.#inherited.filter(({ address }) => !recorded.has(address));
    return [...this.#inherited, ...peers];
  }

  #portsOf(links: readonly Link[]): GuardedPort[] {
    const network = this.#source.network();
    const byName = new Map(links.map((link) => [link.name, link]));
    return this.#source.endpoints().flatMap((endpoint) => {
      const { address, mac, portName, member = nameless } = endpoint;
      const index = byName.get(portName)?.index;
      const bridgeMac = byName.get(bridgeName(subnetOf(network, address)))?.mac;
      if (index === undefined || bridgeMac === undefined) return [];
      return [{ index, addresses: plainAddresses(endpoint), mac, bridgeMac, member }];
    });
  }
}

/** Applies the host's rules to all networks. @throws SkeinError of the first one that fails, after the others are done. */
export async function enforceAll(guards: readonly NetworkGuard[]): Promise<void> {
  const failures: unknown[] = [];
  for (const guard of guards) {
    try {
      guard.enforce();
    } catch (error) {
      failures.push(error);
    }
    // Loading the programs takes about 100 ms.
    await turn();
  }
  for (const guard of guards) await guard.reviewConnections();
  if (failures.length > 0) throw failures[0];
}
