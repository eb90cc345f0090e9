/** The addresses from which the swarm's other nodes send. It changes nothing in the kernel. */
import { GOSSIP_PORT, type NetworkDB, type PeerInfo, parseAddress, type TableChange } from '@skein/gossip';
import { decodePeer, peerTable } from '../peers/peer-exchange.ts';
import { canonicalAddress } from '../peers/peers.ts';
import type { ClusterAttachment } from '../types.ts';

/** Addresses of one node beside its advertised one: its VTEPs, and the sources that its routes or a NAT choose. */
const mostOfNode = 8;
/** Far above those of any real swarm. A compromised member can invent nodes. */
const mostAddresses = 16_384;

export class MemberHosts {
  readonly #graceMs: number;
  readonly #added: () => void;
  /** Plain address → when a member last had it, by `performance.now`. BOUNDED by `mostAddresses`. */
  readonly #seen = new Map<string, number>();
  /** By gossip name. BOUNDED by the gossip's peers, and by the messages between two calls of `review`. */
  readonly #ofNodes = new Map<string, Set<string>>();
  /** The managers' last list, with an address for each node. */
  #listed: readonly string[] = [];
  /** The gossip names whose address has left that list. BOUNDED by the gossip's peers. */
  readonly #unlisted = new Map<string, 'removed' | 'moved'>();
  #attachment: ClusterAttachment | undefined;
  #watches = new DisposableStack();
  /** This host may not know all members, so it forgets none. */
  #isUnsure = true;

  /**
   * @param graceMs an address stays this long after its member has gone, because a restarted daemon has another name.
   * @param added runs when there is a new address.
   */
  constructor(graceMs: number, added: () => void) {
    this.#graceMs = graceMs;
    this.#added = added;
  }

  addresses(): string[] {
    return [...this.#seen.keys()];
  }

  has(address: string): boolean {
    return this.#seen.has(address);
  }

  /** Takes plain addresses, such as those that an earlier daemon knew. */
  add(addresses: Iterable<string>): void {
    const before = this.#seen.size;
    for (const address of addresses)
      if (this.#seen.size < mostAddresses || this.has(address)) this.#seen.set(address, performance.now());
    if (this.#seen.size > before) this.#added();
  }

  /** @param attachment undefined when this host leaves the swarm. */
  follow(attachment: ClusterAttachment | undefined): void {
    const gossip = attachment?.gossip;
    if (this.#isUnsure || gossip !== this.#attachment?.gossip) this.add(this.addresses());
    if (gossip !== this.#attachment?.gossip) this.#watch(gossip);
    this.#attachment = attachment;
    this.#isUnsure = attachment?.isResumed === true || attachment?.spare !== undefined;
    // The gossip may be on the other path, and know none of these.
    this.add(Object.entries(attachment?.spare?.vteps ?? {}).flat());
    this.review();
  }

  /**
   * Takes the managers' list. A lost node stays a member, because its containers may run, until it leaves that list.
   * @returns whether a node was removed. Its addresses go at once, although it keeps the gossip's keys for minutes.
   */
  setNodes(addresses: readonly string[]): boolean {
    // Managers of dockerd and of 0.5.0 send none.
    if (addresses.length === 0) return false;
    const listed = addresses.flatMap((address) => canonicalAddress(address) ?? []);
    const [had, has] = [new Set(this.#listed), new Set(listed)];
    const fate = listed.length < this.#listed.length ? 'removed' : 'moved';
    this.#listed = listed;
    const gossip = this.#attachment?.gossip;
    if (gossip === undefined || had.isSubsetOf(has)) return false;
    const gone = gossip.peers().filter((peer) => {
      const own = new Set(this.#addressesOf(peer));
      return !own.isDisjointFrom(had) && own.isDisjointFrom(has);
    });
    for (const { name } of gone) this.#unlisted.set(name, fate);
    if (fate === 'moved') return false;
    for (const { name } of gone) gossip.dismiss(name);
    for (const address of new Set(gone.flatMap((peer) => this.#addressesOf(peer))).difference(this.#current()))
      this.#seen.delete(address);
    return gone.length > 0;
  }

  /** Renews the addresses of the gossip's nodes, and forgets those that no member has had for the grace period. */
  review(): void {
    const current = this.#current();
    this.add(current);
    const names = new Set(this.#attachment?.gossip.peers().map(({ name }) => name));
    for (const byName of [this.#ofNodes, this.#unlisted])
      for (const name of byName.keys()) if (!names.has(name)) byName.delete(name);
    if (this.#isUnsure) return;
    for (const [address, time] of this.#seen)
      if (!current.has(address) && performance.now() - time > this.#graceMs) this.#seen.delete(address);
  }

  close(): void {
    this.#watches.dispose();
  }

  #current(): Set<string> {
    const isMember = ({ name, state }: PeerInfo): boolean =>
      state !== 'left' && this.#unlisted.get(name) !== 'removed' && !(state === 'failed' && this.#unlisted.has(name));
    const members = this.#attachment?.gossip.peers().filter(isMember) ?? [];
    return new Set(members.flatMap((peer) => this.#addressesOf(peer)));
  }

  #addressesOf({ name, address }: PeerInfo): string[] {
    const advertised = canonicalAddress(parseAddress(address, GOSSIP_PORT).host);
    return [...(advertised ? [advertised] : []), ...(this.#ofNodes.get(name) ?? [])];
  }

  #watch(gossip: NetworkDB | undefined): void {
    this.#watches.dispose();
    this.#watches = new DisposableStack();
    if (gossip === undefined) return;
    const takeRecord = ({ type, owner, value }: TableChange): void => {
      if (type !== 'delete' && owner !== gossip.nodeName) this.#learn(owner, decodePeer(value)?.vtep);
    };
    this.#watches.defer(gossip.watch(peerTable, undefined, takeRecord));
    // Only a holder of the swarm's keys gets this far.
    this.#watches.defer(gossip.onSender((name, host) => this.#learn(name, canonicalAddress(host))));
  }

  #learn(name: string, address: string | undefined): void {
    if (address === undefined || this.#unlisted.get(name) === 'removed') return;
    const known = this.#ofNodes.getOrInsertComputed(name, () => new Set());
    known.delete(address);
    const [oldest = ''] = known.add(address);
    if (known.size > mostOfNode) known.delete(oldest);
    this.add([address]);
  }
}
