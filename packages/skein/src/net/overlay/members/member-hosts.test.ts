import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedCluster } from '../../../../../gossip/src/simulation/index.ts';
import { MemberHosts } from './member-hosts.ts';

/** The second node advertises 10.0.0.9, and its packets come from 10.0.0.1. */
async function scene(cluster: SimulatedCluster, isResumed = false) {
  const own = await cluster.add(0);
  const other = await cluster.add(1, { advertiseAddress: '10.0.0.9' });
  const hosts = new MemberHosts(0, () => {});
  const follow = (changes = {}) => hosts.follow({ gossip: own.db, vtep: '10.0.0.0', dataPathPort: 4789, ...changes });
  hosts.add(['192.0.2.1']);
  follow({ isResumed });
  void other.db.bootstrap(['10.0.0.0']);
  await cluster.clock.advance(1000);
  const reviewed = () => {
    hosts.review();
    return hosts.addresses().sort();
  };
  return { own, other, hosts, follow, reviewed };
}

test("a node's advertised address and its packets' source are members, until the managers remove the lost node", async () => {
  await using cluster = new SimulatedCluster(1, 'bytes');
  const { other, hosts, reviewed } = await scene(cluster);
  hosts.setNodes(['10.0.0.0', '10.0.0.9']);
  assert.deepEqual(reviewed(), ['10.0.0.1', '10.0.0.9']);
  await cluster.crash(other);
  await cluster.clock.advance(60_000);
  hosts.setNodes([]);
  assert.deepEqual(reviewed(), ['10.0.0.1', '10.0.0.9']);
  hosts.setNodes(['10.0.0.0']);
  assert.deepEqual(reviewed(), []);
});

test('a removed node goes at once although it still gossips, and one with another listed address stays', async () => {
  await using cluster = new SimulatedCluster(1, 'bytes');
  const { own, hosts, reviewed } = await scene(cluster, true);
  for (const list of [
    ['10.0.0.0', '10.0.0.9', '10.0.0.1'],
    ['10.0.0.0', '10.0.0.1'],
    ['10.0.0.0', '10.0.0.9'],
  ])
    assert.equal(hosts.setNodes(list), false);
  assert.deepEqual(reviewed(), ['10.0.0.1', '10.0.0.9', '192.0.2.1']);
  assert.equal(hosts.setNodes(['10.0.0.0']), true);
  await cluster.clock.advance(5000);
  assert.deepEqual(reviewed(), ['192.0.2.1']);
  assert.deepEqual(
    own.db.peers().map(({ state }) => state),
    ['left'],
  );
});

test("an earlier daemon's members stay until a leader has answered, and while the data path changes", async () => {
  await using cluster = new SimulatedCluster(1, 'objects');
  const { follow, reviewed } = await scene(cluster, true);
  assert.ok(reviewed().includes('192.0.2.1'));
  follow({ spare: { vtep: '10.1.0.0', dataPathPort: 4790, vteps: { '10.1.0.1': '10.0.0.9' } } });
  assert.deepEqual(reviewed(), ['10.0.0.1', '10.0.0.9', '10.1.0.1', '192.0.2.1']);
  follow();
  assert.deepEqual(reviewed(), ['10.0.0.1', '10.0.0.9']);
});
