import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NetworkDB } from '../index.ts';
import { type SocketFactory, systemSockets } from '../transport/index.ts';

const key = (byte: number): Uint8Array => new Uint8Array(16).fill(byte);
const options = {
  bindAddress: '127.0.0.1',
  advertiseAddress: '127.0.0.1',
  port: 0,
  keys: [key(1), key(2), key(3)],
  primary: key(2),
};

async function until(what: string, condition: () => boolean, timeout = 60_000): Promise<void> {
  const end = performance.now() + timeout;
  while (!condition()) {
    if (performance.now() > end) assert.fail(`${what}: not within ${timeout} ms`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}

test('two nodes with real sockets share a network, and stay connected during a key rotation', async () => {
  await using first = new NetworkDB(options);
  await using second = new NetworkDB(options);
  await first.start();
  await second.start();
  await first.joinNetwork('net');
  first.createEntry('endpoint_table', 'net', 'early', Buffer.from('one'));
  assert.equal(await second.bootstrap([`127.0.0.1:${first.address.port}`]), true);
  const seen: string[] = [];
  second.watch('endpoint_table', 'net', ({ type, key: name, reason }) =>
    seen.push(`${type} ${name} ${reason ?? ''}`.trim()),
  );
  await second.joinNetwork('net');
  assert.deepEqual(Buffer.from(second.getEntry('endpoint_table', 'net', 'early') ?? []).toString(), 'one');
  second.createEntry('endpoint_table', 'net', 'late', Buffer.from('two'));
  await until('late at first', () => first.getEntry('endpoint_table', 'net', 'late') !== undefined);
  for (const db of [first, second]) db.setKeys([key(2), key(3), key(4)], key(3));
  first.updateEntry('endpoint_table', 'net', 'early', Buffer.from('three'));
  await until(
    'update at second',
    () => Buffer.from(second.getEntry('endpoint_table', 'net', 'early') ?? []).toString() === 'three',
  );
  first.deleteEntry('endpoint_table', 'net', 'early');
  await until('delete at second', () => second.getEntry('endpoint_table', 'net', 'early') === undefined);
  const tombstones = [...second.deletedEntries('endpoint_table')];
  assert.deepEqual(
    tombstones.map(({ key: name, value }) => `${name} ${Buffer.from(value)}`),
    ['early three'],
  );
  // Later, news that another node passes on may repeat the deletion.
  assert.deepEqual(seen, ['create early', 'create late', 'update early', 'delete early deleted']);
  const connections = (): string[] => process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap');
  await until('no connection is left open', () => connections().length === 0);
  await first.leave();
  await until('left', () => second.peers().some(({ state }) => state === 'left'));
});

test('IPv4 and IPv6 nodes gossip with each other if they are bound to all addresses', async () => {
  const bound = (advertiseAddress: string) => new NetworkDB({ ...options, bindAddress: '0.0.0.0', advertiseAddress });
  await using first = bound('::1');
  await using second = bound('0:0::1');
  await using third = bound('127.0.0.1');
  for (const db of [first, second, third]) await db.start();
  assert.equal(await second.bootstrap([`[::1]:${first.address.port}`]), true);
  assert.equal(await third.bootstrap([`[0::1]:${second.address.port}`]), true);
  const addresses = [`[::1]:${first.address.port}`, `[::1]:${second.address.port}`, `127.0.0.1:${third.address.port}`];
  for (const [index, db] of [first, second, third].entries())
    await until(`node ${index} knows the others`, () =>
      addresses.every((address, other) => other === index || db.peers().some((peer) => peer.address === address)),
    );
  await Promise.all([first, second, third].map((db) => db.joinNetwork('net')));
  third.createEntry('endpoint_table', 'net', 'key', Buffer.from('value'));
  for (const db of [first, second])
    await until('the entry is everywhere', () => db.getEntry('endpoint_table', 'net', 'key') !== undefined);
});

test('an entry can be sent to all peers without gossip, also by a node that has just joined its network', async () => {
  const never = 3_600_000;
  const silent = { ...options, config: { gossipDelay: never, bulkSyncInterval: never } };
  await using first = new NetworkDB(silent);
  await using second = new NetworkDB(silent);
  for (const db of [first, second]) await db.start();
  await first.joinNetwork('net');
  await second.bootstrap([`127.0.0.1:${first.address.port}`]);
  await second.joinNetwork('net');
  second.createEntry('overlay_peer_table', 'net', 'key', Buffer.from('value'));
  await second.sendEntry('overlay_peer_table', 'net', 'key');
  await until('the entry has arrived', () => first.getEntry('overlay_peer_table', 'net', 'key') !== undefined);
  await assert.rejects(second.sendEntry('overlay_peer_table', 'net', 'other'), { code: 'not-found' });
});

test('a stateful firewall lets the pings of two nodes through, and still counts as closed', async () => {
  const sentTo = new Set();
  let isStateful = false;
  const bindUdp: SocketFactory['bindUdp'] = async (address) => {
    const socket = await systemSockets.bindUdp(address);
    const [send, emit] = [socket.send.bind(socket), socket.emit.bind(socket)];
    return Object.assign(socket, {
      send: (bytes: Uint8Array, port: number, host: string) => sentTo.add(port) && send(bytes, port, host),
      emit: (event: string, bytes: Buffer, from: { port: number }) =>
        (event === 'message' && isStateful && !sentTo.has(from.port)) || emit(event, bytes, from),
    });
  };
  await using guarded = new NetworkDB({ ...options, sockets: { ...systemSockets, bindUdp } });
  await guarded.start();
  const { port } = guarded.address;
  await using asker = new NetworkDB({ ...options, bindAddress: '127.0.0.2', advertiseAddress: '127.0.0.2', port });
  await asker.start();
  await asker.bootstrap([`127.0.0.1:${port}`]);
  assert.equal(await asker.isUdpOpen('127.0.0.1'), true);
  sentTo.clear();
  isStateful = true;
  await until('the guarded node has pinged', () => sentTo.has(port));
  assert.deepEqual([await asker.answersPing('127.0.0.1'), await asker.isUdpOpen('127.0.0.1')], [true, false]);
});
