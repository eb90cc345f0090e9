/** Names for the things in a snapshot. */

import { overlapsText } from '../../base/network/subnet.ts';
import { isHeavyLoss, lossyHosts } from '../causes/loss.ts';
import { renewCommand } from '../causes/remedies.ts';
import type { ClusterFacts, ContainerFacts, HostFacts, Snapshot } from '../model/facts.ts';
import type { CheckName } from '../model/findings.ts';

/** `web.1.x3k…` → `web.1`. */
export function shortName({ name, service }: Pick<ContainerFacts, 'name' | 'service'>): string {
  return service !== '' && name.startsWith(`${service}.`) ? name.split('.').slice(0, -1).join('.') : name;
}

export class View {
  readonly snapshot: Snapshot;
  /** `<network ID> <address>` → container. */
  readonly #containers = new Map<string, string>();
  readonly #hosts = new Map<string, string>();
  /** Container ID → name. */
  readonly #names = new Map<string, string>();
  /** By name. */
  readonly #services: ReadonlyMap<string, ClusterFacts['services'][number]>;
  readonly #lossy: ReadonlySet<string>;

  constructor(snapshot: Snapshot) {
    this.snapshot = snapshot;
    this.#lossy = lossyHosts(snapshot.hosts);
    this.#services = new Map(snapshot.cluster?.services.map((service) => [service.name, service]));
    for (const { endpoints, name } of snapshot.cluster?.tasks ?? [])
      for (const { networkId, address } of endpoints) this.#containers.set(`${networkId} ${address}`, name);
    for (const { containers, node, peers } of snapshot.hosts) {
      for (const container of containers) this.#names.set(container.id, shortName(container));
      for (const container of containers)
        for (const { networkId, address } of container.endpoints)
          this.#containers.set(`${networkId} ${address}`, shortName(container));
      for (const { address, hostname } of peers) if (hostname !== '') this.#hosts.set(address, hostname);
      for (const address of [node.address, node.dataPath]) this.#hosts.set(address, node.hostname);
    }
    if (snapshot.hosts.length === 0) this.#hosts.set(snapshot.node.address, snapshot.node.hostname);
    for (const { address, hostname } of snapshot.cluster?.nodes ?? []) this.#hosts.set(address, hostname);
  }

  get hosts(): readonly HostFacts[] {
    return this.snapshot.hosts;
  }

  /** @returns the container's name with its address, or the address alone. */
  container(networkId: string, address: string): string {
    const name = this.#containers.get(`${networkId} ${address}`);
    return name === undefined ? address : `${name} (${address})`;
  }

  service(name: string): ClusterFacts['services'][number] | undefined {
    return this.#services.get(name);
  }

  /** @returns whether a service is gone. Its containers and counters outlast it for a while. '' is no service. */
  isRemoved(service: string): boolean {
    return service !== '' && this.snapshot.cluster !== undefined && !this.#services.has(service);
  }

  /** @returns the containers of a host, without those of removed services. */
  containersOf({ containers }: HostFacts): ContainerFacts[] {
    return containers.filter(({ service }) => !this.isRemoved(service));
  }

  /** @returns whether the label `skein.doctor.skip` of a service names this check. */
  skips(service: string, check: CheckName): boolean {
    return this.service(service)?.skipped?.includes(check) ?? false;
  }

  /** The same for the check `traffic`, and also for a standalone container. */
  skipsTraffic(name: string): boolean {
    return this.skips(name, 'traffic') || this.hosts.some(({ connections }) => connections?.skipped.includes(name));
  }

  /** Replaces container IDs by names. */
  readable(text: string): string {
    return text.replace(/[0-9a-f]{64}/g, (id) => this.#names.get(id) ?? id.slice(0, 12));
  }

  /** @returns whether an address belongs to a network. */
  isOn(networkId: string, address: string): boolean {
    const networks = [
      ...this.snapshot.hosts.flatMap((host) => host.networks),
      ...(this.snapshot.cluster?.networks ?? []),
    ];
    return networks.some(
      ({ id, subnets }) => id === networkId && subnets.some((subnet) => overlapsText(subnet, address)),
    );
  }

  /** @returns the host's name, or its address. */
  host(address: string): string {
    return this.#hosts.get(address) || address;
  }

  /** @returns whether a host says that WireGuard does not reach the one with this address. */
  lacksWireguard(address: string): boolean {
    return this.hosts.some(({ wireguard = [] }) => wireguard.some((each) => each.address === address && !each.works));
  }

  /** @returns whether one of these hosts has a line that loses probes, and its tolerated loss can explain the count. */
  isLineLoss(hostnames: readonly string[], lost: number, total: number): boolean {
    return hostnames.some((name) => this.#lossy.has(name)) && !isHeavyLoss(lost, total);
  }

  /** The port of the tunnels, as `UDP 4789`. */
  get tunnelPort(): string {
    return `UDP ${this.snapshot.node.dataPathPort ?? 4789}`;
  }

  /** @returns the rule that drops a port of the swarm on one of two hosts, with the name of the host. */
  swarmDrop(port: string, addresses: readonly string[]): { hostname: string; rule: string } | undefined {
    for (const { node, swarmDrops = [] } of this.hosts) {
      const drop = swarmDrops.find((each) => each.port === port);
      if (drop && addresses.some((address) => address === node.address || address === node.dataPath))
        return { hostname: node.hostname, rule: drop.rule };
    }
    return undefined;
  }

  /** @returns the nodes that are ready, but were not asked, because the gossip does not know them. */
  unseenNodes(): { readonly names: string; readonly addresses: readonly string[] } | undefined {
    const { cluster, hosts, silent, noLeader } = this.snapshot;
    // Only a leader records the states of nodes.
    if (cluster === undefined || noLeader !== undefined) return undefined;
    const asked = [...hosts.map(({ node }) => ({ nodeId: node.id, address: node.address })), ...silent];
    const [ids, addresses] = [new Set(asked.map(({ nodeId }) => nodeId)), new Set(asked.map(({ address }) => address))];
    const unseen = cluster.nodes.filter(
      ({ id, address, ready, reachable }) => ready && reachable !== false && !ids.has(id) && !addresses.has(address),
    );
    // A dockerd does not tell its ID, and may gossip from another address than the one that the leader sees.
    const strangers = silent.filter(
      (each) => each.nodeId === '' && !cluster.nodes.some(({ address }) => address === each.address),
    );
    if (unseen.length <= strangers.length) return undefined;
    const [first = '', ...others] = unseen.map(({ hostname, id }) => hostname || id).sort();
    const names = others.length === 0 ? first : `${first} and ${plural(others.length, 'other node')}`;
    return { names, addresses: unseen.map(({ address }) => address) };
  }

  /** @returns the command that gives a container a new network. */
  renew(container: Pick<ContainerFacts, 'service' | 'name'>): string {
    return renewCommand(container);
  }
}

/** @returns the same text for both directions. */
export const between = (one: string, other: string): string => [one, other].sort().join(' <-> ');

/** @returns `3 rows`, `1 row`. */
export const plural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

/** @returns `about` of a finding on a container. */
export const aboutContainer = ({ service, name }: Pick<ContainerFacts, 'service' | 'name'>, hostname: string) => ({
  services: [service || name],
  nodes: [hostname],
});
