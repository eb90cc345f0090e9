/**
 * Tests a data path before networks use it. Each node has a VXLAN device like those of networks, alone in a namespace that ends
 * with the daemon, and echoes the datagrams of the others.
 */
import { familyOf, NetworkNamespace, Prefix, RouteSocket, udpSocketIn } from '@skein/netlink';
import { errorText } from '../../../base/index.ts';
import { macOfAddress } from '../../links/index.ts';
import type { OverlayHost } from '../overlay-host.ts';
import type { PathProbe, ProbeSpec } from '../types.ts';
import { createVxlan, openVxlan, vxlanOf } from './overlay-namespace.ts';
import { hasAddress, overlayMtu } from './underlay.ts';

/** The last two VNIs. Managers allocate from 4096 upwards. */
const networks = {
  plain: { id: 'probe', name: 'probe', vni: 0xff_ffff },
  encrypted: { id: 'encrypted-probe', name: 'with --opt encrypted', vni: 0xff_fffe },
} as const;
const subnet = Prefix.parse('10.0.0.0/8');
const addressAt = (index: number): string => subnet.address(BigInt(index + 1));
/** Echo (RFC 862). The first byte tells a request from an answer. */
const port = 7;
const [request, answer] = [0, 1];
/** Of IPv4 and UDP. */
const headerBytes = 28;

/** @throws SkeinError FailedPrecondition if the UDP port is taken, or this host cannot encrypt. */
export async function openProbe(host: OverlayHost, { end, vteps, mtu, encrypted }: ProbeSpec): Promise<PathProbe> {
  using parts = new DisposableStack();
  const network = networks[encrypted ? 'encrypted' : 'plain'];
  const underlay = host.underlay.namespaceOf(end);
  const own = vteps.indexOf(end.vtep);
  if (own < 0) throw new Error(`the managers do not know this node's address ${end.vtep}`);
  if (encrypted) {
    host.encryption.requireKernel(network, familyOf(end.vtep));
    parts.defer(() => host.encryption.forget(network.id));
    host.encryption.protect({ id: network.id, subnets: [network] }, end);
    host.encryption.connect(network.id, new Set(vteps), true);
  }

  const namespace = parts.use(NetworkNamespace.temporary());
  const route = parts.use(RouteSocket.open(namespace));
  const size = overlayMtu(underlay, { mtu, encrypted, subnets: [] }, end).link;
  const isTranslated = !encrypted && !hasAddress(underlay, end.vtep);
  const device = { name: 'vxlan0', namespace, vni: network.vni, mac: macOfAddress(addressAt(own)), mtu: size };
  await createVxlan(underlay, { ...vxlanOf({ ...end, isTranslated }, encrypted), ...device });
  const link = route.links.get(device.name);
  if (link === undefined) throw new Error(`link ${device.name} has disappeared`);
  const { index } = link;
  // The kernel would remove it some time after the namespace, and keep the port until then.
  parts.defer(() => route.links.delete(index));
  openVxlan(route, link);
  route.addresses.replace({ index, address: addressAt(own), prefixLength: subnet.length });
  /** Address → sizes that have not come back. */
  const awaited = new Map<string, Set<number>>();
  const sizes = mtu === undefined ? [1] : [1, size - headerBytes];
  for (const [place, destination] of vteps.entries()) {
    if (place === own) continue;
    const [ip, mac] = [addressAt(place), macOfAddress(addressAt(place))];
    route.fdb.replace({ index, mac, destination });
    route.neighbours.replace({ index, ip, mac });
    awaited.set(ip, new Set(sizes));
  }

  const socket = await udpSocketIn(namespace, { address: addressAt(own), port });
  parts.defer(() => socket.close());
  socket.on('error', (error) => host.logger.warn({ error: errorText(error) }, 'cannot send a probe of the data path'));
  const send = (kind: number, bytes: number, address: string) => socket.send(Buffer.alloc(bytes, kind), port, address);
  socket.on('message', (data, { address }) => {
    if (data[0] === answer) awaited.get(address)?.delete(data.length);
    else if (awaited.has(address)) send(answer, data.length, address);
  });
  const opened = parts.move();
  return {
    send: () => {
      for (const [address, missing] of awaited) for (const bytes of missing) send(request, bytes, address);
    },
    answered: (place) => {
      const missing = awaited.get(addressAt(place))?.size ?? 0;
      if (missing === 0) return 'all';
      return missing < sizes.length ? 'small' : 'none';
    },
    [Symbol.dispose]: () => opened.dispose(),
  };
}
