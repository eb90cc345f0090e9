/** Lets this host's VXLAN devices receive only from the swarm's members. The fast path checks each sender's record instead. */
import type { NetworkNamespace } from '@skein/netlink';
import { errorText, type Logger } from '../../../base/index.ts';
import { ManagedTable, type TableWatch } from '../../nftables/index.ts';
import type { OverlayState } from '../state.ts';
import type { ClusterAttachment, OverlayNetwork, TunnelEnds } from '../types.ts';
import { isInWireguard, plainEnds } from '../vxlan/ends.ts';
import { MemberHosts } from './member-hosts.ts';
import { type MemberRules, membersIn, membersTable } from './table.ts';

export interface MemberFilterOptions {
  readonly namespace: NetworkNamespace;
  readonly state: Pick<OverlayState, 'networks'>;
  readonly tables: TableWatch;
  /** As in `MemberHosts`. */
  readonly graceMs: number;
  readonly logger: Logger;
}

export class MemberFilter implements Disposable {
  readonly #logger: Logger;
  readonly #table: ManagedTable<MemberRules>;
  readonly #hosts: MemberHosts;
  /** By network ID, without those inside WireGuard. BOUNDED by the networks of this host's containers. */
  readonly #networks = new Map<string, Pick<MemberRules, 'ports' | 'vnis'>>();
  #hasTable: boolean;
  #due: NodeJS.Immediate | undefined;

  /** Changes nothing in the kernel yet. It starts from an earlier daemon's networks and members, so that none of them has a gap. */
  constructor({ namespace, state, tables, graceMs, logger }: MemberFilterOptions) {
    this.#logger = logger;
    this.#table = ManagedTable.open(namespace, membersTable);
    this.#hasTable = this.#table.exists();
    this.#hosts = new MemberHosts(graceMs, () => this.#applySoon());
    this.#hosts.add(membersIn(this.#table.read()));
    for (const stored of state.networks.all().values()) this.#add(stored.network, stored);
    tables.keep(this.#table, "of the swarm's members");
  }

  /** @returns whether a member has this plain address. */
  isMember(address: string): boolean {
    return this.#hosts.has(address);
  }

  /** Takes the VTEPs in an earlier daemon's rows. That daemon's table may be gone. */
  adopt(vteps: Iterable<string>): void {
    this.#hosts.add(vteps);
  }

  /** @param attachment undefined when this host leaves the swarm. */
  follow(attachment: ClusterAttachment | undefined): void {
    this.#hosts.follow(attachment);
  }

  /** @returns whether a node was removed. `resynchronize` then drops its packets. */
  setNodes(addresses: readonly string[]): boolean {
    return this.#hosts.setNodes(addresses);
  }

  /** Call it before the network has devices with these ends, and again when those with other ends are gone. */
  protect(network: OverlayNetwork, ends: TunnelEnds, { keepsPorts }: { keepsPorts: boolean }): void {
    this.#add(network, ends, keepsPorts ? this.#networks.get(network.id)?.ports : []);
    this.#apply();
  }

  forget(networkId: string): void {
    if (this.#networks.delete(networkId)) this.#apply();
  }

  /** Forgets all other networks. A failure is logged. */
  retain(networkIds: readonly string[]): void {
    for (const id of this.#networks.keys()) if (!networkIds.includes(id)) this.#networks.delete(id);
    this.#applyOrLog();
  }

  /** Drops the addresses of former members. A failure is logged. */
  resynchronize(): void {
    this.#hosts.review();
    this.#applyOrLog();
  }

  /** The table stays as it is. */
  [Symbol.dispose](): void {
    clearImmediate(this.#due);
    this.#hosts.close();
    this.#table[Symbol.dispose]();
  }

  #add({ id, subnets }: OverlayNetwork, ends: TunnelEnds, formerPorts: readonly number[] = []): void {
    const ports = [...new Set([...formerPorts, ...plainEnds(ends).map(({ dataPathPort }) => dataPathPort)])];
    if (ports.length === 0) this.#networks.delete(id);
    else this.#networks.set(id, { ports, vnis: subnets.map(({ vni }) => vni) });
  }

  #applySoon(): void {
    if (this.#networks.size === 0) return;
    this.#due ??= setImmediate(() => {
      this.#due = undefined;
      this.#applyOrLog();
    });
  }

  #applyOrLog(): void {
    try {
      this.#apply();
    } catch (error) {
      this.#logger.error({ error: errorText(error) }, 'cannot update the hosts from which VXLAN is accepted');
    }
  }

  #apply(): void {
    const networks = [...this.#networks.values()];
    if (networks.length === 0) {
      if (this.#hasTable) this.#table.remove();
      this.#hasTable = false;
      return;
    }
    this.#hasTable = true;
    this.#table.apply({
      ports: [...new Set(networks.flatMap(({ ports }) => ports))].sort((a, b) => a - b),
      vnis: networks.flatMap(({ vnis }) => vnis),
      members: this.#hosts.addresses().filter((vtep) => !isInWireguard({ vtep })),
    });
  }
}
