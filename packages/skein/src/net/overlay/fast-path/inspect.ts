/** Opens the fast path's maps through the programs on its links, whoever attached them. */
import { type BpfMap, formatAddress, formatMac, linkPrograms, type NetworkNamespace } from '@skein/netlink';
import { programNames } from './programs.ts';
import { addressKey } from './records.ts';

/** The maps of a program by name. Disposing closes them. */
export interface PortMaps extends Disposable {
  readonly maps: ReadonlyMap<string, BpfMap>;
}

/** @returns the maps at a container's port, or undefined if it has no program. The fast path is off then. */
export const openPortMaps = (overlay: NetworkNamespace, port: number): PortMaps | undefined =>
  openMaps(overlay, port, programNames.send);

/** The same at the underlay's link. */
export const openUnderlayMaps = (host: NetworkNamespace, link: number): PortMaps | undefined =>
  openMaps(host, link, programNames.receive);

function openMaps(namespace: NetworkNamespace, index: number, program: string): PortMaps | undefined {
  using programs = new DisposableStack();
  const attached = linkPrograms({ namespace, index, direction: 'ingress' });
  for (const each of attached) programs.use(each);
  const sender = attached.find(({ name }) => name === program);
  if (sender === undefined) return undefined;
  const opened = new DisposableStack();
  const maps = new Map(sender.maps().map((map) => [map.spec.name, opened.use(map)]));
  return { maps, [Symbol.dispose]: () => opened.dispose() };
}

/** @returns where the fast path sends packets for an IPv4 address on another host, or undefined if it does not. */
export function fastPathPeer(
  { maps }: PortMaps,
  vni: number,
  address: string,
): { vtep: string; mac: string } | undefined {
  const value = maps.get('peers')?.get(addressKey(vni, address));
  return value && { vtep: formatAddress(value.slice(0, 4)), mac: formatMac(value.slice(4, 10)) };
}
