import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import type { Socket as DatagramSocket } from 'node:dgram';
import { once } from 'node:events';
import { closeSync, readdirSync } from 'node:fs';
import type { Socket } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  connectTcpIn,
  NetworkNamespace,
  Nftables,
  RouteSocket,
  tcpServerIn,
  udpClientIn,
  udpSocketIn,
} from '@skein/netlink';
import packet from 'dns-packet';
import { connect, send, socket } from '../../../../netlink/src/kernel/libc.ts';
import { inetAddress } from '../../../../netlink/src/kernel/sockaddr.ts';
import { openRedirect, redirectedPorts, type ServerPorts } from './redirect.ts';
import { frame, MessageReader } from './tcp-messages.ts';
import { type Decoded, data, endpoint, folder, localDiscovery, Names, question, within } from './testing.ts';

const AF_INET = 2;
const SOCK_RAW = 3;
const IPPROTO_UDP = 17;

/** @returns the ports to which queries are redirected. */
function portsIn(namespace: NetworkNamespace): ServerPorts | undefined {
  using redirect = openRedirect(namespace);
  return redirectedPorts(redirect.read());
}

/** An upstream server. `prepare` returns its answer, or undefined for none. */
async function upstream(
  namespace: NetworkNamespace,
  prepare: (query: packet.DecodedPacket) => packet.Packet | undefined,
  address = '127.0.0.1',
): Promise<DatagramSocket> {
  const server = await udpSocketIn(namespace, { address, port: 0 });
  server.on('message', (message, sender) => {
    const query = packet.decode(message);
    const answer = prepare(query);
    if (answer === undefined) return;
    const { id, questions } = query;
    server.send(
      packet.encode({ type: 'response', id: id ?? 0, questions: questions ?? [], ...answer }),
      sender.port,
      sender.address,
    );
  });
  return server;
}

const address = (name: string, value: string): packet.Answer => ({ type: 'A', name, ttl: 60, data: value });

test('a container resolves names and addresses on its networks', async () => {
  await using names = new Names('ask');
  await names.discovery.attach(names.resolver());
  names.discovery.publish(endpoint(3, { taskAliases: ['0123456789ab'] }));
  names.discovery.publish(endpoint(4));
  names.discovery.publish(endpoint(5, { networkId: 'elsewhere' }));
  assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3', '10.0.1.4']);
  assert.deepEqual(data(await names.ask('A', 'tasks.test.uber-net')), ['10.0.1.3', '10.0.1.4']);
  assert.deepEqual(data(await names.ask('A', '0123456789AB')), ['10.0.1.3']);
  assert.deepEqual(data(await names.ask('PTR', '3.1.0.10.in-addr.arpa')), ['test.3.task3.uber-net']);
  const empty = await names.ask('AAAA', 'test');
  assert.deepEqual([data(empty), empty.flag_aa, empty.rcode], [[], true, 'NOERROR']);
  assert.equal(
    (await names.ask('A', 'test.5.task5')).rcode,
    'SERVFAIL',
    'the name is on another network, and there is no upstream server',
  );

  names.discovery.disable(endpoint(4).id);
  assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3']);
  names.discovery.withdraw(endpoint(3).id);
  assert.equal((await names.ask('A', 'test')).rcode, 'SERVFAIL');
});

test('queries that repeat in a burst get the answer of a single one, in varying order, and never a stale one', async () => {
  await using names = new Names('burst');
  await names.discovery.attach(names.resolver());
  for (const number of [3, 4, 5]) names.discovery.publish(endpoint(number, { endpointIpv6: `fd00::${number}` }));
  for (let number = 100; number < 200; number++) names.discovery.publish(endpoint(number, { serviceName: 'many' }));
  const opt = { type: 'OPT', name: '.', udpPayloadSize: 1232, flags: 0, options: [] };
  const ids = Array.from({ length: 60 }, (_, id) => id);
  const essence = (answer: Decoded) => ({ ...answer, id: 0, answers: answer.flag_tc ? [] : data(answer) });
  const assertBurst = async (type: string, name: string, additionals: object[] = []): Promise<Decoded[]> => {
    const answers: Decoded[] = [];
    await using client = await udpClientIn(names.container, { address: '127.0.0.11', port: 53 });
    client.on('message', (message) => answers.push(packet.decode(message) as Decoded));
    // The server runs in this process, so they all wait for it.
    for (const id of ids) client.send(question(type, name, additionals, id));
    await within(async () => answers.length === ids.length);
    const single = essence(await names.ask(type, name, additionals));
    assert.deepEqual(
      answers.map((answer) => [answer.id, essence(answer)]),
      ids.map((id) => [id, single]),
    );
    return answers;
  };
  const firsts = (await assertBurst('A', 'test', [opt])).map(({ answers }) => data({ answers: answers?.slice(0, 1) }));
  assert.equal(new Set(firsts.flat()).size, 3);
  assert.equal((await names.discovery.queries()).results.own, ids.length + 1);
  for (const type of ['AAAA', 'ANY', 'MX']) await assertBurst(type, 'test');
  await assertBurst('PTR', '3.1.0.10.in-addr.arpa');
  await assertBurst('A', 'many');
  names.discovery.withdraw(endpoint(3).id);
  assert.deepEqual(data((await assertBurst('A', 'test', [opt]))[2] ?? {}), ['10.0.1.4', '10.0.1.5']);
});

test('dig resolves names over UDP and TCP', async (t) => {
  if (spawnSync('dig', ['-v']).error) return t.skip('dig is not installed');
  await using names = new Names('dig');
  await names.discovery.attach(names.resolver());
  names.discovery.publish(endpoint(3));
  for (const option of ['+notcp', '+tcp']) {
    const command = [`--net=${names.container.path}`, 'dig', '@127.0.0.11', option, '+time=2', '+tries=1', 'test', 'A'];
    const { promise, resolve } = Promise.withResolvers<string>();
    execFile('nsenter', command, (_error, output) => resolve(output));
    const output = await promise;
    assert.match(output, /status: NOERROR/);
    assert.match(output, /flags: qr aa rd ra;/);
    assert.match(output, /^test\.\s+5\s+IN\s+A\s+10\.0\.1\.3$/m);
  }
});

test('an answer that is too long for UDP is truncated, and complete over TCP', async () => {
  await using names = new Names('long');
  await names.discovery.attach(names.resolver());
  for (let number = 2; number < 102; number++) names.discovery.publish(endpoint(number));
  const short = await names.ask('A', 'test');
  assert.equal(short.flag_tc, true);
  const opt = { type: 'OPT', name: '.', udpPayloadSize: 4096, flags: 0, options: [] };
  assert.equal((await names.ask('A', 'test', [opt])).answers?.length, 100);

  const connection = await connectTcpIn(names.container, { address: '127.0.0.11', port: 53 });
  for (let id = 0; id < 200; id++) connection.write(frame(question('A', 'test', [], id)));
  const reader = new MessageReader();
  const seen = new Set<number | undefined>();
  for await (const chunk of connection) {
    for (const message of reader.read(chunk)) {
      const answer = packet.decode(Buffer.from(message));
      assert.equal(answer.answers?.length, 100);
      seen.add(answer.id);
    }
    if (seen.size === 200) break;
  }
  connection.destroy();
  assert.equal(seen.size, 200);
});

test('unknown names are forwarded, and a server that refuses, fails or is silent is skipped', async () => {
  await using names = new Names('forward');
  const silent = await upstream(names.host, () => undefined);
  const failing = await upstream(names.host, () => ({ flags: 2 }));
  const good = await upstream(names.host, () => ({ answers: [address('example.com', '192.0.2.80')] }));
  const servers = [silent, failing, good].map((s) => ({
    address: '127.0.0.1',
    port: s.address().port,
    fromContainer: false,
  }));
  try {
    await names.discovery.attach(names.resolver({ upstream: servers }));
    const answer = await names.ask('A', 'example.com');
    assert.deepEqual([data(answer), answer.id, answer.flag_aa], [['192.0.2.80'], 7, false]);
    await names.discovery.attach(names.resolver({ upstream: servers.slice(0, 2) }));
    assert.equal((await names.ask('A', 'example.com')).rcode, 'SERVFAIL');
    await names.discovery.attach(names.resolver({ upstream: servers.slice(2), internalOnly: true }));
    assert.equal(
      (await names.ask('A', 'example.com')).rcode,
      'SERVFAIL',
      'a container with only internal networks does not use the host',
    );
  } finally {
    for (const server of [silent, failing, good]) server.close();
  }
});

test('NXDOMAIN is passed on, a forged answer is not, and a server can be asked from the container', async () => {
  await using names = new Names('answers');
  const negative = await upstream(names.container, () => ({ flags: 3 }));
  const forged = await upstream(names.host, (query) => ({
    id: ((query.id ?? 0) + 1) & 0xffff,
    answers: [address('a.example', '6.6.6.6')],
  }));
  try {
    const fromContainer = { address: '127.0.0.1', port: negative.address().port, fromContainer: true };
    await names.discovery.attach(names.resolver({ upstream: [fromContainer], internalOnly: true }));
    assert.equal((await names.ask('A', 'no.example')).rcode, 'NXDOMAIN');
    const fromHost = { address: '127.0.0.1', port: forged.address().port, fromContainer: false };
    await names.discovery.attach(names.resolver({ upstream: [fromHost] }));
    assert.equal((await names.ask('A', 'a.example')).rcode, 'SERVFAIL');
  } finally {
    negative.close();
    forged.close();
  }
});

test('a server with a link-local address and a zone is asked', async (t) => {
  await using names = new Names('zone');
  using route = RouteSocket.open(names.host);
  route.addresses.add({ index: 1, address: 'fe80::1', prefixLength: 64, skipDuplicateDetection: true });
  const server = await upstream(names.host, () => ({ answers: [address('a.example', '192.0.2.1')] }), '::');
  t.after(() => server.close());
  const zoned = { address: 'fe80::1%lo', port: server.address().port, fromContainer: false };
  await names.discovery.attach(names.resolver({ upstream: [zoned] }));
  assert.deepEqual(data(await names.ask('A', 'a.example')), ['192.0.2.1']);
});

test('a refused lookup from an internal network does not count as a failure of the DNS servers', async () => {
  await using names = new Names('internal');
  const silent = { address: '127.0.0.1', port: 9, fromContainer: false };
  const failures = async (internalOnly: boolean): Promise<number> => {
    await names.discovery.attach(names.resolver({ upstream: [silent], internalOnly }));
    assert.equal((await names.ask('A', 'example.com')).rcode, 'SERVFAIL');
    return (await names.discovery.queries()).outside.failed;
  };
  assert.deepEqual([await failures(true), await failures(false)], [0, 1]);
});

test('only names that no upstream server has are reported as unknown', async () => {
  await using names = new Names('reported');
  const server = await upstream(names.host, ({ questions }) => {
    const name = questions?.[0]?.name ?? '';
    return ['printer', 'cache.example'].includes(name) ? { answers: [address(name, '192.0.2.80')] } : { flags: 3 };
  });
  const { port } = server.address();
  try {
    const servers = [{ address: '127.0.0.1', port, fromContainer: false }];
    await names.discovery.attach(names.resolver({ upstream: servers, search: ['example'] }));
    for (const name of ['printer', 'cache', 'cache.example', 'nobody']) await names.ask('A', name);
    assert.deepEqual((await names.discovery.queries()).unknown, [{ containerId: 'c1', name: 'nobody', count: 1 }]);
  } finally {
    server.close();
  }
});

test('a flood of queries to a dead server does not delay internal names, and each query gets an answer', async () => {
  await using names = new Names('flood', { forwardTimeoutMs: 2000 });
  const silent = await upstream(names.host, () => undefined);
  const client = await udpClientIn(names.container, { address: '127.0.0.11', port: 53 });
  try {
    const dead = { address: '127.0.0.1', port: silent.address().port, fromContainer: false };
    await names.discovery.attach(names.resolver({ upstream: [dead] }));
    names.discovery.publish(endpoint(3));
    const codes: string[] = [];
    client.on('message', (message) => codes.push((packet.decode(message) as Decoded).rcode));
    for (let id = 0; id < 150; id++) client.send(question('A', `x${id}.example`, [], id));
    assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3']);
    assert.equal(codes.length, 0);
    await within(async () => codes.length === 150);
    assert.deepEqual([...new Set(codes)], ['SERVFAIL']);
  } finally {
    client.close();
    silent.close();
  }
});

test('answers for a TCP client that does not read them use little memory', async () => {
  await using names = new Names('deaf');
  await names.discovery.attach(names.resolver());
  for (let number = 0; number < 2000; number++) {
    names.discovery.publish(endpoint(number, { endpointIp: `10.0.${2 + (number >> 8)}.${number & 0xff}` }));
  }
  const connection = await connectTcpIn(names.container, { address: '127.0.0.11', port: 53 });
  connection.on('error', () => undefined);
  const before = process.memoryUsage().arrayBuffers;
  const asked = 1000;
  connection.write(Buffer.concat(Array.from({ length: asked }, (_, id) => frame(question('A', 'test', [], id)))));
  await sleep(500);
  const grown = process.memoryUsage().arrayBuffers - before;
  assert.ok(grown < 8 * 1024 * 1024, `${grown} bytes of answers are buffered`);
  const reader = new MessageReader();
  let answered = 0;
  for await (const chunk of connection) {
    answered += reader.read(chunk).length;
    if (answered === asked) break;
  }
  connection.destroy();
  assert.equal(answered, asked);
});

test('a container whose upstream server is 127.0.0.11 gets SERVFAIL at once', async () => {
  // The question gives up long before this timeout.
  await using names = new Names('loop', { forwardTimeoutMs: 60_000 });
  const loop = { address: '127.0.0.11', port: 53, fromContainer: true };
  await names.discovery.attach(names.resolver({ upstream: [loop] }));
  assert.equal((await names.ask('A', 'elsewhere.example')).rcode, 'SERVFAIL');
});

test('containers that flood slow servers share 1,024 descriptors, and a quiet container is answered at once', async () => {
  await using names = new Names('flood-many', { forwardTimeoutMs: 60_000 });
  const flooders = ['a', 'b', 'c'].map((name) =>
    NetworkNamespace.create(`${folder}/flood-many/${name}`, { loopback: true }),
  );
  const silent = await upstream(names.host, () => undefined);
  const good = await upstream(names.host, () => ({ answers: [address('example.com', '192.0.2.80')] }));
  const [dead, living] = [silent, good].map((server) => ({
    address: '127.0.0.1',
    port: server.address().port,
    fromContainer: false,
  }));
  const clients: DatagramSocket[] = [];
  try {
    await names.discovery.attach(names.resolver({ upstream: living ? [living] : [] }));
    names.discovery.publish(endpoint(3));
    for (const { path } of flooders) {
      const container = { containerId: path, networkNamespace: path };
      await names.discovery.attach(names.resolver({ ...container, upstream: dead ? [dead] : [] }));
    }
    const before = openDescriptors();
    let most = 0;
    for (let round = 0; round < 20; round++) {
      for (const flooder of flooders) {
        const client = await udpClientIn(flooder, { address: '127.0.0.11', port: 53 });
        clients.push(client);
        for (let id = 0; id < 60; id++) client.send(question('A', `x${id}.example`, [], id));
      }
      await sleep(40);
      most = Math.max(most, openDescriptors() - before - clients.length);
    }
    assert.ok(most <= 1024 + 64, `${most} descriptors for queries`);
    assert.ok(most >= 1000, `only ${most} descriptors: the flood did not fill the limit`);
    assert.deepEqual(data(await names.ask('A', 'example.com')), ['192.0.2.80']);
    assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3']);
  } finally {
    for (const socket of [...clients, silent, good]) socket.close();
    for (const flooder of flooders) {
      await names.discovery.detach(flooder.path);
      flooder[Symbol.dispose]();
      NetworkNamespace.delete(flooder.path);
    }
  }
});

test('unfinished TCP queries take at most 512 descriptors, and other containers can still connect', async () => {
  await using names = new Names('unfinished');
  using greedy = NetworkNamespace.create(`${folder}/unfinished/greedy`, { loopback: true });
  const connections: Socket[] = [];
  try {
    await names.discovery.attach(names.resolver());
    await names.discovery.attach(names.resolver({ containerId: 'c2', networkNamespace: greedy.path }));
    names.discovery.publish(endpoint(3));
    const before = openDescriptors();
    for (let count = 0; count < 600; count++) {
      const connection = await connectTcpIn(greedy, { address: '127.0.0.11', port: 53 });
      connection.on('error', () => undefined);
      connection.write(frame(question('A', 'test')).subarray(0, 20));
      connections.push(connection);
    }
    await sleep(100);
    const open = connections.filter(({ readyState }) => readyState === 'open').length;
    const served = openDescriptors() - before - open;
    assert.ok(served <= 512 && served >= 500, `${served} connections are served, ${open} clients are connected`);
    const connection = await connectTcpIn(names.container, { address: '127.0.0.11', port: 53 });
    connections.push(connection);
    connection.write(frame(question('A', 'test')));
    const [chunk] = await once(connection, 'data', { signal: AbortSignal.timeout(3000) });
    assert.deepEqual(data(packet.decode(chunk.subarray(2))), ['10.0.1.3']);
  } finally {
    for (const connection of connections) connection.destroy();
    await names.discovery.detach('c2');
    NetworkNamespace.delete(greedy.path);
  }
});

/** Descriptors of this process. */
const openDescriptors = (): number => readdirSync('/proc/self/fd').length;

test('an alias that is a public domain hides only its addresses', async () => {
  await using names = new Names('public');
  const text: packet.Answer = { type: 'TXT', name: 'shop.test', data: 'public' };
  await using server = await upstream(names.host, ({ questions }) =>
    questions?.[0]?.name === text.name ? { answers: [text] } : { flags: 3 },
  );
  const outside = { address: '127.0.0.1', port: server.address().port, fromContainer: false };
  await names.discovery.attach(names.resolver({ upstream: [outside] }));
  names.discovery.publish(endpoint(3, { aliases: ['shop.test'] }));
  assert.deepEqual(data(await names.ask('A', 'shop.test')), ['10.0.1.3']);
  assert.deepEqual(data(await names.ask('TXT', 'shop.test')), ['public']);
  await names.ask('SRV', 'test');
  assert.deepEqual((await names.discovery.queries()).unknown, [], 'a service without such a record is not unknown');
});

test('with ndots set, names without a dot are not forwarded', async () => {
  await using names = new Names('ndots');
  await names.discovery.attach(names.resolver({ ndots: 1 }));
  const answer = await names.ask('A', 'nosuch');
  assert.deepEqual([answer.rcode, data(answer)], ['NOERROR', []]);
  assert.equal((await names.ask('A', 'no.such')).rcode, 'SERVFAIL');
});

test('a TCP query is forwarded over TCP', async () => {
  await using names = new Names('tcp-forward');
  const server = await tcpServerIn(names.host, { address: '127.0.0.1', port: 0 }, (connection) => {
    const reader = new MessageReader();
    connection.on('error', () => undefined);
    connection.on('data', (chunk: Buffer) => {
      for (const message of reader.read(chunk)) {
        const { id, questions } = packet.decode(Buffer.from(message));
        const answers = [address('example.com', '192.0.2.81')];
        connection.write(frame(packet.encode({ type: 'response', id: id ?? 0, questions: questions ?? [], answers })));
      }
    });
  });
  try {
    const bound = server.address();
    const port = typeof bound === 'object' && bound !== null ? bound.port : 0;
    await names.discovery.attach(names.resolver({ upstream: [{ address: '127.0.0.1', port, fromContainer: false }] }));
    const connection = await connectTcpIn(names.container, { address: '127.0.0.11', port: 53 });
    connection.write(frame(question('A', 'example.com')));
    const [chunk] = await once(connection, 'data', { signal: AbortSignal.timeout(3000) });
    assert.deepEqual(data(packet.decode(chunk.subarray(2))), ['192.0.2.81']);
    connection.destroy();
  } finally {
    server.close();
  }
});

test('invalid messages do not stop the server', async () => {
  await using names = new Names('rubbish');
  await names.discovery.attach(names.resolver());
  names.discovery.publish(endpoint(3));
  const client = await udpClientIn(names.container, { address: '127.0.0.11', port: 53 });
  const connection = await connectTcpIn(names.container, { address: '127.0.0.11', port: 53 });
  connection.on('error', () => undefined);
  for (let number = 0; number < 100; number++) {
    const bytes = createHash('shake128', { outputLength: number }).update(String(number)).digest();
    client.send(bytes);
    // A shorter message ends the connection.
    if (number >= 12) connection.write(frame(bytes));
  }
  assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3']);
  client.close();
  connection.destroy();
});

/** Sends a datagram from port 0, which means that no reply is expected (RFC 768). IPv4 allows to omit the checksum. */
function sendFromNowhere(namespace: NetworkNamespace, address: string, port: number, message: Uint8Array): void {
  const header = Buffer.alloc(8);
  header.writeUInt16BE(port, 2);
  header.writeUInt16BE(header.length + message.length, 4);
  const fd = namespace.run(() => socket(AF_INET, SOCK_RAW, IPPROTO_UDP));
  try {
    connect(fd, inetAddress(address, 0));
    send(fd, Buffer.concat([header, message]));
  } finally {
    closeSync(fd);
  }
}

test('a query from port 0 gets no answer and does not stop the server', async () => {
  await using names = new Names('portless');
  await names.discovery.attach(names.resolver());
  names.discovery.publish(endpoint(3));
  const port = portsIn(names.container)?.udp ?? 0;
  // A valid query, and one that gets an error.
  for (const message of [question('A', 'test'), Buffer.alloc(12)]) {
    for (const to of [53, port]) sendFromNowhere(names.container, '127.0.0.11', to, message);
  }
  assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3']);
});

test('a new daemon uses the same ports again, and detach removes the rules', async () => {
  await using names = new Names('restart');
  await names.discovery.attach(names.resolver());
  // A client that keeps its socket, so that conntrack knows the flow.
  const client = await udpClientIn(names.container, { address: '127.0.0.11', port: 53 });
  client.on('error', () => undefined);
  const ports = portsIn(names.container);
  await names.discovery[Symbol.asyncDispose]();
  client.send(question('A', 'test'));
  const again = localDiscovery(names.host);
  try {
    again.publish(endpoint(3));
    await sleep(20);
    await again.attach(names.resolver());
    assert.deepEqual(portsIn(names.container), ports);
    const answer = once(client, 'message', { signal: AbortSignal.timeout(3000) });
    client.send(question('A', 'test'));
    assert.deepEqual(data(packet.decode((await answer)[0])), ['10.0.1.3']);
    await again.detach('c1');
    await again.detach('c1');
    using nft = Nftables.open(names.container);
    assert.deepEqual(nft.tables(), []);
  } finally {
    client.close();
    await again[Symbol.asyncDispose]();
  }
});

test('the rules are restored if another program deletes them, and other tables do not change', async () => {
  await using names = new Names('flushed');
  await names.discovery.attach(names.resolver());
  names.discovery.publish(endpoint(3));
  const ports = portsIn(names.container);
  using nft = Nftables.open(names.container);
  const foreign = { family: 'ip', name: 'foreign' } as const;
  nft.run([{ add: { table: foreign } }]);
  const theirs = JSON.stringify(nft.list(foreign));
  for (const command of [
    { delete: { table: { family: 'ip', name: 'skein-dns' } } },
    { flush: { chain: { family: 'ip', table: 'skein-dns', name: 'output' } } },
  ] as const) {
    nft.run([command]);
    for (let tries = 0; tries < 100 && portsIn(names.container) === undefined; tries++) await sleep(20);
    assert.deepEqual(portsIn(names.container), ports);
    assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3']);
    assert.equal(JSON.stringify(nft.list(foreign)), theirs);
  }
});

test('a container can run its own name server at port 53', async () => {
  await using names = new Names('own-server');
  await names.discovery.attach(names.resolver());
  names.discovery.publish(endpoint(3));
  const udp = await udpSocketIn(names.container, { address: '0.0.0.0', port: 53 });
  const tcp = await tcpServerIn(names.container, { address: '0.0.0.0', port: 53 });
  try {
    assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3']);
  } finally {
    udp.close();
    tcp.close();
  }
});
