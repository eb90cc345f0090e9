import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Drop, Evidence, Hop, Side, Sighting } from '../model/trace.ts';
import { explain } from './verdict.ts';

type Point = readonly [link: Sighting['link'], direction: Sighting['direction'], way: Sighting['way']];

/** Everything that a packet and its reply pass, in order, by host. */
const nearPoints: readonly Point[] = [
  ['container', 'out', 'there'],
  ['underlay', 'out', 'there'],
  ['underlay', 'in', 'back'],
  ['container', 'in', 'back'],
];
const farPoints: readonly Point[] = [
  ['underlay', 'in', 'there'],
  ['container', 'in', 'there'],
  ['container', 'out', 'back'],
  ['underlay', 'out', 'back'],
];
const vteps = ['172.31.1.5', '172.31.1.6'] as const;

function sightings(points: readonly Point[], size = 1500): Sighting[] {
  return points.map(([link, direction, way]): Sighting => {
    const tunnel = { vni: 4097, vtep: way === 'there' ? vteps : ([vteps[1], vteps[0]] as const) };
    return { link, direction, way, size, ...(link === 'underlay' && tunnel) };
  });
}

/** A host where everything is correct. @param end 0 = the source's, 1 = the target's. */
function side(end: 0 | 1, points: readonly Point[], changes: Partial<Side> = {}): Side {
  const own = end === 0 ? '10.0.1.3' : '10.0.1.4';
  const [ownMac, mac] =
    end === 0 ? ['02:42:0a:00:01:03', '02:42:0a:00:01:04'] : ['02:42:0a:00:01:04', '02:42:0a:00:01:03'];
  const vtep = vteps[end === 0 ? 1 : 0];
  return {
    node: `node${end + 1}`,
    vtep: vteps[end],
    network: { id: 'net', name: 'front', vni: 4097, mtu: 1450 },
    endpoint: {
      name: end === 0 ? 'client.1.x' : 'web.1.x',
      address: own,
      mac: ownMac ?? '',
      interfaceName: 'eth0',
    },
    inside: {
      link: { mac: ownMac ?? '', up: true, mtu: 1450 },
      hasAddress: true,
      route: { link: 'eth0', error: '' },
      neighbour: 'reachable',
      listeners: [{ address: '0.0.0.0', port: 80, waiting: 0, limit: 128 }],
    },
    record: { mac: mac ?? '', vtep },
    rows: { mac: mac ?? '', vtep },
    fastPath: { mac: mac ?? '', vtep },
    vni: 4097,
    underlay: { neighbour: 'reachable', mtu: 1500, error: '' },
    seen: sightings(points),
    drops: [],
    ...changes,
  };
}

const inside = (of: Side, changes: Partial<NonNullable<Side['inside']>>): Pick<Side, 'inside'> => ({
  inside: of.inside && { ...of.inside, ...changes },
});

/** @param passed how many points the packet and its reply passed, in order. */
function evidence(
  passed: number,
  near: Partial<Side> = {},
  far: Partial<Side> = {},
  more: Partial<Evidence> = {},
): Evidence {
  const order = [...nearPoints.slice(0, 2), ...farPoints, ...nearPoints.slice(2)].slice(0, passed);
  const of = (points: readonly Point[]): Point[] => points.filter((point) => order.includes(point));
  return {
    protocol: 'tcp',
    port: 80,
    source: { name: 'client.1', address: '10.0.1.3' },
    target: { name: 'web.1', address: '10.0.1.4', node: 'node2' },
    problem: 'no reply',
    largest: 0,
    near: side(0, of(nearPoints), near),
    far: side(1, of(farPoints), far),
    farProblem: '',
    ...more,
  };
}

/** @returns `node place: text; details` of the hop where the packet is lost. */
function lostAt(given: Evidence): string {
  const { hops } = explain(given);
  const lost = hops.filter(({ state }: Hop) => state === 'here');
  assert.ok(lost.length < 2, JSON.stringify(hops));
  return lost.map(({ node, place, text, details = [] }) => `${node} ${place}: ${[text, ...details].join('; ')}`).join();
}

const rule = (where: Drop['where']): Pick<Side, 'drops'> => ({
  drops: [{ where, way: 'unknown', rule: 'table ip filter, chain INPUT, handle 7', text: 'tcp dport 80 drop' }],
});
const [near, far] = [side(0, []), side(1, [])];

const cases: readonly (readonly [what: string, given: Evidence, expected: RegExp])[] = [
  [
    'a lost route',
    evidence(0, inside(near, { route: { link: 'eth1', error: '' } })),
    /^node1 route: 10.0.1.4 is routed to eth1; should be routed to eth0$/,
  ],
  ["the source's own firewall", evidence(0, rule('container')), /^node1 firewall: .*handle 7; tcp dport 80 drop$/],
  [
    'an interface that is down',
    evidence(0, inside(near, { link: { mac: '', up: false, mtu: 0 } })),
    /^node1 eth0: interface eth0 is down$/,
  ],
  [
    'a missing row, not resolved',
    evidence(0, { ...inside(near, { neighbour: 'failed' }), rows: { mac: '', vtep: '' } }),
    /^node1 peer row: there is no row for 10.0.1.4; should be 172.31.1.6 \(node2\)$/,
  ],
  ['a missing row, resolved', evidence(1, { rows: { mac: '', vtep: '' } }), /^node1 peer row: there is no row/],
  [
    'a target without a record',
    evidence(1, { rows: { mac: '', vtep: '' }, record: null }),
    /^node1 peer row: there is no row/,
  ],
  [
    'a silent VTEP',
    evidence(1, { underlay: { neighbour: 'incomplete', mtu: 1500, error: '' } }),
    /^node1 underlay: no host answers ARP for 172.31.1.6$/,
  ],
  [
    "the host's firewall",
    evidence(1, rule('host')),
    /^node1 firewall: dropped on its way to 172.31.1.6 by; table ip filter/,
  ],
  [
    'a drop without a rule',
    evidence(1, { drops: [{ where: 'host', way: 'unknown', rule: '', text: 'QDISC_DROP' }] }),
    /^node1 underlay: .*; the kernel's reason: qdisc drop$/,
  ],
  ['a firewall between the hosts', evidence(2), /^node2 underlay: the packet from 172.31.1.5 does not arrive$/],
  [
    'a wrong VNI',
    evidence(3, {}, { vni: 4098 }),
    /^node2 tunnel: the tunnel device has VXLAN 4098; should be VXLAN 4097$/,
  ],
  [
    'a task that has moved',
    evidence(3, {}, { endpoint: null, inside: null }),
    /^node2 tunnel: packet arrived, but 10.0.1.4 is not on this node$/,
  ],
  [
    "the target's firewall",
    evidence(4, {}, rule('container')),
    /^node2 firewall: dropped in the container's own namespace by; table ip filter/,
  ],
  [
    'a changed MAC address',
    evidence(4, {}, inside(far, { link: { mac: '02:42:0a:00:01:fe', up: true, mtu: 1450 } })),
    /^node2 eth0: eth0 has the MAC address 02:42:0a:00:01:fe; should be 02:42:0a:00:01:04$/,
  ],
  [
    'a full accept queue',
    evidence(4, {}, inside(far, { listeners: [{ address: '0.0.0.0', port: 80, waiting: 6, limit: 5 }] })),
    /^node2 program: the accept queue of port 80 is full/,
  ],
  [
    'a closed port',
    evidence(8, {}, inside(far, { listeners: [] }), { problem: 'refused' }),
    /^node2 program: no program listens on port 80$/,
  ],
  [
    'a server on loopback',
    evidence(8, {}, inside(far, { listeners: [{ address: '127.0.0.1', port: 80, waiting: 0, limit: 5 }] }), {
      problem: 'refused',
    }),
    /^node2 program: the program listens only on 127.0.0.1:80/,
  ],
  [
    'a missing row for the reply',
    evidence(5, {}, { rows: { mac: '', vtep: '' } }),
    /^node2 peer row: there is no row for 10.0.1.3; should be 172.31.1.5 \(node1\)$/,
  ],
  ['a firewall on the way back', evidence(6), /^node1 underlay: the packet from 172.31.1.6 does not arrive$/],
  [
    "the source's firewall, for the reply",
    evidence(8, rule('container')),
    /^node1 firewall: dropped in the source's own namespace/,
  ],
  ['a failure that has passed', evidence(8), /^$/],
];
for (const [what, given, expected] of cases) {
  test(`the packet is lost at ${what}`, () => assert.match(lostAt(given), expected));
}

test('a row that points to another host is found by the destination of the packet', () => {
  const wrong = ['172.31.1.5', '172.31.1.9'] as const;
  const seen = sightings(nearPoints.slice(0, 2)).map((each) => (each.vtep ? { ...each, vtep: wrong } : each));
  const { hops, because } = explain(evidence(2, { seen, record: { mac: '', vtep: '172.31.1.9' } }));
  assert.equal(hops.at(-1)?.text, '10.0.1.4 points to 172.31.1.9');
  assert.equal(because, 'node1 does not know that 10.0.1.4 has moved');
});

test('if only large packets are lost, the sightings of small ones do not count', () => {
  const small = sightings(farPoints.slice(0, 2), 90);
  const given = evidence(2, {}, { seen: small }, { problem: 'full size', largest: 1350 });
  const { hops, fix } = explain(given);
  assert.equal(hops.at(-1)?.text, 'not received; largest packet received: 1400 bytes');
  assert.match(fix ?? '', /to 1500, or recreate the network with --opt com.docker.network.driver.mtu=1400$/);
});

test('with WireGuard, the advice names the addresses and the port outside of the tunnel', () => {
  const [outer, other] = [{ outerAddress: '198.51.100.5' }, { outerAddress: '198.51.100.6' }];
  const blocked = explain(evidence(2, { ...outer, port: 4790 }, other));
  assert.equal(blocked.hops.at(-1)?.text, 'the packet from 198.51.100.5 does not arrive');
  assert.equal(blocked.possible?.[0]?.remedy, 'open UDP 4790 between 198.51.100.5 and 198.51.100.6');
  const seen = sightings(farPoints.slice(0, 2), 90);
  const narrow = explain(evidence(2, outer, { ...other, seen }, { problem: 'full size', largest: 1290 }));
  assert.match(narrow.fix ?? '', /to 1560, or recreate the network with --opt com.docker.network.driver.mtu=1340$/);
});

test('if ping crosses the tunnel and TCP does not, nobody is told to open its port', () => {
  const { because, fix, possible = [] } = explain(evidence(2, {}, {}, { answersPing: true }));
  assert.deepEqual([because, fix], [undefined, undefined]);
  assert.match(possible[0]?.test ?? '', /ethtool -K/);
  assert.doesNotMatch(JSON.stringify(possible), /open UDP/);
});

test('a UDP port on a host that cannot be asked is neither open nor closed', () => {
  const given = evidence(
    0,
    {},
    {},
    { protocol: 'udp', problem: 'no listener', far: null, farProblem: 'it runs dockerd' },
  );
  assert.deepEqual(explain(given), { hops: [], because: 'node2 was not asked: it runs dockerd' });
});

test('without the other host, the trace ends at the underlay and says so', () => {
  const { hops, because } = explain(evidence(2, {}, {}, { far: null, farProblem: 'it runs dockerd' }));
  assert.deepEqual(
    hops.map(({ state }) => state),
    ['ok', 'ok', 'not asked'],
  );
  assert.equal(because, 'node2 was not asked: it runs dockerd');
});

test('packets of a container to itself are routed over lo, which is not a fault', () => {
  const own = side(0, []);
  const looped = inside(own, { route: { link: 'lo', error: '' }, listeners: [] });
  const base = evidence(0, looped);
  const lost = (problem: Evidence['problem']): string[] =>
    explain({ ...base, far: base.near, target: { ...base.target, address: base.source.address }, problem })
      .hops.filter(({ state }) => state === 'here')
      .map(({ place }) => place);
  assert.deepEqual(lost('none'), []);
  assert.deepEqual(lost('refused'), ['program']);
});

test("a connection waits for a new task's closed port, unless its packets are lost before", () => {
  const drops: Drop[] = [
    { where: 'container', way: 'back', rule: 'table inet skein-wait, chain output, handle 3', text: 'drop' },
  ];
  const closed = { ...inside(side(1, []), { listeners: [] }), drops };
  const { hops, because, waitsMs } = explain(evidence(4, {}, { ...closed, waitsMs: 11_500 }));
  assert.deepEqual(
    [hops.at(-1)?.text, because, waitsMs],
    ['no program listens on port 80', 'web.1 is new, so the connection waits for the port to open (12 s left)', 11_500],
  );
  assert.equal(explain(evidence(4, {}, closed)).hops.at(-1)?.text, 'no program listens on port 80');
  assert.equal(explain(evidence(2, {}, { ...closed, waitsMs: 11_500 })).waitsMs, undefined);
});
