import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { hasCode, NetlinkError } from '../errors.ts';
import { TestNamespaces } from '../testing.ts';
import { decodeLink, encodeLinkSpec } from './link-codec.ts';
import type { LinkSpec } from './link-spec.ts';
import { RouteSocket } from './route-socket.ts';

const namespaces = new TestNamespaces('links');
after(() => namespaces[Symbol.dispose]());

test('a new namespace has only its loopback link, which is up', () => {
  using socket = RouteSocket.open(namespaces.create('empty'));
  const links = socket.links.list();
  assert.deepEqual(
    links.map(({ name, up, loopback }) => ({ name, up, loopback })),
    [{ name: 'lo', up: true, loopback: true }],
  );
});

test('a bridge is created with its MAC, MTU, alias and settings', () => {
  using socket = RouteSocket.open(namespaces.create('bridge'));
  const bridge = socket.links.create({
    kind: 'bridge',
    name: 'br0',
    mac: '02:00:00:00:00:01',
    mtu: 1450,
    alias: 'ours: br0',
    up: true,
    multicastSnooping: false,
    ageingSeconds: 30,
  });
  assert.equal(bridge.kind, 'bridge');
  assert.equal(bridge.mac, '02:00:00:00:00:01');
  assert.equal(bridge.mtu, 1450);
  assert.equal(bridge.alias, 'ours: br0');
  assert.equal(bridge.up, true);
  assert.deepEqual(bridge.bridge, { stp: false, vlanFiltering: false, multicastSnooping: false, ageingSeconds: 30 });
  socket.links.set(bridge.index, { bridge: { multicastSnooping: true }, mtu: 1400, up: false, alias: '' });
  const changed = socket.links.get('br0');
  assert.deepEqual([changed?.bridge?.multicastSnooping, changed?.mtu, changed?.up], [true, 1400, false]);
  assert.deepEqual([changed?.alias, changed?.bridge?.ageingSeconds], [undefined, 30]);
});

test('a link is created in a device group, and changes it', () => {
  using socket = RouteSocket.open(namespaces.create('groups'));
  const { index, deviceGroup } = socket.links.create({ kind: 'bridge', name: 'br0', deviceGroup: 7 });
  assert.equal(deviceGroup, 7);
  socket.links.set(index, { deviceGroup: 0 });
  assert.equal(socket.links.get(index)?.deviceGroup, 0);
});

test('the GSO size of a veth can be set within the limits of its driver', (context) => {
  using socket = RouteSocket.open(namespaces.create('segments'));
  const { index } = socket.links.create({ kind: 'veth', name: 'veth0', peer: { name: 'veth1' } });
  const size = socket.links.get('veth0')?.gsoIpv4MaxSize;
  if (size === undefined) return context.skip('this kernel has no GSO size for IPv4 (Linux 6.3)');
  assert.equal(size, 65_536);
  socket.links.set(index, { gsoIpv4MaxSize: 185_000 });
  assert.deepEqual(
    ['veth0', 'veth1'].map((name) => socket.links.get(name)?.gsoIpv4MaxSize),
    [185_000, 65_536],
  );
  assert.throws(
    () => socket.links.set(index, { gsoIpv4MaxSize: 10_000_000 }),
    (error: unknown) => error instanceof NetlinkError && error.code === 'EINVAL',
  );
});

test('several links are deleted at once, even if some are already gone', () => {
  using socket = RouteSocket.open(namespaces.create('several'));
  const indices = ['one', 'two', 'three', 'four'].map((name) => socket.links.create({ kind: 'bridge', name }).index);
  const [one = 0, two = 0, three = 0] = indices;
  socket.links.delete(two);
  socket.links.deleteAll([one, two, three]);
  const left = (): string[] => socket.links.list().map(({ name }) => name);
  assert.deepEqual(left(), ['lo', 'four']);
  socket.links.deleteAll([one, two]);
  socket.links.deleteAll([]);
  assert.deepEqual(left(), ['lo', 'four']);
});

test('a veth pair can connect a bridge to another namespace', () => {
  const right = namespaces.create('veth-right');
  using socket = RouteSocket.open(namespaces.create('veth-left'));
  using other = RouteSocket.open(right);
  const bridge = socket.links.create({ kind: 'bridge', name: 'br0', up: true });
  const veth = socket.links.create({
    kind: 'veth',
    name: 'veth0',
    master: bridge.index,
    mtu: 1450,
    up: true,
    bridgePort: { hairpin: true, learning: false },
    peer: { name: 'eth0', mac: '02:42:0a:00:01:03', mtu: 1450, up: true, namespace: right },
  });
  const peer = other.links.get('eth0');
  assert.equal(veth.master, bridge.index);
  assert.equal(veth.bridgePort?.hairpin, true);
  assert.equal(veth.bridgePort?.learning, false);
  assert.equal(peer?.mac, '02:42:0a:00:01:03');
  assert.equal(peer?.parentIndex, veth.index);
  assert.equal(veth.parentIndex, peer?.index);
  assert.equal(typeof veth.linkNetnsid, 'number');
  assert.equal(other.links.get('eth0')?.carrier, true);
  socket.links.set(veth.index, { master: null });
  assert.equal(socket.links.get(veth.index)?.master, undefined);
  socket.links.delete(veth.index);
  assert.equal(other.links.get('eth0'), undefined);
});

test('by default, both ends of a veth pair are created in the same namespace', () => {
  const target = namespaces.create('veth-target');
  using socket = RouteSocket.open(namespaces.create('veth-origin'));
  using there = RouteSocket.open(target);
  socket.links.create({ kind: 'veth', name: 'a', namespace: target, up: true, peer: { name: 'b', up: true } });
  assert.deepEqual([socket.links.get('a'), socket.links.get('b')], [undefined, undefined]);
  assert.deepEqual([there.links.get('a')?.carrier, there.links.get('b')?.carrier], [true, true]);
});

test('a VXLAN device created in another namespace has its socket in the namespace of the connection', () => {
  const overlay = namespaces.create('vxlan-overlay');
  using host = RouteSocket.open(namespaces.create('vxlan-host'));
  using inside = RouteSocket.open(overlay);
  const bridge = inside.links.create({ kind: 'bridge', name: 'br0', up: true });
  const sourcePorts = { first: 61_440, last: 65_535 };
  const settings = { vni: 4097, port: 4789, sourcePorts, local: '172.31.1.5', proxy: true, l2miss: true };
  const spec = { kind: 'vxlan', ...settings } as const;
  const vxlan = host.links.create({ ...spec, name: 'vxlan0', namespace: overlay, master: bridge.index, up: true });
  assert.equal(host.links.get('vxlan0'), undefined);
  assert.equal(vxlan.master, bridge.index);
  assert.deepEqual(vxlan.vxlan, {
    ...settings,
    group: undefined,
    underlay: undefined,
    learning: false,
    l3miss: false,
    ttl: 0,
  });
  // The VNI is taken in the host's namespace, although the device is elsewhere.
  assert.throws(
    () => host.links.create({ ...spec, name: 'vx-again' }),
    (error: unknown) => error instanceof NetlinkError && error.code === 'EEXIST' && /VNI/.test(error.extendedAck ?? ''),
  );
});

test('a link can be moved to another namespace and renamed in one step', () => {
  const target = namespaces.create('move-target');
  using socket = RouteSocket.open(namespaces.create('move-source'));
  using there = RouteSocket.open(target);
  const vxlan = socket.links.create({ kind: 'vxlan', name: 'vx-001001', vni: 4097, port: 4789, local: 'fd00::5' });
  assert.equal(vxlan.vxlan?.local, 'fd00::5');
  socket.links.set(vxlan.index, { namespace: target, name: 'vxlan0' });
  assert.equal(socket.links.get('vx-001001'), undefined);
  assert.equal(there.links.get('vxlan0')?.vxlan?.vni, 4097);
});

test('an error has the operation, a code and the explanation of the kernel', () => {
  using socket = RouteSocket.open(namespaces.create('errors'));
  assert.throws(
    () => socket.links.create({ kind: 'vxlan', name: 'vx', vni: 2 ** 24, port: 4789 }),
    (error: unknown) => {
      assert.ok(error instanceof NetlinkError);
      assert.equal(error.code, 'ERANGE');
      assert.equal(error.operation, 'RTM_NEWLINK vxlan vx');
      assert.ok(error.extendedAck, 'the kernel explains a VNI out of range');
      assert.ok(error.message.includes(error.extendedAck));
      return true;
    },
  );
  assert.throws(() => socket.links.set(4242, { up: true }), { code: 'ENODEV' });
  assert.equal(socket.links.get('none'), undefined);
  socket.links.delete(4242);
});

test('a link is deleted again if its settings cannot be applied', () => {
  using socket = RouteSocket.open(namespaces.create('rollback'));
  assert.throws(() => socket.links.create({ kind: 'bridge', name: 'br0', bridgePort: { hairpin: true } }), {
    code: 'EOPNOTSUPP',
  });
  assert.equal(socket.links.get('br0'), undefined);
});

test('all links are listed, even if they need several datagrams', () => {
  using socket = RouteSocket.open(namespaces.create('many'));
  for (let n = 0; n < 60; n++) socket.links.create({ kind: 'vxlan', name: `vx${n}`, vni: n + 1, port: 4789 });
  const names = socket.links.list().map(({ name }) => name);
  assert.equal(names.length, 61);
  assert.ok(names.includes('vx59'));
});

test('a macvlan link is created in another namespace, on a parent of this one', () => {
  const target = namespaces.create('macvlan-target');
  const [host] = namespaces.pair('macvlan-host', 'macvlan-peer');
  using socket = RouteSocket.open(host);
  using there = RouteSocket.open(target);
  const parent = socket.links.get('eth0')?.index ?? 0;
  const link = { name: 'eth0', mac: '02:42:0a:63:00:09', alias: 'ours', namespace: target, parent } as const;
  const created = socket.links.create({ ...link, kind: 'macvlan', mode: 'bridge', up: true });
  assert.deepEqual([created.kind, created.macvlan, created.mac], ['macvlan', { mode: 'bridge' }, link.mac]);
  assert.deepEqual([created.parentIndex, there.links.get('eth0')?.alias], [parent, 'ours']);
  assert.throws(() => socket.links.create({ ...link, kind: 'macvlan' }), { code: 'EEXIST' });
  assert.equal(there.links.list().length, 2, 'no link with another name is left');
});

/** [specification, the kernel's attributes in IFLA_INFO_DATA] */
const children: readonly (readonly [LinkSpec, string])[] = [
  [{ kind: 'macvlan', name: 'x', parent: 7, mode: 'passthru' }, '0800010008000000'],
  [{ kind: 'ipvlan', name: 'x', parent: 7, mode: 'l3s', flag: 'private' }, '06000100020000000600020001000000'],
  [{ kind: 'vlan', name: 'x', parent: 7, id: 50 }, '0600010032000000'],
];

test('links on top of others are encoded as the kernel reads them', () => {
  for (const [spec, data] of children) {
    const message = Buffer.from(encodeLinkSpec(spec));
    assert.ok(message.toString('hex').includes(data), `${spec.kind}: ${message.toString('hex')}`);
    const { kind, parentIndex, ...link } = decodeLink(message);
    const settings = { macvlan: link.macvlan, ipvlan: link.ipvlan, vlan: link.vlan };
    assert.deepEqual([kind, parentIndex], [spec.kind, 7]);
    const { name: _name, parent: _parent, kind: _kind, ...wanted } = spec as LinkSpec & { parent: number };
    assert.deepEqual(Object.values(settings).filter(Boolean), [wanted]);
  }
});

test('VLAN, dummy and ipvlan links are created where the kernel has them', (context) => {
  const [host] = namespaces.pair('kinds-left', 'kinds-right');
  using socket = RouteSocket.open(host);
  const parent = socket.links.get('eth0')?.index ?? 0;
  const specs: readonly LinkSpec[] = [
    { kind: 'vlan', name: 'eth0.50', parent, id: 50 },
    { kind: 'dummy', name: 'dummy0' },
    { kind: 'ipvlan', name: 'ipvlan0', parent, mode: 'l3', flag: 'private' },
  ];
  const missing = specs.filter((spec) => {
    try {
      assert.equal(socket.links.create(spec).kind, spec.kind);
      return false;
    } catch (error) {
      if (hasCode(error, 'EOPNOTSUPP')) return true;
      throw error;
    }
  });
  if (missing.length > 0)
    context.skip(`this kernel has no links of kind ${missing.map(({ kind }) => kind).join(', ')}`);
});
