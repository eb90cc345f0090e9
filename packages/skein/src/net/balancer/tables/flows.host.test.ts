import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { NetworkNamespace, RouteSocket, udpSocketIn } from '@skein/netlink';
import { silentLogger } from '../../../base/index.ts';
import { forgetDatagrams } from './flows.ts';

test('only the UDP flows to one address and to the changed ports are deleted', async (context) => {
  using namespace = NetworkNamespace.temporary();
  using route = RouteSocket.open(namespace);
  route.links.set(1, { up: true });
  const track = 'table ip track { chain out { type filter hook output priority 0; ct state new accept; }; }';
  execFileSync('nsenter', [`--net=/proc/${process.pid}/fd/${namespace.fd}`, 'nft', track]);
  const [client, ...servers] = await Promise.all(
    [0, 53, 54].map((port) => udpSocketIn(namespace, { address: '0.0.0.0', port })),
  );
  context.after(() => {
    for (const socket of [client, ...servers]) socket?.close();
  });
  for (const address of ['127.0.0.2', '127.0.0.3'])
    for (const server of servers) {
      client?.send('knock', server.address().port, address);
      await once(server, 'message');
    }

  const forget = (address: string, ...ports: number[]) =>
    forgetDatagrams(namespace, address, new Set(ports), silentLogger());
  assert.equal(forget('127.0.0.2', 53), 1);
  assert.equal(forget('127.0.0.2', 53), 0);
  assert.equal(forget('127.0.0.2', 54), 1);
  assert.equal(forget('127.0.0.3', 53, 54), 2);
});
