/**
 * The virtual IPs of a network, as addresses of its bridge on this host. The kernel answers ping there, and refuses
 * connections that no task can take. Others are balanced at the socket and never arrive.
 */
import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  type Address,
  addressBits,
  type Family,
  familyOf,
  NetworkNamespace,
  Prefix,
  RouteSocket,
  readSysctl,
  writeSysctl,
} from '@skein/netlink';
import { ignoring } from '../../../base/errors.ts';
import { networkNamespaceName } from '../../links/index.ts';

/**
 * A container may remember the bridge as the neighbour of an address that has become a task's. The bridge forwards such
 * packets until the container asks again.
 */
const forwarding: Readonly<Record<Family, string>> = {
  ipv4: 'net.ipv4.ip_forward',
  ipv6: 'net.ipv6.conf.all.forwarding',
};

/** @returns the nsfs file of a network. @param beside that of one of its containers, which is in the same folder. */
export const networkPath = (networkId: string, beside: string): string =>
  join(dirname(beside), networkNamespaceName(networkId));

export class VirtualAddresses {
  /** Network ID → what its bridge has. BOUNDED by the networks of this host. */
  readonly #written = new Map<string, { readonly inode: bigint; readonly virtualIps: string }>();

  /**
   * Adds and removes addresses. Does nothing if the network is not on this host.
   * @param beside as for `networkPath`.
   */
  apply(networkId: string, beside: string, virtualIps: readonly string[]): void {
    const path = networkPath(networkId, beside);
    const inode = inodeOf(path);
    if (inode === undefined) {
      this.#written.delete(networkId);
      return;
    }
    const wanted = { inode, virtualIps: virtualIps.toSorted().join() };
    const known = this.#written.get(networkId);
    if (known?.inode === inode && known.virtualIps === wanted.virtualIps) return;
    using namespace = NetworkNamespace.open(path);
    reconcile(namespace, new Set(virtualIps));
    this.#written.set(networkId, wanted);
  }

  /**
   * Forgets all networks except these. A network that returns to this host has a new bridge, and often the inode of the former
   * one.
   */
  retain(networkIds: ReadonlySet<string>): void {
    for (const id of this.#written.keys()) if (!networkIds.has(id)) this.#written.delete(id);
  }
}

function reconcile(namespace: NetworkNamespace, virtualIps: ReadonlySet<string>): void {
  using route = RouteSocket.open(namespace);
  const present = route.addresses.list().filter(({ scope }) => scope === 'global');
  const subnets = present.filter((each) => !isSingle(each));
  const singles = present.filter(isSingle);
  for (const each of singles) if (!virtualIps.has(each.address)) route.addresses.delete(each);
  for (const address of virtualIps.difference(new Set(singles.map((each) => each.address)))) {
    const bridge = subnets.find((each) => Prefix.parse(`${each.address}/${each.prefixLength}`).contains(address));
    if (bridge === undefined) continue;
    const family = familyOf(address);
    if (readSysctl(namespace, forwarding[family]) !== '1') writeSysctl(namespace, forwarding[family], 1);
    const prefixLength = addressBits(family);
    route.addresses.replace({ index: bridge.index, address, prefixLength, skipDuplicateDetection: true });
  }
}

const isSingle = ({ family, prefixLength }: Address): boolean => prefixLength === addressBits(family);

function inodeOf(path: string): bigint | undefined {
  return ignoring(['ENOENT'], () => (NetworkNamespace.exists(path) ? statSync(path, { bigint: true }).ino : undefined));
}
