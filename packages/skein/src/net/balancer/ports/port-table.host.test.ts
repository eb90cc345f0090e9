import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type NetworkNamespace, Nftables, RouteSocket, udpClientIn, udpSocketIn, writeSysctl } from '@skein/netlink';
import { TestNamespaces } from '../../../../../netlink/src/testing.ts';
import { silentLogger } from '../../../base/index.ts';
import { PortTable } from './port-table.ts';

/** RT_TABLE_LOCAL, linux/rtnetlink.h. */
const localTable = 255;

test('a neighbour cannot reach a port that is published on 127.0.0.1', async () => {
  using namespaces = new TestNamespaces('neighbour');
  const [host, neighbour] = namespaces.pair('left', 'right');
  // With these settings, only Skein's rule is in the way. It has to judge every packet, not only a flow's first.
  for (const name of ['route_localnet', 'accept_local']) writeSysctl(host, `net.ipv4.conf.eth0.${name}`, 1);
  await using server = await udpSocketIn(host, { address: '0.0.0.0', port: 80 });
  const heard: string[] = [];
  server.on('message', (data) => heard.push(data.toString()));
  // Makes the neighbour send packets for 127.0.0.1 to the host.
  using route = RouteSocket.open(neighbour);
  for (const destination of ['127.0.0.0/8', '127.0.0.1/32']) route.routes.delete({ destination, table: localTable });
  route.routes.add({ destination: '127.0.0.1/32', gateway: '10.99.0.1' });
  using table = new PortTable(host, { family: 'ip', name: 'skein-ports' }, silentLogger());
  const target = { targetPort: 80, address: '10.99.0.1', bridge: 'docker0' };
  const published = { protocol: 'udp', publishedPort: 8081, ...target } as const;
  const publish = (hostAddress?: string): void => table.apply([{ ...published, hostAddress }]);
  /** @returns the client's port. */
  const say = async (from: NetworkNamespace, address: string, word: string, port = 8081): Promise<number> => {
    await using client = await udpClientIn(from, { address, port });
    client.on('error', () => undefined);
    client.send(word);
    await sleep(100);
    return client.address().port;
  };
  publish();
  await say(neighbour, '10.99.0.1', 'to all addresses');
  publish('127.0.0.1');
  await say(neighbour, '127.0.0.1', 'intruder');
  await say(neighbour, '127.0.0.1', 'intruder at another port', target.targetPort);
  const ownPort = await say(host, '127.0.0.1', 'the host itself');
  using nft = Nftables.open(neighbour);
  const forgery = `ip protocol udp ip saddr set 127.0.0.1 udp sport set ${ownPort}`;
  nft.runText(`table ip forger {\n chain out {\n type filter hook postrouting priority 0\n ${forgery}\n }\n}\n`);
  await say(neighbour, '127.0.0.1', "intruder in the host's flow");
  await say(host, '127.0.0.1', 'the end');
  for (let tries = 0; tries < 100 && !heard.includes('the end'); tries++) await sleep(20);
  assert.deepEqual(heard, ['to all addresses', 'the host itself', 'the end']);
});
