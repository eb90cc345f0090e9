/** Queries to 127.0.0.11 port 53 without nft tables. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Conntrack, connectTcpIn, Nftables, RouteSocket, tcpServerIn, udpClientIn, udpSocketIn } from '@skein/netlink';
import packet from 'dns-packet';
import { TestNamespaces } from '../../../../netlink/src/testing.ts';
import { eventually } from '../../base/testing.ts';
import { frame, MessageReader } from './tcp-messages.ts';
import { localDiscovery } from './testing.ts';
import type { Discovery } from './types.ts';

const server = { address: '127.0.0.11', port: 53 };
const query = packet.encode({ type: 'query', id: 7, questions: [{ type: 'A', name: 'test' }] });
const answerIn = (message: Uint8Array): string => JSON.stringify(packet.decode(Buffer.from(message)).answers);

test('containers reach their DNS server without tables and tracked flows, and wait for the next daemon', async () => {
  using namespaces = new TestNamespaces('server-port');
  const [host, container] = [namespaces.create('host'), namespaces.create('container')];
  const start = async () => {
    const discovery = localDiscovery(host, { usesPrograms: true, auditIntervalMs: 20 });
    const endpoint = {
      id: '1'.repeat(64),
      networkId: 'net',
      name: 'test',
      serviceName: '',
      serviceId: '',
      virtualIp: '',
    };
    const others = { endpointIp: '10.0.1.3', ingressPorts: [], aliases: [], taskAliases: [] };
    discovery.publish({ ...endpoint, ...others });
    await discovery.attach({
      containerId: 'c1',
      networkNamespace: container.path,
      networks: [{ id: 'net', name: 'net' }],
      upstream: [],
      internalOnly: true,
    });
    return discovery;
  };
  const first = await start();
  // The container's own name server.
  const [ownUdp, ownTcp] = [
    await udpSocketIn(container, { address: '0.0.0.0', port: 53 }),
    await tcpServerIn(container, { address: '0.0.0.0', port: 53 }),
  ];
  const connected = await udpClientIn(container, server);
  const free = await udpSocketIn(container, { address: '0.0.0.0', port: 0 });
  connected.on('error', () => undefined);
  const overTcp = async (): Promise<string> => {
    const connection = await connectTcpIn(container, server);
    connection.write(frame(query));
    const [chunk] = (await once(connection, 'data', { signal: AbortSignal.timeout(5000) })) as [Buffer];
    connection.destroy();
    return answerIn(new MessageReader().read(chunk)[0] ?? Buffer.alloc(0));
  };
  try {
    const ask = async (): Promise<string[]> => {
      const answers = [connected, free].map((socket) => once(socket, 'message', { signal: AbortSignal.timeout(5000) }));
      connected.send(query);
      free.send(query, server.port, server.address);
      return (await Promise.all(answers)).map(([data, from]) => `${answerIn(data)} ${from.address}:${from.port}`);
    };
    for (const answer of await ask()) assert.match(answer, /10\.0\.1\.3.* 127\.0\.0\.11:53$/);
    assert.match(await overTcp(), /10\.0\.1\.3/);
    using nft = Nftables.open(container);
    using conntrack = Conntrack.open(container);
    assert.deepEqual([nft.tables(), conntrack.list()], [[], []]);

    using route = RouteSocket.open(container);
    route.filters.delete(1);
    await eventually('the program is restored', () => route.filters.programId(1) !== undefined);

    await first[Symbol.asyncDispose]();
    const refused = once(connected, 'error', { signal: AbortSignal.timeout(200) });
    connected.send(query);
    await assert.rejects(refused, { name: 'AbortError' }, 'no refusal while no daemon runs');
    const waiting = overTcp();
    assert.equal(await Promise.race([waiting.catch(String), sleep(200, 'waits')]), 'waits');
    await using second = await start();
    for (const answer of await ask()) assert.match(answer, /10\.0\.1\.3/);
    assert.match(await waiting, /10\.0\.1\.3/);
    await second.detach('c1');
    assert.equal(route.filters.programId(1), undefined);
  } finally {
    for (const socket of [ownUdp, ownTcp, connected, free]) socket.close();
  }
});

test('a client keeps its socket when the program replaces the table of an earlier daemon', async () => {
  using namespaces = new TestNamespaces('server-port-upgrade');
  const [host, container] = [namespaces.create('host'), namespaces.create('container')];
  const start = async (usesPrograms: boolean): Promise<Discovery> => {
    const discovery = localDiscovery(host, { usesPrograms });
    const resolver = { networks: [], upstream: [], internalOnly: true };
    await discovery.attach({ containerId: 'c1', networkNamespace: container.path, ...resolver });
    return discovery;
  };
  // Like the table for virtual IPs: with it, the kernel continues to translate known flows.
  using nft = Nftables.open(container);
  const table = { family: 'ip', name: 'other' } as const;
  const chain = { ...table, table: table.name, name: 'output', type: 'nat', hook: 'output', prio: -100 } as const;
  const toVirtualIp = {
    match: { op: '==', left: { payload: { protocol: 'ip', field: 'daddr' } }, right: '192.0.2.1' },
  };
  const rule = {
    family: 'ip',
    table: table.name,
    chain: 'output',
    expr: [toVirtualIp, { dnat: { addr: '192.0.2.2' } }],
  } as const;
  nft.run([{ add: { table } }, { add: { chain } }, { add: { rule } }]);
  const client = await udpClientIn(container, server);
  client.on('error', () => undefined);
  const ask = async (): Promise<void> => {
    const answer = once(client, 'message', { signal: AbortSignal.timeout(2000) });
    client.send(query);
    await answer;
  };
  try {
    const before = await start(false);
    await ask();
    await before[Symbol.asyncDispose]();
    await using _after = await start(true);
    await ask();
  } finally {
    client.close();
  }
});
