/** A value of each struct in a BPF map, in C and in TypeScript. Give fields different values, so that a swap shows. */
import { Prefix } from '@skein/netlink';
import * as balancer from '../../packages/skein/src/net/balancer/connect-time/records.ts';
import * as mesh from '../../packages/skein/src/net/balancer/programs/records.ts';
import * as cache from '../../packages/skein/src/net/flow-cache/records.ts';
import * as fast from '../../packages/skein/src/net/overlay/fast-path/records.ts';
import * as guard from '../../packages/skein/src/net/overlay/guard/entries.ts';
import * as trace from '../../packages/skein/src/observe/trace/drops.ts';
import * as traffic from '../../packages/skein/src/observe/traffic/kernel/records.ts';
import type { Layouts, Sample } from './layouts.ts';

const written = (struct: string, fields: string, encoded: Uint8Array | string): Sample => ({ struct, fields, encoded });
const read = <T>(struct: string, fields: string, decode: (bytes: Uint8Array) => T, expected: T): Sample => ({
  struct,
  fields,
  decode: (bytes) => [decode(bytes), expected],
});

const [a, A] = ['10.1.2.3', 'htonl(0x0a010203)'];
const [b, B] = ['10.4.5.6', 'htonl(0x0a040506)'];
const [mac, MAC] = ['02:03:04:05:06:07', '{ 2, 3, 4, 5, 6, 7 }'];
const mapped = (address: string): string => `{ { 0, 0, htonl(0xffff), ${address} } }`;

/** Offsets in a made-up kernel. */
const members: Readonly<Record<string, number>> = {
  ...{ __sk_common: 100, skc_rcv_saddr: 1, skc_daddr: 2, skc_num: 3, skc_dport: 4, skc_state: 5, skc_net: 6 },
  ...{ ns: 200, inum: 7, total_retrans: 8, dev: 9, nd_net: 10, head: 11, network_header: 12, ifindex: 13 },
  ...{ sk_err: 14, sk_protocol: 15, inet_sport: 16, net_cookie: 17 },
};
const kernel = { offset: (_struct: string, member: string): number => members[member] ?? 0 };

const fastPath: Sample[] = [
  written('address', `.vni = 1, .ip = ${A}`, fast.addressKey(1, a)),
  written(
    'peer',
    `.vtep = ${B}, .mac = ${MAC}, .takes_large = 1`,
    fast.peerValue({ address: a, vni: 2, vtep: b, mac, takesLargeSegments: true }),
  ),
  written('endpoint', `.gate = 1, .mac = ${MAC}`, fast.endpointValue(1, mac)),
  written(
    'resident',
    `.vni = 1, .ip = ${A}, .port = 2, .mac = ${MAC}, .is_entrance = 1`,
    fast.residentValue({ vni: 1, address: a, port: 2, mac, isEntrance: true }),
  ),
  written(
    'host',
    `.vtep = ${A}, .device = 1, .udp_port = htons(4789), .opens_mesh = htons(1), .network = htonl(0x0a000000), .mask = htonl(0xff000000)`,
    fast.hostValue(a, 1, 4789, Prefix.parse('10.0.0.0/8'), true),
  ),
  written('mesh', '.vni = 1, .until = 2', fast.meshValue(1, 2n)),
  written('sandbox', '.gate = 1, .mtu = 2, .mesh_until = 3', fast.sandboxValue(1, 2, 3n)),
];

const connection = read('connection', '.seen = 1, .slot = 2, .progress[1] = HAS_FINISHED', mesh.decodeConnection, {
  seenNs: 1n,
  hasSlot: true,
  isHalfClosed: true,
});
const entrance: Sample[] = [
  connection,
  written('place', '.list = 1, .index = 2', mesh.placeKey(1, 2)),
  written(
    'entrance',
    `.until = 1, .address = ${A}, .outside = 2, .inside = 3, .outside_mac = ${MAC}, .inside_mac = { 8, 9 }`,
    mesh.entranceValue(1n, a, { index: 2, mac }, { index: 3, mac: '08:09:00:00:00:00' }),
  ),
  written(
    'service',
    '.list = 2, .tasks = 3, .is_sticky = 1, .turn = 4, .hidden[0] = { htonl(0x0a000000), htonl(0xff000000) }',
    mesh.serviceValue({ list: 2, count: 3, isSticky: true, turn: 4, hidden: [Prefix.parse('10.0.0.0/8')] }),
  ),
];
const task: Sample[] = [
  connection,
  written(
    'task',
    '.ports[0] = { .published = htons(1), .target = htons(2) }',
    mesh.taskValue([{ protocol: 'tcp', publishedPort: 1, targetPort: 2 }]),
  ),
];

const ends = { source: a, destination: b, sourcePort: 1, destinationPort: 2 };
const ENDS = `{ ${A}, ${B} }, { htons(1), htons(2) }`;
const flowCache: Sample[] = [
  written('ends', ENDS, cache.endsKey(ends)),
  read('ends', ENDS, cache.decodeEnds, ends),
  written('flow', `.translated = { ${ENDS} }`, cache.flowValue(ends)),
  written(
    'settings',
    '.is_on = 1, .is_at_port = 1, .idle_ms = 2, .repeating_ms = 3, .entrance = 4',
    cache.settingsValue({ isOn: true, isAtPort: true, idleMs: 2, repeatingMs: 3, entrance: 4 }),
  ),
];

const SERVICE = `{ .namespace = 1, .virtual_ip = ${mapped(A)} }`;
const connectTime: Sample[] = [
  written('address', mapped(A).slice(1, -1), balancer.addressValue(a)),
  written('service_key', SERVICE.slice(1, -1), balancer.serviceKey(1n, a)),
  written('service', '.tasks = 1, .connection_turn = 2, .datagram_turn = 2', balancer.serviceValue(1, 2)),
  read('service', '.tasks = 1', balancer.taskCount, 1),
  written('task_key', `.service = ${SERVICE}, .index = 2`, balancer.taskKey(1n, a, 2)),
  read(
    'connection',
    `.to = ${SERVICE}, .task = ${mapped(B)}`,
    (value) => balancer.balancedConnection(new Uint8Array(8), value),
    { cookie: 0n, namespace: 1n, virtualIp: a, task: balancer.addressValue(b).toString('hex') },
  ),
  read('peer', '.socket = 1, .port = 2', (key) => balancer.balancedConnection(key, new Uint8Array(40)).cookie, 1n),
];

const [server, client] = [
  { name: 'db', stack: '', standalone: false },
  { name: 'api', stack: '', standalone: false },
];
const names = new Map([server, client].map((member) => [guard.identityOf(member), member]));
const u64 = (text: string): string => `${Buffer.from(text, 'hex').readBigUInt64LE()}ull`;
const [SERVER, CLIENT] = [...names.keys()].map(u64);
const access = guard.encodeAccess({
  ports: [
    { protocol: 'udp', first: 2, last: 9, verdict: 'allow' },
    { protocol: 'udp', first: 515, last: 515, verdict: 'audit' },
  ],
  icmp: 'allow',
  other: 'audit',
});
const [[pageKey, page] = ['', '']] = access.pages;
const TABLE = u64(pageKey);
const ACCESS = `.table = ${TABLE}, .kinds = {
  [UDP] = { .first = 2, .last = 9, .inside = ALLOW, .outside = DENY, .has_pages = 1 },
  [PING] = { .inside = ALLOW, .outside = ALLOW }, [OTHER] = { .inside = AUDIT, .outside = AUDIT } }`;
const MEMBER = `.identity = ${SERVER}, .mac = ${MAC}, .is_local = 1, .others = { ${ACCESS} }`;
const member = guard.memberValue(guard.identityOf(server), mac, true, access);
const guarded: Sample[] = [
  written('address', mapped(A).slice(1, -1), guard.addressKey(a)),
  written('access', ACCESS, access.value),
  written('page_key', `.table = ${TABLE}, .kind = UDP, .number = 2`, pageKey),
  written('page', '.verdicts[3] = AUDIT', page),
  written(
    'pair',
    `.server = ${SERVER}, .client = ${CLIENT}`,
    guard.pairKey(guard.identityOf(server), guard.identityOf(client)),
  ),
  written('member', MEMBER, member),
  read(
    'member',
    `.identity = ${SERVER}, .mac = ${MAC}, .is_open = 1`,
    (value) => guard.decodePeer(guard.addressKey(a), guard.hex(value), names),
    { address: a, mac, member: server },
  ),
  written(
    'port',
    `.member = { ${MEMBER} }, .ipv4 = ${mapped(A)}, .ipv6 = ${mapped(B)}, .bridge_mac = { 8 }`,
    guard.portValue(member, { addresses: [a, b], bridgeMac: '08:00:00:00:00:00' }),
  ),
  written('name', `.text = ${JSON.stringify(guard.memberText(server).padEnd(512))}`, guard.nameValue(server) ?? ''),
  written('settings', '.unseen_until = 2, .drops_nothing = 1', guard.settingsValue(false, 2n)),
  read(
    'attempt',
    `.pair = { .server = ${SERVER}, .client = ${CLIENT} }, .port = 80, .kind = SCTP, .verdict = AUDIT`,
    (key) => guard.decodeAttempt(key, new Uint8Array(8), names),
    { server, client, port: 80, protocol: 'sctp', verdict: 'audit', count: 0 },
  ),
];

const noLoss = { namespace: 0, source: '0.0.0.0', destination: '0.0.0.0', port: 0, connecting: false };
const counted: Sample[] = [
  read('pair', `.network = 1, .port = 2, .peer = ${A}, .protocol = PROTOCOL_UDP, .received = 1`, traffic.decodePair, {
    network: 1,
    port: 2,
    peer: a,
    protocol: 'udp',
    received: true,
    toServer: false,
  }),
  read('pair', '.to_server = 1', (key) => traffic.decodePair(key).toServer, true),
  read(
    'count',
    '.bytes = 1, .packets = 2, .attempts = 3, .accepts = 4, .refusals = 5, .resets = 6, .ports = { 7, 8 }',
    traffic.decodeCount,
    {
      counts: { ...traffic.noCounts, bytes: 1, packets: 2, attempts: 3, accepts: 4, refusals: 5, resets: 6 },
      ports: [7, 8],
    },
  ),
  written(
    'network',
    '.number = 1, .subnets[0] = { .address = htonl(0x0a000000), .mask = htonl(0xff000000) }',
    traffic.networkValue(1, ['10.0.0.0/8']),
  ),
  written(
    'offsets',
    `.source = 101, .destination = 102, .source_port = 103, .destination_port = 104, .state = 105, .net = 106,
     .inode = 207, .retransmits = 8, .error = 14, .protocol = 15, .chosen_port = 16, .cookie = 17`,
    traffic.offsetsValue(kernel),
  ),
  read(
    'socket',
    `.namespace = 1, .source = ${A}, .destination = ${B}, .destination_port = htons(2), .connecting = 3`,
    (key) => traffic.decodeLoss(key, new Uint8Array(8)),
    { namespace: 1, source: a, destination: b, port: 2, connecting: true, segments: 0, unanswered: 0 },
  ),
  read('loss', '.segments = 1, .unanswered = 2', (value) => traffic.decodeLoss(new Uint8Array(16), value), {
    ...noLoss,
    segments: 1,
    unanswered: 2,
  }),
  read(
    'target',
    `.cookie = 1, .namespace = 2, .source = ${A}, .destination = ${B}, .port = htons(3)`,
    traffic.decodeTarget,
    { cookie: 1n, namespace: 2, source: a, destination: b, port: 3 },
  ),
  read(
    'outcomes',
    '.connected = 2, .refused = 3, .unreachable = 4, .unanswered = 5, .abandoned = 6, .portless = 7, .is_recovered = 1',
    traffic.decodeOutcomes,
    {
      outcomes: { connected: 2, refused: 3, unreachable: 4, unanswered: 5, abandoned: 6, portless: 7 },
      isRecovered: true,
    },
  ),
  written('places', '.device = 9, .net = 10, .inode = 207', traffic.placesValue(kernel)),
  read('drop', '.reason = 1, .namespace = 2', traffic.decodeDrop, { reason: 1, namespace: 2 }),
];

const drops: Sample[] = [
  written(
    'settings',
    `.head = 11, .network_header = 12, .device = 9, .net = 10, .index = 13, .inode = 207, .mark = htonl(1024),
     .mask = htonl(0xfffffc00)`,
    trace.settingsValue(trace.offsetsOf(kernel), 1024),
  ),
  read('drop', '.reason = 1, .namespace = 2, .link = 3', trace.decodeDrop, { reason: 1, namespace: 2, link: 3 }),
];

/** By the program's file name. */
export const layouts: Readonly<Record<string, Layouts>> = {
  'fast-path': { samples: fastPath },
  'connect-time': { samples: connectTime },
  entrance: { samples: entrance, unshared: ['tuple'] },
  task: { samples: task, unshared: ['tuple', 'attempts'] },
  'flow-cache': { samples: flowCache, unshared: ['arrival'] },
  guard: { samples: guarded, unshared: ['flow', 'pass'] },
  traffic: { samples: counted },
  drops: { samples: drops },
};
