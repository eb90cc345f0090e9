import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { NetworkNamespace, Nftables, udpSocketIn } from '@skein/netlink';
import { eventually } from '../../../base/testing.ts';
import { reaches, show } from '../../links/testing.ts';
import { fingerprint } from '../../nftables/fingerprint.ts';
import { steadyFlow, type TestHost, TestUnderlay, testContainer, testNetwork, vxlanPayload } from '../testing.ts';
import type { OverlayContainer } from '../types.ts';
import { membersTable } from './table.ts';

const network = testNetwork(1, { internal: true });
const ip = ({ namespace }: TestHost, command: string): string => show(namespace.path, 'ip', ...command.split(' '));

/** Two members with a container each, and a host that is not in the gossip. */
async function scene(underlay: TestUnderlay, family: 'ipv4' | 'ipv6' = 'ipv4') {
  const stranger = await underlay.addHost(1500, family);
  underlay.gossip.lose(stranger.node, 'left');
  const [here, there] = [await underlay.addHost(1500, family), await underlay.addHost(1500, family)];
  const a = await here.driver.attach(testContainer('aa', 3, [network]));
  const b = await there.driver.attach(testContainer('bb', 4, [network]));
  assert.ok(await reaches(a.networkNamespace, b.networkNamespace, '10.77.1.4'));
  return { stranger, here, there, a, b };
}

/** @returns whether the container gets a packet that a host sends in the name of the other container. */
async function arrives(sender: TestHost, vtep: string, { networkNamespace }: OverlayContainer): Promise<boolean> {
  using container = NetworkNamespace.open(networkNamespace);
  await using server = await udpSocketIn(container, { address: '0.0.0.0', port: 2222 });
  await using socket = await udpSocketIn(sender.namespace, { address: vtep.includes(':') ? '::' : '0.0.0.0', port: 0 });
  const received = new Promise((resolve) => server.once('message', () => resolve(true)));
  socket.send(vxlanPayload({ vni: 4097, from: '10.77.1.4', to: '10.77.1.3', text: 'hello' }), 4789, vtep);
  return (await Promise.race([received, sleep(250, false)])) === true;
}

for (const [family, fastPath] of [
  ['ipv4', 'auto'],
  ['ipv6', 'off'],
] as const)
  test(`only members send VXLAN over ${family}, also without a daemon and after a flush`, async () => {
    await using underlay = new TestUnderlay(`members-${family}`, 1500, fastPath);
    const { stranger, here, there, a, b } = await scene(underlay, family);
    const senders = async () => [
      await arrives(there, here.vtep, a),
      await arrives(stranger, here.vtep, a),
      await arrives(here, here.vtep, a),
    ];
    assert.deepEqual(await senders(), [true, false, false]);
    using nft = Nftables.open(here.namespace);
    const written = membersTable.objects({ ports: [4789], vnis: [4097], members: [there.vtep] });
    assert.equal(fingerprint(nft.list(membersTable.table)), fingerprint(written));

    await using flow = await steadyFlow(b.networkNamespace, a.networkNamespace, '10.77.1.3');
    await here.driver[Symbol.asyncDispose]();
    assert.deepEqual(await senders(), [true, false, false], 'no daemon runs');
    nft.deleteTable(membersTable.table);
    here.driver = underlay.driverFor(here);
    await here.driver.adopt(new Set([a.containerId]));
    assert.deepEqual(await senders(), [true, false, false], 'the next daemon has no gossip yet');
    assert.deepEqual(await flow.missing(), []);

    await underlay.join(here);
    await here.driver.detach(a.containerId);
    assert.ok(!nft.tables().some(({ name }) => name === membersTable.table.name));
  });

test("another program's tunnel at the same port goes on working", async () => {
  await using underlay = new TestUnderlay('members-foreign');
  const { stranger, here } = await scene(underlay);
  for (const [index, [own, other]] of [[here, stranger] as const, [stranger, here] as const].entries()) {
    ip(own, `link add other up type vxlan id 77 dstport 4789 nolearning remote ${other.vtep}`);
    ip(own, `address add 10.99.0.${index + 1}/24 dev other`);
  }
  assert.ok(await reaches(stranger.namespace.path, here.namespace.path, '10.99.0.1'));
});

test('a lost node sends until the managers remove it, and the fast path then forgets it, too', async () => {
  await using underlay = new TestUnderlay('members-removed', 1500, 'auto', 50);
  const { here, there, a } = await scene(underlay);
  await here.driver[Symbol.asyncDispose]();
  here.driver = underlay.driverFor(here, 100);
  await here.driver.adopt(new Set([a.containerId]));
  await underlay.join(here);
  here.driver.setNodes([here.vtep, there.vtep]);
  underlay.gossip.lose(there.node, 'unreachable');
  await sleep(400);
  assert.ok(await arrives(there, here.vtep, a));
  assert.deepEqual(here.driver.inspect()[0]?.fastPathHosts, [there.vtep]);
  here.driver.setNodes([here.vtep]);
  await eventually('its packets are dropped', async () => !(await arrives(there, here.vtep, a)));
  assert.deepEqual(here.driver.inspect()[0]?.fastPathHosts, []);
});
