import assert from 'node:assert/strict';
import { once } from 'node:events';
import { closeSync, readdirSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectTcpIn, type NetworkNamespace, tcpServerIn, udpClientIn, udpSocketIn } from '@skein/netlink';
import { connect, send, socket } from '../../../../../netlink/src/kernel/libc.ts';
import { inetAddress } from '../../../../../netlink/src/kernel/sockaddr.ts';
import { TestNamespaces } from '../../../../../netlink/src/testing.ts';
import { Ipv6Relays } from './ipv6-relay.ts';

const AF_INET6 = 10;
const SOCK_RAW = 3;
const IPPROTO_UDP = 17;

/** The checksum of a datagram and its pseudo-header (RFC 8200 section 8.1). */
function checksum(bytes: Buffer): number {
  let sum = 0;
  for (let offset = 0; offset < bytes.length; offset += 2) sum += bytes.readUInt16BE(offset);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return ~sum & 0xffff;
}

/** Sends a datagram from port 0, which means that no reply is expected (RFC 768). */
function sendFromNowhere(namespace: NetworkNamespace, port: number, text: string): void {
  const datagram = Buffer.alloc(8 + text.length);
  datagram.writeUInt16BE(port, 2);
  datagram.writeUInt16BE(datagram.length, 4);
  datagram.write(text, 8);
  const loopback = Buffer.alloc(16);
  loopback[15] = 1;
  const rest = Buffer.from([0, 0, 0, datagram.length, 0, 0, 0, IPPROTO_UDP]);
  datagram.writeUInt16BE(checksum(Buffer.concat([loopback, loopback, rest, datagram])), 6);
  const fd = namespace.run(() => socket(AF_INET6, SOCK_RAW, IPPROTO_UDP));
  try {
    connect(fd, inetAddress('::1', 0));
    send(fd, datagram);
  } finally {
    closeSync(fd);
  }
}

test('a datagram from port 0 is relayed, and its answer is dropped', async () => {
  using namespaces = new TestNamespaces('ipv6-relay');
  const host = namespaces.create('host');
  const server = await udpSocketIn(host, { address: '127.0.0.1', port: 7000 });
  const heard: string[] = [];
  server.on('message', (data, { port, address }) => {
    heard.push(data.toString());
    server.send('answer', port, address);
  });
  using _relay = await new Ipv6Relays(host).open(
    'udp',
    { address: '::', port: 7000 },
    { address: '127.0.0.1', port: 7000 },
  );
  sendFromNowhere(host, 7000, 'from nowhere');
  for (let tries = 0; tries < 100 && heard.length === 0; tries++) await sleep(10);
  const client = await udpClientIn(host, { address: '::1', port: 7000 });
  const answer = new Promise((resolve) => client.once('message', resolve));
  client.send('from here..');
  assert.equal(String(await answer), 'answer');
  assert.deepEqual(heard, ['from nowhere', 'from here..']);
  client.close();
  server.close();
});

test('a flood of clients at one port takes no descriptors from the clients of another', async () => {
  using namespaces = new TestNamespaces('ipv6-relay-flood');
  const host = namespaces.create('host');
  const relays = new Ipv6Relays(host, 20);
  const listen = { address: '127.0.0.1', port: 7000 };
  const datagrams = await udpSocketIn(host, listen);
  datagrams.on('message', (data, { port, address }) => datagrams.send(data, port, address));
  const server = await tcpServerIn(host, listen, (connection) => {
    connection.on('error', () => connection.destroy());
    connection.pipe(connection);
  });
  using _flooded = await relays.open('udp', { address: '::', port: 7001 }, listen);
  using _floodedTcp = await relays.open('tcp', { address: '::', port: 7001 }, listen);
  using _quiet = await relays.open('udp', { address: '::', port: 7002 }, listen);
  using _quietTcp = await relays.open('tcp', { address: '::', port: 7002 }, listen);
  const open: { close(): void }[] = [datagrams, server];
  const askByUdp = async (port: number): Promise<string> => {
    const client = await udpClientIn(host, { address: '::1', port });
    open.push(client);
    const answer = once(client, 'message', { signal: AbortSignal.timeout(3000) });
    client.send('question');
    return String((await answer)[0]);
  };
  const askByTcp = async (port: number): Promise<string> => {
    const client = await connectTcpIn(host, { address: '::1', port });
    open.push({ close: () => client.destroy() });
    client.on('error', () => undefined);
    // A refused client sees a reset or an orderly end, depending on whether its question had arrived.
    client.on('end', () => client.destroy(Object.assign(new Error('closed by the relay'), { code: 'EPIPE' })));
    const answer = once(client, 'data', { signal: AbortSignal.timeout(3000) });
    client.write('question');
    return String((await answer)[0]);
  };
  try {
    const before = readdirSync('/proc/self/fd').length;
    for (let count = 0; count < 60; count++) assert.equal(await askByUdp(7001), 'question', `UDP client ${count}`);
    const relayed = readdirSync('/proc/self/fd').length - before - 60;
    assert.ok(relayed <= 20, `${relayed} descriptors for UDP clients`);
    for (let count = 0; count < 10; count++) assert.equal(await askByTcp(7001), 'question', `TCP client ${count}`);
    await assert.rejects(
      Promise.all(Array.from({ length: 20 }, () => askByTcp(7001))),
      { code: /^(ECONNRESET|EPIPE)$/ },
      'all TCP clients are served',
    );
    assert.equal(await askByUdp(7002), 'question');
    assert.equal(await askByTcp(7002), 'question');
  } finally {
    for (const each of open) each.close();
  }
});
