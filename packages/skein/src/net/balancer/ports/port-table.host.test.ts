import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type NetworkNamespace, RouteSocket, udpClientIn, udpSocketIn } from '@skein/netlink';
import { TestNamespaces } from '../../../../../netlink/src/testing.ts';
import { silentLogger } from '../../../base/index.ts';
import { PortTable } from './port-table.ts';

/** RT_TABLE_LOCAL, linux/rtnetlink.h. */
const localTable = 255;

test('a neighbour cannot reach a port that is published on 127.0.0.1', async () => {
  using namespaces = new TestNamespaces('neighbour');
  const [host, neighbour] = namespaces.pair('left', 'right');
  const server = await udpSocketIn(host, { address: '10.99.0.1', port: 80 });
  const heard: string[] = [];
  server.on('message', (data) => heard.push(data.toString()));
  // Makes the neighbour send packets for 127.0.0.1 to the host.
  using route = RouteSocket.open(neighbour);
  for (const destination of ['127.0.0.0/8', '127.0.0.1/32']) route.routes.delete({ destination, table: localTable });
  route.routes.add({ destination: '127.0.0.1/32', gateway: '10.99.0.1' });
  using table = new PortTable(host, { family: 'ip', name: 'skein-ports' }, silentLogger());
  const target = { targetPort: 80, address: '10.99.0.1', bridge: 'docker0' };
  const port = { protocol: 'udp', publishedPort: 8081, ...target } as const;
  const publish = (hostAddress?: string): void => table.apply([{ ...port, hostAddress }]);
  const say = async (from: NetworkNamespace, address: string, word: string): Promise<void> => {
    const client = await udpClientIn(from, { address, port: port.publishedPort });
    client.on('error', () => undefined);
    client.send(word);
    await sleep(100);
    client.close();
  };
  try {
    publish();
    await say(neighbour, '10.99.0.1', 'to all addresses');
    publish('127.0.0.1');
    await say(neighbour, '127.0.0.1', 'intruder');
    await say(host, '127.0.0.1', 'the host itself');
    for (let tries = 0; tries < 100 && heard.length < 2; tries++) await sleep(20);
    assert.deepEqual(heard, ['to all addresses', 'the host itself']);
  } finally {
    server.close();
  }
});
