/** Datagrams to virtual IPs, which are balanced at the socket. */
import assert from 'node:assert/strict';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Conntrack, type NetworkNamespace, RouteSocket, UdpConnections, udpSocketIn } from '@skein/netlink';
import { AF_INET, AF_INET6, SOCK_DGRAM, SOCK_NONBLOCK } from '../../../../../netlink/src/kernel/constants.ts';
import { bind, socket } from '../../../../../netlink/src/kernel/libc.ts';
import { inetAddress } from '../../../../../netlink/src/kernel/sockaddr.ts';
import { silentLogger } from '../../../base/index.ts';
import { eventually } from '../../../base/testing.ts';
import { TestCgroup, TestSegment } from '../testing.ts';
import { openConnectTime } from './index.ts';

const skip = TestCgroup.root === undefined && 'this host has no cgroups of version 2';
const port = 8000;

const families = [
  { name: 'IPv4', type: 'udp4', prefix: '', virtualIp: '10.88.0.2', tasks: ['10.88.0.11', '10.88.0.12'] },
  { name: 'IPv6', type: 'udp6', prefix: '', virtualIp: 'fd88::2', tasks: ['fd88::11', 'fd88::12'] },
  // An IPv6 socket sees IPv4 addresses in their mapped form (RFC 4291 section 2.5.5.2).
  { name: 'mapped', type: 'udp6', prefix: '::ffff:', virtualIp: '10.88.0.2', tasks: ['10.88.0.11', '10.88.0.12'] },
] as const;

async function openSocket(namespace: NetworkNamespace, type: 'udp4' | 'udp6'): Promise<Socket> {
  const [family, any] = type === 'udp4' ? [AF_INET, '0.0.0.0'] : [AF_INET6, '::'];
  const fd = namespace.run(() => socket(family, SOCK_DGRAM | SOCK_NONBLOCK, 0));
  bind(fd, inetAddress(any, 0));
  const opened = createSocket(type);
  const listening = once(opened, 'listening');
  opened.bind({ fd });
  await listening;
  return opened;
}

/** A client and two servers that answer with the end of their address. */
async function scene(name: string): Promise<{ segment: TestSegment; servers: Socket[] }> {
  const segment = new TestSegment(name);
  segment.enterCgroup();
  const servers: Socket[] = [];
  for (const [host, last] of [
    ['client', 5],
    ['task1', 11],
    ['task2', 12],
  ] as const) {
    segment.add(host, `10.88.0.${last}`);
    using route = RouteSocket.open(segment.get(host));
    const index = route.links.get('eth0')?.index ?? 0;
    route.addresses.add({ index, address: `fd88::${last}`, prefixLength: 64, skipDuplicateDetection: true });
    if (host === 'client') continue;
    for (const address of [`10.88.0.${last}`, `fd88::${last}`]) {
      const server = await udpSocketIn(segment.get(host), { address, port });
      servers.push(server.on('message', (_data, from) => server.send(`${last}`, from.port, from.address)));
    }
  }
  return { segment, servers };
}

/** The answers that a socket has received, with their senders. */
function answersOf(socket: Socket): string[] {
  const answers: string[] = [];
  socket.on('message', (data, { address }) => answers.push(`${data} from ${address}`));
  return answers;
}

for (const { name, type, prefix, virtualIp, tasks } of families) {
  const seen = `${prefix}${virtualIp}`;
  test(`datagrams over ${name} reach a task, move when it is gone, and are not tracked`, { skip }, async () => {
    const { segment, servers } = await scene(`datagrams-${name.toLowerCase()}`);
    await using _segment = segment;
    const namespace = segment.get('client');
    using balancing = openConnectTime({ mode: 'auto', cgroup: segment.cgroup?.path }, silentLogger());
    const [first, second] = tasks;
    const balance = (...addresses: string[]): boolean =>
      balancing.apply(namespace, new Map([[virtualIp, addresses]]), 0);
    const told = (address: string): string => address.slice(-2);
    assert.ok(balance(first));

    const [free, bound] = [await openSocket(namespace, type), await openSocket(namespace, type)];
    const connected = once(bound, 'connect');
    bound.connect(port, seen);
    await connected;
    const sockets = [free, bound];
    const ask = (): void => {
      free.send('who?', port, seen);
      bound.send('who?');
    };
    const heard = sockets.map(answersOf);
    const expect = (from: string) => async (): Promise<boolean> => {
      ask();
      await sleep(10);
      return heard.every((answers) => answers.at(-1) === from);
    };
    try {
      await eventually('the first task answers both', expect(`${told(first)} from ${seen}`));
      assert.equal(bound.remoteAddress().address, seen);
      const ownPort = bound.address().port;

      assert.ok(balance(second));
      ask();
      await eventually('its flows stay', expect(`${told(first)} from ${seen}`));
      balancing.end(new Map([[namespace, new Set([first])]]));
      await eventually('the second answers the same sockets', expect(`${told(second)} from ${seen}`));
      assert.equal(bound.address().port, ownPort);

      assert.ok(balance());
      balancing.end(new Map([[namespace, new Set([second])]]));
      using connections = UdpConnections.open(namespace);
      assert.deepEqual(
        connections.list().map(({ destination }) => destination),
        [seen],
        'without tasks, the socket is connected to the virtual IP',
      );
      assert.ok(balance(first));
      await eventually('the first is back', expect(`${told(first)} from ${seen}`));

      free.send('who?', port, `${prefix}${first}`);
      await eventually('its own address', () => heard[0]?.at(-1) === `${told(first)} from ${prefix}${first}`);
      using conntrack = Conntrack.open(namespace);
      assert.deepEqual(conntrack.list(), []);
    } finally {
      for (const socket of [...sockets, ...servers]) socket.close();
    }
  });
}
