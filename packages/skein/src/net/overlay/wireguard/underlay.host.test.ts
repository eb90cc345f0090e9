import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { NetworkNamespace, PacketSocket, RouteSocket, udpSocketIn, Wireguard } from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import { reaches } from '../../links/testing.ts';
import type { WireguardSpec } from '../types.ts';
import { Underlay, wireguardNamespaceNames } from './underlay.ts';

const [tunnelNamespaceName = ''] = wireguardNamespaceNames;
const outerAddress = '192.0.2.1';
const node = (number: number) => ({
  publicKey: new Uint8Array(32).fill(number),
  address: `fd73::${number}`,
  endpoint: { address: `192.0.2.${number}`, port: 4789 },
});
const spec: WireguardSpec = {
  privateKey: new Uint8Array(32).fill(9),
  address: 'fd73::9',
  port: 4789,
  outerAddress,
  peers: [node(2), node(3)],
};

/** A host with one link, and the folder of its namespace files. */
function testHost(t: TestContext): { host: NetworkNamespace; directory: string } {
  const directory = mkdtempSync(join(tmpdir(), 'skein-wireguard-'));
  const host = NetworkNamespace.temporary();
  using route = RouteSocket.open(host);
  const { index } = route.links.create({ kind: 'bridge', name: 'eth0', mtu: 1500, up: true });
  route.addresses.add({ index, address: outerAddress, prefixLength: 24 });
  t.after(() => {
    for (const name of wireguardNamespaceNames) NetworkNamespace.delete(join(directory, name));
    host[Symbol.dispose]();
    rmSync(directory, { recursive: true });
  });
  return { host, directory };
}

using wireguard = Wireguard.open();
const hasWireguard = wireguard !== undefined;

test('a kernel without WireGuard is refused, and the missing module named', { skip: hasWireguard }, async (t) => {
  const { host, directory } = testHost(t);
  using underlay = new Underlay(host, directory, silentLogger());
  const error = { code: 'FailedPrecondition', message: /this node's kernel lacks the module wireguard$/ };
  await assert.rejects(underlay.requireWireguard(4789), error);
  assert.throws(() => underlay.apply([spec]), error);
  assert.deepEqual(underlay.tunnels(undefined), []);
  underlay.apply([]);
  assert.ok(underlay.namespaceOf(undefined).equals(host));
});

test('a UDP port that another program uses is refused before the node joins', async (t) => {
  const { host, directory } = testHost(t);
  using underlay = new Underlay(host, directory, silentLogger());
  for (const address of ['0.0.0.0', '::']) {
    const other = await udpSocketIn(host, { address, port: 4789 });
    try {
      await assert.rejects(underlay.requireWireguard(4789), { message: /^WireGuard cannot use UDP 4789, because/ });
    } finally {
      other.close();
    }
  }
});

const skip = !hasWireguard && 'the kernel lacks the module wireguard';

test('the tunnel is created, repaired, taken over by the next daemon, and removed', { skip }, (t) => {
  const { host, directory } = testHost(t);
  const peersOf = (underlay: Underlay) =>
    underlay.tunnels(undefined)?.map(({ address, endpoint }) => [address, endpoint]);
  const expected = [
    ['fd73::2', '192.0.2.2'],
    ['fd73::3', '192.0.2.3'],
  ];
  {
    using underlay = new Underlay(host, directory, silentLogger());
    for (const _ of [1, 2]) underlay.apply([spec]);
    assert.deepEqual(peersOf(underlay)?.sort(), expected);
    using route = RouteSocket.open(underlay.namespaceOf(undefined));
    assert.equal(route.links.get('wg0')?.mtu, 1440);
    using outside = RouteSocket.open(host);
    const outer = outside.links.get('eth0')?.index ?? 0;
    outside.links.set(outer, { mtu: 1280 });
    underlay.apply([spec]);
    assert.equal(route.links.get('wg0')?.mtu, 1280, 'the minimum of IPv6');
    outside.links.set(outer, { mtu: 1500 });
    route.links.delete(route.links.get('wg0')?.index ?? 0);
    underlay.resynchronize();
    assert.deepEqual(peersOf(underlay)?.sort(), expected);
  }
  using next = new Underlay(host, directory, silentLogger());
  assert.ok(!next.namespaceOf(undefined).equals(host));
  next.apply([{ ...spec, peers: [node(3)] }]);
  assert.deepEqual(peersOf(next), expected.slice(1));
  // Keeps the namespace, as an open connection does.
  using _held = NetworkNamespace.open(join(directory, tunnelNamespaceName));
  next.apply([]);
  assert.ok(next.namespaceOf(undefined).equals(host));
  assert.equal(NetworkNamespace.exists(join(directory, tunnelNamespaceName)), false);
  next.apply([spec]);
  assert.deepEqual(peersOf(next)?.sort(), expected);
});

test('the tunnel carries packets between two hosts, and the wire shows none of them', { skip }, async (t) => {
  using left = NetworkNamespace.temporary();
  using right = NetworkNamespace.temporary();
  using route = RouteSocket.open(left);
  route.links.create({ kind: 'veth', name: 'eth0', up: true, peer: { name: 'eth0', up: true, namespace: right } });
  const hosts = [left, right].map((namespace, index) => {
    const { d = '', x = '' } = generateKeyPairSync('x25519').privateKey.export({ format: 'jwk' });
    const peer = { ...node(index + 1), publicKey: Buffer.from(x, 'base64url') };
    return { namespace, peer, privateKey: Buffer.from(d, 'base64url') };
  });
  using opened = new DisposableStack();
  const [sender, receiver] = hosts.map(({ namespace, peer, privateKey }) => {
    using own = RouteSocket.open(namespace);
    own.addresses.add({ index: own.links.get('eth0')?.index ?? 0, address: peer.endpoint.address, prefixLength: 24 });
    const { directory } = testHost(t);
    const underlay = opened.use(new Underlay(namespace, directory, silentLogger()));
    const peers = hosts.map((host) => host.peer).filter((other) => other !== peer);
    underlay.apply([{ privateKey, address: peer.address, port: 4789, outerAddress: peer.endpoint.address, peers }]);
    return join(directory, tunnelNamespaceName);
  });
  using capture = PacketSocket.open(right, 'eth0');
  assert.ok(await reaches(String(sender), String(receiver), node(2).address));
  const frames = capture.drain().map(({ data }) => Buffer.from(data));
  // After the headers of Ethernet, IPv4 and UDP, WireGuard's type 4 marks data.
  assert.ok(frames.some((frame) => frame.length > 42 && frame.readUInt16BE(36) === 4789 && frame[42] === 4));
  assert.ok(frames.every((frame) => !frame.includes('knock')));
});
