import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RouteSocket } from '@skein/netlink';
import { TestUnderlay, testContainer, testNetwork } from '../testing.ts';

test('a VNI that another device has is named with a remedy, and works when it is free', async () => {
  await using underlay = new TestUnderlay('taken-vni', 1500, 'auto');
  const host = await underlay.addHost();
  const network = testNetwork(63);
  const { vni } = network.subnets[0] ?? assert.fail('no subnet');
  using route = RouteSocket.open(host.namespace);
  const { index } = route.links.create({ kind: 'vxlan', name: 'leftover', vni, port: 4789 });
  const attach = () => host.driver.attach(testContainer('aa', 3, [network]));
  await assert.rejects(attach(), new RegExp(`another VXLAN device has VNI ${vni} on UDP port 4789: find it with`));
  route.links.delete(index);
  await attach();
});
