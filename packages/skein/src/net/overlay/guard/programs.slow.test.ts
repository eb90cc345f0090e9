/** Runs the programs in the kernel on single frames. No frame is sent anywhere. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type Family,
  linkPrograms,
  NetworkNamespace,
  parseAddress,
  parseMac,
  supportedAttachment,
  TC_NEXT,
} from '@skein/netlink';
import * as fc from 'fast-check';
import {
  compileRules,
  decide,
  fromLabel,
  type Labels,
  type Member,
  modeLabel,
  type Protocol,
  type RuleSet,
  stackLabel,
} from '../../../base/policy/index.ts';
import { macOfAddress } from '../../links/index.ts';
import { nameless } from './entries.ts';
import { Planner } from './plan.ts';
import { GuardPrograms } from './programs.ts';
import { attachSourceCheck, detachSourceCheck } from './source-check.ts';

const networkId = 'n';
const bridgeMac = '02:42:ff:00:00:01';
/** A test run gives frames the index of the loopback interface. */
const testedIndex = 1;
const [SYN, ACK] = [0x02, 0x10];

interface Endpoint extends Record<Family, string> {
  readonly member: Member;
  readonly mac: string;
  readonly isLocal: boolean;
}

function endpointOf(member: Member, number: number, isLocal: boolean): Endpoint {
  const ipv4 = `10.0.0.${number}`;
  return { member, ipv4, ipv6: `fd00::${number}`, mac: macOfAddress(ipv4), isLocal };
}
const service = (name: string): Member => ({ name, stack: /^(.*)_/.exec(name)?.[1] ?? '', standalone: false });

function rulesOf(network: Labels, services: Record<string, Labels> = {}): RuleSet {
  return compileRules({
    networks: [{ id: networkId, name: 'proxy', labels: network }],
    services: Object.entries(services).map(([name, labels]) => ({
      name,
      labels: { ...labels, [stackLabel]: service(name).stack },
      networkIds: [networkId],
    })),
    nodeAddresses: [],
  });
}

const words = (...values: number[]): Buffer => Buffer.from(values.flatMap((value) => [value >> 8, value & 0xff]));
const ethernet = (from: string, to: string, type: number, ...rest: Uint8Array[]): Buffer =>
  Buffer.concat([parseMac(to), parseMac(from), words(type), ...rest]);

interface Fragment {
  readonly id: number;
  /** In units of 8 bytes. */
  readonly offset: number;
  readonly more: boolean;
}

/** RFC 791 and RFC 8200. The programs read no checksums. */
function packet(
  family: Family,
  from: Endpoint,
  to: Endpoint,
  protocol: number,
  body: Buffer,
  piece?: Fragment,
): Buffer {
  const addresses = [parseAddress(from[family]), parseAddress(to[family])];
  const { id = 0, offset = 0, more = false } = piece ?? {};
  if (family === 'ipv4') {
    const header = words(0x4500, 20 + body.length, id, offset | (more ? 0x2000 : 0), 0x4000 | protocol, 0);
    return ethernet(from.mac, to.mac, 0x0800, header, ...addresses, body);
  }
  const extension = piece ? words(protocol << 8, (offset << 3) | Number(more), 0, id) : words();
  const header = words(0x6000, 0, extension.length + body.length, ((piece ? 44 : protocol) << 8) | 255);
  return ethernet(from.mac, to.mac, 0x86dd, header, ...addresses, extension, body);
}

const tcp = (source: number, destination: number, flags: number): Buffer =>
  words(source, destination, 0, 0, 0, 0, 0x5000 | flags, 0, 0, 0);
const short = (first: number, second: number): Buffer => words(first, second, 8, 0);

/** @returns the first packet of a connection, and its answer. */
function exchange(family: Family, client: Endpoint, server: Endpoint, protocol: Protocol, own: number, port: number) {
  const [icmp, echo, echoReply] = family === 'ipv4' ? [1, 8, 0] : [58, 128, 129];
  const kinds: Record<Protocol, [number, Buffer, Buffer]> = {
    tcp: [6, tcp(own, port, SYN), tcp(port, own, SYN | ACK)],
    udp: [17, short(own, port), short(port, own)],
    sctp: [132, short(own, port), short(port, own)],
    icmp: [icmp, short(echo << 8, 0), short(echoReply << 8, 0)],
    other: [47, short(0, 0), short(0, 0)],
  };
  const [number, request, reply] = kinds[protocol];
  return [packet(family, client, server, number, request), packet(family, server, client, number, reply)] as const;
}

/** One host's programs. */
class Host implements Disposable {
  readonly programs = new GuardPrograms();
  #planner = new Planner(rulesOf({}), networkId);
  #endpoints: readonly Endpoint[] = [];

  set(rules: RuleSet, endpoints: readonly Endpoint[]): this {
    this.#planner = new Planner(rules, networkId);
    this.#endpoints = endpoints;
    this.programs.configure(rules.networks.get(networkId)?.enforced === true, 0n);
    return this;
  }

  /** @returns whether the frame passes the sender's port, or the tunnel if the sender is on another host. */
  passes(sender: Endpoint, frame: Buffer): boolean {
    const { local = [], remote = [] } = Object.groupBy(this.#endpoints, ({ isLocal }) =>
      isLocal ? 'local' : 'remote',
    );
    const ports = local.map((each, position) => {
      const index = each === sender ? testedIndex : testedIndex + 1 + position;
      return { ...each, index, addresses: [each.ipv4, each.ipv6], bridgeMac };
    });
    const peers = remote.flatMap((each) => [each.ipv4, each.ipv6].map((address) => ({ ...each, address })));
    this.programs.write(this.#planner.plan(ports, peers));
    return this.programs.at[sender.isLocal ? 'port' : 'tunnel'].test(frame).verdict === TC_NEXT;
  }

  forgetFlows(): void {
    using opened = new DisposableStack();
    const maps = this.programs.at.port.maps().map((map) => opened.use(map));
    const flows = maps.find(({ spec }) => spec.name === 'flows');
    for (const [key] of flows?.entries() ?? []) flows?.delete(key);
  }

  [Symbol.dispose](): void {
    this.programs[Symbol.dispose]();
  }
}

test("the kernel's verdicts on random rules are those of `skein policy check`", async () => {
  const services = ['shop_api', 'shop_db', 'blog_web', 'loner'];
  const members = [...services.map(service), { ...service('shop_db'), standalone: true }, nameless];
  // Each member is on both hosts.
  const endpoints = [...members, ...members].map((member, index) =>
    endpointOf(member, index + 2, index < members.length),
  );
  // Few ports, so that ranges overlap and connections meet their edges. Pages of the maps have 256 ports.
  const edges = [1, 80, 255, 256, 511, 5432, 32_768, 40_000, 65_535];
  const edge = fc.constantFrom(...edges);
  const range = fc.tuple(edge, edge).map((both) => `:${Math.min(...both)}-${Math.max(...both)}`);
  const ports = fc.tuple(
    fc.oneof(
      edge.map((port) => `:${port}`),
      range,
    ),
    fc.constantFrom('', '', '/udp', '/sctp'),
  );
  const item = fc
    .tuple(fc.constantFrom('api', 'shop_db', 'shop_*', 'blog_web', '/loner', '/*'), fc.option(ports, { freq: 8 }))
    .map(([name, suffix]) => name + (suffix?.join('') ?? ''));
  const labels = fc.record(
    {
      [fromLabel]: fc.array(item, { maxLength: 12, size: 'max' }).map((items) => items.join(',') || 'none'),
      [modeLabel]: fc.constantFrom('audit', 'enforce'),
    },
    { requiredKeys: [] },
  ) as fc.Arbitrary<Labels>;
  const connection = fc.record({
    family: fc.constantFrom<Family>('ipv4', 'ipv6'),
    ends: fc.shuffledSubarray(endpoints, { minLength: 2, maxLength: 2 }),
    protocol: fc.constantFrom<Protocol>('tcp', 'tcp', 'udp', 'udp', 'sctp', 'icmp', 'other'),
    port: fc.constantFrom(...edges.flatMap((port) => [port - 1, port, Math.min(port + 1, 65_535)])),
  });
  const seen = { allow: 0, audit: 0, deny: 0 };
  // All rule sets go into the same maps, so entries that an earlier one left would show.
  using host = new Host();
  const property = fc.property(
    labels,
    fc.record(Object.fromEntries(services.map((name) => [name, labels]))),
    fc.array(connection, { minLength: 40, maxLength: 40 }),
    (network, own, connections) => {
      const rules = rulesOf(network, own);
      host.set(rules, endpoints);
      for (const { family, ends, protocol, port: anyPort } of connections) {
        const [client, server] = ends;
        if (!client || !server || (!client.isLocal && !server.isLocal)) continue;
        const port = protocol === 'icmp' || protocol === 'other' ? 0 : anyPort;
        const attempt = { client: client.member, server: server.member, protocol, port };
        const { verdict } = decide(rules, { networkId, ...attempt });
        seen[verdict]++;
        host.forgetFlows();
        const [request, reply] = exchange(family, client, server, protocol, 50_000, port);
        const what = JSON.stringify({ family, ...attempt });
        assert.equal(host.passes(client, request), verdict !== 'deny', `the request of ${what}`);
        if (verdict !== 'deny') assert.ok(host.passes(server, reply), `the reply of ${what}`);
        const isCounted = verdict === 'deny' || (verdict === 'audit' && (client.isLocal || client.member === nameless));
        assert.deepEqual(host.programs.takeAttempts(), isCounted ? [{ ...attempt, verdict, count: 1 }] : []);
      }
    },
  );
  await fc.assert(property, { numRuns: 100 });
  assert.ok(Math.min(...Object.values(seen)) > 200, `too few cases of one verdict: ${JSON.stringify(seen)}`);
});

const [api, db, web] = [
  endpointOf(service('api'), 2, true),
  endpointOf(service('db'), 3, true),
  endpointOf(service('web'), 4, false),
];
const balancer = endpointOf(nameless, 5, false);
const everybody = [api, db, web, balancer];
const closed = { [fromLabel]: 'none' };
const toDb = rulesOf(closed, { db: { [fromLabel]: 'api:5432, api:53/udp, web:5432' } });

for (const family of ['ipv4', 'ipv6'] as const) {
  test(`${family}: a server only replies, and a client that loses its permission cannot pose as one`, () => {
    using host = new Host().set(toDb, everybody);
    const [request, reply] = exchange(family, api, db, 'udp', 50_000, 53);
    assert.equal(host.passes(db, reply), false, 'a reply without a request');
    assert.equal(host.passes(db, packet(family, db, api, 6, tcp(5432, 22, SYN))), false, 'a SYN from the allowed port');
    assert.equal(host.passes(db, packet(family, db, api, 6, tcp(5433, 22, ACK))), false, 'an ACK from another port');
    host.set(rulesOf({}, { db: { [fromLabel]: 'api:53/udp' } }), everybody);
    assert.deepEqual([host.passes(api, request), host.passes(db, reply)], [true, true]);
    host.set(rulesOf({}, { db: closed }), everybody);
    assert.deepEqual([host.passes(db, reply), host.passes(api, request)], [true, false], 'api accepts everybody');
  });

  test(`${family}: later fragments follow their first one, which must have the whole header`, () => {
    using host = new Host().set(toDb, everybody);
    const piece = (id: number, offset: number, body: Buffer, protocol = 17): boolean =>
      host.passes(api, packet(family, api, db, protocol, body, { id, offset, more: offset === 0 }));
    assert.deepEqual([piece(1, 0, short(50_000, 53)), piece(1, 1, short(0, 0))], [true, true]);
    assert.deepEqual([piece(2, 0, short(50_000, 54)), piece(2, 1, short(50_000, 53))], [false, false]);
    // The frame goes on after the packet, with what looks like the rest of the header.
    const header = tcp(50_000, 5432, ACK);
    const cut = packet(family, api, db, 6, header.subarray(0, 8), { id: 3, offset: 0, more: true });
    assert.equal(host.passes(api, Buffer.concat([cut, header.subarray(8)])), false);
    assert.ok(piece(3, 0, header, 6));
  });
}

test("replies to unseen requests pass only for a moment, and the doctor's probes only to and from load balancers", () => {
  using host = new Host().set(toDb, everybody);
  const [, reply] = exchange('ipv4', api, db, 'udp', 50_000, 53);
  host.programs.configure(true, process.hrtime.bigint() + 3_600_000_000_000n);
  assert.deepEqual(
    [host.passes(db, reply), host.passes(db, packet('ipv4', db, api, 17, short(54, 50_000)))],
    [true, false],
  );
  host.programs.configure(true, process.hrtime.bigint());
  assert.equal(host.passes(db, reply), false);
  const probe = (to: Endpoint, flags: number): boolean =>
    host.passes(api, packet('ipv4', api, to, 6, tcp(61_009, 9, flags)));
  assert.deepEqual([probe(balancer, ACK), probe(balancer, SYN), probe(web, ACK)], [true, false, false]);
  assert.ok(host.passes(balancer, packet('ipv4', balancer, api, 6, tcp(9, 61_009, 0x04))));
});

const syn = (family: Family, from: Endpoint, to: Endpoint): Buffer =>
  packet(family, from, to, 6, tcp(50_000, 5432, SYN));
const arp = (from: Endpoint, mac: string, address: string): Buffer =>
  ethernet(
    from.mac,
    'ff:ff:ff:ff:ff:ff',
    0x0806,
    words(1, 0x0800, 0x0604, 2),
    parseMac(mac),
    parseAddress(address),
    Buffer.alloc(10),
  );
const discovery = (type: number, from: Endpoint, target: string, mac: string): Buffer =>
  packet(
    'ipv6',
    from,
    db,
    58,
    Buffer.concat([words(type << 8, 0, 0, 0), parseAddress(target), words(0x0201), parseMac(mac)]),
  );

test('frames with wrong addresses or unusual headers are dropped and counted, unless all rules are audited', () => {
  const stranger = endpointOf(service('api'), 99, false);
  const withOptions = syn('ipv4', api, db).fill(0x46, 14, 15);
  const usual: [string, Endpoint, Buffer][] = [
    ['ARP', api, arp(api, api.mac, api.ipv4)],
    ["the tunnel's ARP reply", web, arp(web, web.mac, web.ipv4)],
    ['an advertisement', api, discovery(136, api, api.ipv6, api.mac)],
    ['a solicitation from a link-local address', api, discovery(135, { ...api, ipv6: 'fe80::2' }, db.ipv6, api.mac)],
    ['a virtual IP', api, syn('ipv4', api, { ...stranger, mac: bridgeMac })],
    ['a packet for the bridge to route', api, syn('ipv6', api, { ...db, mac: bridgeMac })],
    ['a packet that another bridge has routed', web, syn('ipv4', { ...web, mac: bridgeMac }, db)],
  ];
  const refused: Record<string, [string, Endpoint, Buffer][]> = {
    forgedSource: [
      ['IPv4 address', api, syn('ipv4', { ...api, ipv4: web.ipv4 }, db)],
      ['IPv6 address', api, syn('ipv6', { ...api, ipv6: web.ipv6 }, db)],
      ['MAC', api, syn('ipv4', { ...api, mac: web.mac }, db)],
      ['address in ARP', api, arp(api, api.mac, db.ipv4)],
      ['MAC in ARP', api, arp(api, db.mac, api.ipv4)],
      ['target of an advertisement', api, discovery(136, api, web.ipv6, api.mac)],
      ['MAC in a solicitation', api, discovery(135, api, db.ipv6, web.mac)],
      ['local address from the tunnel', web, syn('ipv4', api, db)],
      ['MAC in ARP from the tunnel', web, arp(web, api.mac, web.ipv4)],
    ],
    unknownSource: [['no record', web, syn('ipv4', stranger, db)]],
    unknownDestination: [
      ['no record', api, syn('ipv4', api, stranger)],
      ["another member's MAC", api, syn('ipv4', api, { ...db, mac: web.mac })],
      ['broadcast', api, syn('ipv4', api, { ...db, mac: 'ff:ff:ff:ff:ff:ff' })],
      ['from the tunnel to another host', web, syn('ipv4', web, balancer)],
    ],
    unsupported: [
      ['VLAN', api, ethernet(api.mac, db.mac, 0x8100, words(1), syn('ipv4', api, db).subarray(12))],
      ['IP options', api, withOptions],
      ['routing header', api, packet('ipv6', api, db, 43, short(0, 0))],
      ['mapped address', api, syn('ipv6', { ...api, ipv6: `::ffff:${api.ipv4}` }, db)],
      ['redirect', api, packet('ipv4', api, db, 1, short(5 << 8, 0))],
      ['router advertisement', api, packet('ipv6', api, db, 58, short(134 << 8, 0))],
      ['cut-off header', api, syn('ipv4', api, db).subarray(0, 44)],
    ],
  };
  using host = new Host().set(toDb, everybody);
  for (const [name, sender, frame] of usual) assert.ok(host.passes(sender, frame), name);
  assert.equal(
    host.passes(api, syn('ipv4', api, { ...web, mac: bridgeMac })),
    false,
    'the bridge is no way around a rule',
  );
  const frames = Object.values(refused).flat();
  for (const [name, sender, frame] of frames) assert.equal(host.passes(sender, frame), false, name);
  const counts = Object.fromEntries(Object.entries(refused).map(([reason, { length }]) => [reason, length]));
  assert.deepEqual(host.programs.refusals(), counts);
  host.set(rulesOf({ [modeLabel]: 'audit' }), everybody);
  for (const [name, sender, frame] of frames) assert.ok(host.passes(sender, frame), `${name} in audit mode`);
});

test('the source check alone passes any destination, and can be removed', () => {
  using namespace = NetworkNamespace.temporary();
  const port = { namespace, index: testedIndex, direction: 'ingress' } as const;
  attachSourceCheck(port, { addresses: [api.ipv4, api.ipv6], mac: api.mac }, supportedAttachment());
  using program = linkPrograms(port)[0];
  const frames = [
    syn('ipv4', api, web),
    syn('ipv6', api, web),
    arp(api, api.mac, api.ipv4),
    syn('ipv4', { ...api, ipv4: db.ipv4 }, web),
  ];
  assert.deepEqual(
    frames.map((frame) => program?.test(frame).verdict === TC_NEXT),
    [true, true, true, false],
  );
  detachSourceCheck(port);
  assert.deepEqual(linkPrograms(port), []);
});

test('segments that have passed do not change the verdict on any other frame, nor outlast their rule', () => {
  const ruleSets = [
    toDb,
    rulesOf({}, { db: { [fromLabel]: 'api:5432, web:5432' } }),
    rulesOf(closed, { db: { [fromLabel]: 'api:5432, web:5432' }, api: { [fromLabel]: 'none', [modeLabel]: 'audit' } }),
  ];
  using host = new Host();
  const seen = new Set<boolean>();
  for (const rules of ruleSets) {
    for (const [from, to, source, destination] of [
      [api, db, 50_000, 5432],
      [db, api, 5432, 50_000],
      [web, db, 50_000, 5432],
      [db, web, 5432, 50_000],
    ] as const) {
      const frames = [SYN, ACK].map((flags) => packet('ipv4', from, to, 6, tcp(source, destination, flags)));
      const program = host.programs.at[from.isLocal ? 'port' : 'tunnel'];
      const run = (frame: Buffer): boolean => program.test(frame).verdict === TC_NEXT;
      const changed = frames.flatMap((frame) => [
        frame,
        packet('ipv4', from, to, 6, tcp(destination, source, frame.readUInt8(47))),
        ...[...frame.entries()].flatMap(([at, byte]) =>
          [0x01, 0x02, 0x20].map((bit) => Buffer.from(frame).fill(byte ^ bit, at, at + 1)),
        ),
      ]);
      host.set(rules, everybody);
      for (const frame of changed) {
        // `passes` writes the maps, which voids all passes. `run` does not.
        const fresh = [host.passes(from, frame), host.programs.takeAttempts()] as const;
        seen.add(fresh[0]);
        for (const each of [...frames, frame]) run(each);
        host.programs.takeAttempts();
        assert.deepEqual([run(frame), host.programs.takeAttempts()], fresh, frame.toString('hex'));
      }
      host.set(rulesOf(closed), everybody);
      for (const frame of frames) assert.equal(host.passes(from, frame), false, 'its rule is gone');
      host.programs.takeAttempts();
    }
  }
  assert.equal(seen.size, 2);
});
