import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { NetworkNamespace, RouteSocket, udpSocketIn, Wireguard } from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import type { TunnelSpec } from '../types.ts';
import { tunnelNamespaceName, Underlay } from './underlay.ts';

const outerAddress = '192.0.2.1';
const node = (number: number) => ({
  publicKey: new Uint8Array(32).fill(number),
  address: `fd73::${number}`,
  endpoint: { address: `192.0.2.${number}`, port: 4789 },
});
const spec: TunnelSpec = {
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
    NetworkNamespace.delete(join(directory, tunnelNamespaceName));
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
  assert.throws(() => underlay.apply(spec), error);
  assert.deepEqual(underlay.tunnels(), []);
  underlay.apply(undefined);
  assert.ok(underlay.namespace.equals(host));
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
  const peersOf = (underlay: Underlay) => underlay.tunnels()?.map(({ address, endpoint }) => [address, endpoint]);
  const expected = [
    ['fd73::2', '192.0.2.2'],
    ['fd73::3', '192.0.2.3'],
  ];
  {
    using underlay = new Underlay(host, directory, silentLogger());
    for (const _ of [1, 2]) underlay.apply(spec);
    assert.deepEqual(peersOf(underlay)?.sort(), expected);
    using route = RouteSocket.open(underlay.namespace);
    assert.equal(route.links.get('wg0')?.mtu, 1440);
    using outside = RouteSocket.open(host);
    const outer = outside.links.get('eth0')?.index ?? 0;
    outside.links.set(outer, { mtu: 1280 });
    underlay.apply(spec);
    assert.equal(route.links.get('wg0')?.mtu, 1280, 'the minimum of IPv6');
    outside.links.set(outer, { mtu: 1500 });
    route.links.delete(route.links.get('wg0')?.index ?? 0);
    underlay.resynchronize();
    assert.deepEqual(peersOf(underlay)?.sort(), expected);
  }
  using next = new Underlay(host, directory, silentLogger());
  assert.ok(!next.namespace.equals(host));
  next.apply({ ...spec, peers: [node(3)] });
  assert.deepEqual(peersOf(next), expected.slice(1));
  // Keeps the namespace, as an open connection does.
  using _held = NetworkNamespace.open(join(directory, tunnelNamespaceName));
  next.apply(undefined);
  assert.ok(next.namespace.equals(host));
  assert.equal(NetworkNamespace.exists(join(directory, tunnelNamespaceName)), false);
  next.apply(spec);
  assert.deepEqual(peersOf(next)?.sort(), expected);
});
