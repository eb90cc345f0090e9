/** Attacks by a compromised member, which has the gossip key. No single message may have a lasting effect. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Memberlist } from '../memberlist/index.ts';
import { VSN } from '../memberlist/member.ts';
import { type GossipMessage, protobufCodec } from '../networkdb/codec.ts';
import { encodePacket, ipToBytes, Keyring, type Message, toPart } from '../wire/index.ts';
import { type BytePort, ByteTransport, SimulatedCluster, type SimulatedNetwork } from './index.ts';
import { seedOf } from './testing.ts';

const KEYS = [1, 2, 3].map((byte) => new Uint8Array(16).fill(byte));
const keyring = new Keyring(KEYS);
const TABLE = 'endpoint_table';
const SECOND = 1_000;
const EMPTY = new Uint8Array(0);

interface Scene {
  /** Name and address of the attacked node. */
  readonly victim: string;
  readonly addr: Uint8Array;
  /** The highest Lamport time and incarnation that are currently accepted. */
  readonly lTime: number;
  readonly incarnation: number;
}

const gossip = (message: GossipMessage): Message => ({ type: 'user', body: protobufCodec.encode(message) });
const entry = (nodeName: string, lTime: number, networkId = 'net') => ({
  type: 'table' as const,
  body: {
    type: 'delete' as const,
    lTime,
    nodeName,
    networkId,
    tableName: TABLE,
    key: 'old',
    value: EMPTY,
    residualReapTime: 0,
  },
});
const MAX_TIME = Number.MAX_SAFE_INTEGER - 1;
const MAX_INCARNATION = 0xffffffff;

const attacks: Readonly<Record<string, (scene: Scene) => Message[]>> = {
  'a table event at the highest time, for a network that nobody is on': ({ victim }) => [
    gossip(entry(victim, MAX_TIME, 'other')),
  ],
  'a table event at the highest time': ({ victim }) => [gossip(entry(victim, MAX_TIME))],
  'a table event at the highest accepted time': ({ victim, lTime }) => [gossip(entry(victim, lTime))],
  'bulk syncs at the highest times': ({ victim, lTime }) =>
    [lTime, MAX_TIME].map((time) =>
      gossip({
        type: 'bulkSync',
        body: { lTime: time, unsolicited: false, nodeName: victim, networks: ['net'], events: [] },
      }),
    ),
  'node events at the highest times': ({ victim, lTime }) =>
    [lTime, MAX_TIME].map((time) => gossip({ type: 'node', body: { type: 'join', lTime: time, nodeName: victim } })),
  'a forged departure from the cluster': ({ victim, lTime }) => [
    gossip({ type: 'node', body: { type: 'leave', lTime, nodeName: victim } }),
  ],
  'a forged departure from a network': ({ victim, lTime }) => [
    gossip({ type: 'network', body: { type: 'leave', lTime, nodeName: victim, networkId: 'net' } }),
  ],
  'a forged death': ({ victim }) => [{ type: 'dead', body: { incarnation: 1, node: victim, from: 'somebody' } }],
  'a forged farewell': ({ victim }) => [{ type: 'dead', body: { incarnation: 1, node: victim, from: victim } }],
  'a forged farewell, followed by the same name at another address': ({ victim }) => [
    { type: 'dead', body: { incarnation: 1, node: victim, from: victim } },
    {
      type: 'alive',
      body: { incarnation: 2, node: victim, addr: ipToBytes('10.0.0.99'), port: 7946, meta: EMPTY, vsn: VSN },
    },
  ],
  'forged deaths at the highest incarnations': ({ victim, incarnation }) =>
    [MAX_INCARNATION, incarnation, 2 ** 30].map((each) => ({
      type: 'dead',
      body: { incarnation: each, node: victim, from: victim },
    })),
  'forged alive messages at the highest incarnations, each followed by a death': ({ victim, addr, incarnation }) =>
    [MAX_INCARNATION, incarnation].flatMap((each): Message[] => [
      { type: 'alive', body: { incarnation: each, node: victim, addr, port: 7946, meta: EMPTY, vsn: VSN } },
      { type: 'dead', body: { incarnation: each, node: victim, from: victim } },
    ]),
};

async function clusterOfFour(seed: number): Promise<SimulatedCluster> {
  const cluster = new SimulatedCluster(seedOf(seed), 'bytes');
  for (let index = 0; index < 4; index++) await cluster.add(index, { keys: KEYS });
  for (const { db } of cluster.nodes) {
    void db.bootstrap([cluster.addressOf(0).host]);
    void db.joinNetwork('net');
  }
  await cluster.clock.advance(5 * SECOND);
  for (const [index, { db }] of cluster.nodes.entries())
    db.createEntry(TABLE, 'net', index === 1 ? 'old' : `old ${index}`, Buffer.from('old'));
  await cluster.clock.advance(5 * SECOND);
  return cluster;
}

for (const [name, attack] of Object.entries(attacks)) {
  test(`all records spread within 40 s after ${name}`, async (t) => {
    await using cluster = await clusterOfFour(31);
    const { clock, network, nodes, random } = cluster;
    const [, victim] = nodes;
    assert.ok(victim);
    const scene = {
      victim: victim.db.nodeName,
      addr: ipToBytes(victim.address.host),
      lTime: clock.date() * 1_000,
      incarnation: Math.floor(clock.date() / 1_000),
    };
    const stranger = cluster.addressOf(99);
    for (const message of attack(scene)) {
      const packet = encodePacket([toPart(message)], keyring, random);
      for (const { address } of nodes)
        (network as SimulatedNetwork<BytePort>).port(stranger, address)?.packet(stranger, packet);
    }
    for (const [index, { db }] of nodes.entries()) db.createEntry(TABLE, 'net', `new ${index}`, Buffer.from('new'));
    const seen = (): number[] => nodes.map(({ db }) => [...db.entries(TABLE, 'net')].length);
    const since = clock.now();
    const isComplete = await clock.until(() => seen().every((count) => count === 8), 40 * SECOND, 100);
    t.diagnostic(`${clock.now() - since} ms; ${JSON.stringify(nodes[0]?.db.stats().drops)}`);
    assert.ok(isComplete, `${seen()} of 8 entries`);
    await clock.advance(40 * SECOND);
    assert.deepEqual(seen(), [8, 8, 8, 8], 'later');
  });
}

test('an impossible time in a push/pull or bulk sync does not affect the other entries, as honest nodes may relay it', async () => {
  await using cluster = await clusterOfFour(32);
  const { clock, nodes, random } = cluster;
  const [first] = nodes;
  assert.ok(first);
  const nodeName = 'dockerd';
  const joined = { nodeName, leaving: false };
  const networks = [
    { ...joined, networkId: 'other', lTime: MAX_TIME },
    { ...joined, networkId: 'net', lTime: 1 },
  ];
  const state = protobufCodec.encode({ type: 'pushPull', body: { lTime: MAX_TIME, nodeName, networks } });
  const transport = new ByteTransport(cluster.network as SimulatedNetwork<BytePort>, cluster.addressOf(99));
  const delegate = { localState: () => state };
  const dockerd = new Memberlist({ name: nodeName, transport, clock, random, keyring, delegate });
  dockerd.start();
  const exchanged = dockerd.join([first.address.host]);
  await clock.advance(SECOND);
  await exchanged;
  assert.ok(first.db.networkPeers('net').includes(nodeName));

  const event = { ...entry(nodeName, 1).body, type: 'create' as const };
  const events = [
    protobufCodec.encode({ type: 'table', body: { ...event, lTime: MAX_TIME } }),
    Buffer.from('garbage'),
    protobufCodec.encode({ type: 'table', body: { ...event, key: 'good', value: Buffer.from('value') } }),
  ];
  const sync = { lTime: 1, unsolicited: false, nodeName, networks: ['net'], events };
  const sent = dockerd.sendUserStream(first.address, protobufCodec.encode({ type: 'bulkSync', body: sync }));
  await clock.advance(SECOND);
  await sent;
  const value = first.db.getEntry(TABLE, 'net', 'good');
  assert.equal(value?.buffer.byteLength, value?.length, 'an entry must not reference its whole message');
  await dockerd.close();
});

test('a member that requests a thousand bulk syncs at once gets only a few answers', async () => {
  await using cluster = await clusterOfFour(33);
  const { clock, nodes, random } = cluster;
  const network = cluster.network as SimulatedNetwork<BytePort>;
  const [first] = nodes;
  assert.ok(first);
  const address = cluster.addressOf(99);
  const transport = new ByteTransport(network, address);
  const member = new Memberlist({ name: 'greedy', transport, clock, random, keyring });
  member.start();
  const joined = member.join([first.address.host]);
  await clock.advance(SECOND);
  await joined;
  // From now on it accepts all connections and reads nothing.
  let open = 0;
  const port = network.port(first.address, address) as BytePort;
  port.stream = () => open++;
  const sync = { lTime: 1, unsolicited: true, nodeName: 'greedy', networks: ['net'], events: [] };
  for (let request = 0; request < 1_000; request++)
    member.sendUserMessage(first.address, protobufCodec.encode({ type: 'bulkSync', body: sync }));
  await clock.advance(SECOND);
  assert.ok(open >= 1 && open <= 40, `${open} connections`);
  await member.close();
});

test('thousands of invented members neither keep a new node out nor hide the death of a real one', async (t) => {
  await using cluster = await clusterOfFour(34);
  const { clock, network, nodes, random } = cluster;
  const [first, second, , last] = nodes;
  assert.ok(first && second && last);
  const stranger = cluster.addressOf(99);
  const invented = Array.from({ length: 3_000 }, (_, index) => {
    const addr = Uint8Array.of(192, 168, index >> 8, index & 0xff);
    return toPart({
      type: 'alive',
      body: { incarnation: 1, node: `invented ${index}`, addr, port: 7946, meta: EMPTY, vsn: VSN },
    });
  });
  for (let start = 0; start < invented.length; start += 200) {
    const packet = encodePacket(invented.slice(start, start + 200), keyring, random);
    for (const { address } of nodes)
      (network as SimulatedNetwork<BytePort>).port(stranger, address)?.packet(stranger, packet);
  }
  const started = performance.now();
  const { db } = await cluster.add(5, { keys: KEYS });
  void db.bootstrap([first.address.host]);
  void db.joinNetwork('net');
  db.createEntry(TABLE, 'net', 'new', Buffer.from('new'));
  const since = clock.now();
  const isKnown = (): boolean => [first, second].every((node) => node.db.getEntry(TABLE, 'net', 'new') !== undefined);
  assert.ok(await clock.until(isKnown, 120 * SECOND), `${first.db.stats().members} members`);
  t.diagnostic(`new node known after ${clock.now() - since} ms, ${first.db.stats().members} members`);
  await cluster.crash(last);
  const crashed = clock.now();
  const isNoticed = (): boolean =>
    [first, second].every((node) => node.db.getEntry(TABLE, 'net', 'old 3') === undefined);
  const noticed = await clock.until(isNoticed, 120 * SECOND);
  t.diagnostic(
    `death noticed after ${clock.now() - crashed} ms, ${first.db.stats().members} members; ${Math.round(performance.now() - started)} ms real`,
  );
  assert.ok(noticed);
});
