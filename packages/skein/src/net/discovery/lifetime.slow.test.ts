/** How names come and go: with gossip, and restarts of daemons. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { NetworkDB, type WatchHandler } from '@skein/gossip';
import { connectTcpIn, udpClientIn } from '@skein/netlink';
import { partOf } from '../../base/testing.ts';
import { encodeRecord, endpointTable, recordOf } from './records.ts';
import { data, endpoint, folder, localDiscovery, Names, network, question, within } from './testing.ts';
import type { Discovery, PublishedEndpoint } from './types.ts';

test('a query while no name server runs is not refused, and the next daemon knows all names at once', async () => {
  await using names = new Names('gap');
  const namesFile = `${folder}/gap/names.json`;
  const start = (rememberMs?: number): Discovery =>
    localDiscovery(names.host, { namesFile, ...(rememberMs && { rememberMs }) });
  const before = start();
  before.publish(endpoint(3));
  await before.attach(names.resolver());
  await before[Symbol.asyncDispose]();

  const client = await udpClientIn(names.container, { address: '127.0.0.11', port: 53 });
  const refused = once(client, 'error', { signal: AbortSignal.timeout(300) });
  client.send(question('A', 'test'));
  await assert.rejects(refused, { name: 'AbortError' }, 'no answer and no refusal');
  client.close();
  // The kernel sends the SYN again after a second.
  const connecting = connectTcpIn(names.container, { address: '127.0.0.11', port: 53 });
  const early = await Promise.race([connecting.then(() => 'connected', String), sleep(300, 'waits')]);
  assert.equal(early, 'waits');
  await using again = start(200);
  await again.attach(names.resolver());
  (await connecting).destroy();
  await sleep(400);
  assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3'], 'no gossip has told that the name is gone');
  await using gossip = new NetworkDB({ bindAddress: '127.0.0.1', port: 0 });
  again.joinCluster(gossip);
  assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.3'], 'its records are on their way');
  await within(async () => (await names.ask('A', 'test')).rcode === 'SERVFAIL');
});

test('the next daemon forgets the names of containers that are gone', async () => {
  await using names = new Names('gone');
  const options = { namesFile: `${folder}/gone/names.json` };
  const before = localDiscovery(names.host, options);
  before.publish(endpoint(3));
  before.publish(endpoint(4));
  await before[Symbol.asyncDispose]();
  await using again = localDiscovery(names.host, options);
  await again.attach(names.resolver());
  again.forgetAddress(network.id, '10.0.1.3');
  assert.deepEqual(data(await names.ask('A', 'test')), ['10.0.1.4']);
  again.publish(endpoint(5));
  again.forgetAddress(network.id, '10.0.1.5');
  assert.deepEqual(data(await names.ask('A', 'test')).sort(), ['10.0.1.4', '10.0.1.5'], 'a new record stays');
  again.withdraw(endpoint(5).id);
  again.leaveCluster();
  assert.equal((await names.ask('A', 'test')).rcode, 'SERVFAIL', 'a host without a swarm has no other names');
});

test('names spread to other hosts by gossip, and disappear with their records', async () => {
  await using left = new Names('gossip-left');
  await using right = new Names('gossip-right');
  await using one = new NetworkDB({ bindAddress: '127.0.0.1', port: 0 });
  await using two = new NetworkDB({ bindAddress: '127.0.0.1', port: 0 });
  await one.start();
  await two.start();
  await two.bootstrap([`127.0.0.1:${one.address.port}`]);
  await Promise.all([one.joinNetwork(network.id), two.joinNetwork(network.id)]);
  left.discovery.publish(endpoint(3));
  left.discovery.joinCluster(one);
  right.discovery.joinCluster(two);
  await right.discovery.attach(right.resolver());
  await within(async () => data(await right.ask('A', 'test')).join() === '10.0.1.3');
  left.discovery.disable(endpoint(3).id);
  await within(async () => (await right.ask('A', 'test')).rcode === 'SERVFAIL');
  left.discovery.publish(endpoint(3));
  await within(async () => data(await right.ask('A', 'test')).join() === '10.0.1.3');
  left.discovery.leaveCluster();
  await within(async () => (await right.ask('A', 'test')).rcode === 'SERVFAIL');
});

test('tasks that are not healthy yet find each other, and clients of their service do not find them', async () => {
  await using left = new Names('starting-left');
  await using right = new Names('starting-right');
  await using one = new NetworkDB({ bindAddress: '127.0.0.1', port: 0 });
  await using two = new NetworkDB({ bindAddress: '127.0.0.1', port: 0 });
  await one.start();
  await two.start();
  await two.bootstrap([`127.0.0.1:${one.address.port}`]);
  await Promise.all([one.joinNetwork(network.id), two.joinNetwork(network.id)]);
  left.discovery.announce('c3', [endpoint(3, { aliases: ['db'], taskAliases: ['m3', 'db'] })]);
  left.discovery.joinCluster(one);
  right.discovery.joinCluster(two);
  await right.discovery.attach(right.resolver());
  const found = async (name: string): Promise<string> => data(await right.ask('A', name)).join();
  await within(async () => (await found('m3')) === '10.0.1.3');
  for (const name of ['test', 'db', 'tasks.test']) assert.equal(await found(name), '', name);
  assert.deepEqual([...two.entries(endpointTable, network.id)], [], 'no balancer learns of the task');

  right.discovery.publish(endpoint(5, { taskAliases: ['m3'] }));
  assert.equal(await found('m3'), '10.0.1.5', 'a healthy task with the same name comes first');
  right.discovery.announce('c1', [endpoint(4, { serviceId: 'other', serviceName: 'other' })]);
  assert.deepEqual([await found('db'), await found('tasks.test')], ['10.0.1.3', '10.0.1.5']);
  right.discovery.announce('c1', [endpoint(4)]);
  assert.deepEqual([await found('test'), await found('tasks.test')], ['10.0.1.5', '10.0.1.3,10.0.1.4,10.0.1.5']);

  left.discovery.announce('c3', []);
  await within(async () => (await found('test.3.task3')) === '');
});

/** Joins a gossip whose news the test tells, and lets the test pass the time. */
async function followRecords(t: TestContext, here: Names) {
  let handler: WatchHandler = () => assert.fail('not watched');
  const watch: NetworkDB['watch'] = (_table, _network, given) => {
    handler = given;
    return () => {};
  };
  here.discovery.joinCluster(partOf<NetworkDB>({ nodeName: 'here', watch }));
  await here.discovery.attach(here.resolver());
  t.mock.timers.enable({ apis: ['setTimeout'] });
  return {
    tell(task: PublishedEndpoint, news: 'create' | 'deleted' | 'unreachable' | 'left'): void {
      const value = encodeRecord(recordOf(task, false));
      const record = { table: endpointTable, networkId: network.id, key: task.id, value, owner: 'there' };
      handler(news === 'create' ? { ...record, type: news } : { ...record, type: 'delete', reason: news });
    },
    async addressesAfter(seconds: number): Promise<string[]> {
      for (let passed = 0; passed < seconds; passed++) t.mock.timers.tick(1000);
      return data(await here.ask('A', 'test'));
    },
  };
}

test('names of another host stay while its daemon is down, and for a minute while it starts', async (t) => {
  await using here = new Names('peer-restarts');
  const { tell, addressesAfter } = await followRecords(t, here);
  tell(endpoint(3), 'create');
  tell(endpoint(3), 'unreachable');
  assert.deepEqual(await addressesAfter(300), ['10.0.1.3'], 'its daemon is down');
  tell(endpoint(3), 'left');
  assert.deepEqual(await addressesAfter(55), ['10.0.1.3'], 'its daemon starts slowly');
  tell(endpoint(3), 'create');
  assert.deepEqual(await addressesAfter(300), ['10.0.1.3'], 'its daemon has published the record again');
  tell(endpoint(4), 'create');
  tell(endpoint(3), 'left');
  assert.deepEqual(await addressesAfter(9), ['10.0.1.3', '10.0.1.4'], 'a quick restart changes nothing');
  assert.deepEqual(await addressesAfter(2), ['10.0.1.4'], 'the task is a last resort');
  tell(endpoint(4), 'deleted');
  assert.deepEqual(await addressesAfter(48), ['10.0.1.3']);
  assert.deepEqual(await addressesAfter(2), []);
});

test('the record of an earlier daemon does not keep the name of a task that has stopped', async (t) => {
  await using here = new Names('replaced');
  const { tell, addressesAfter } = await followRecords(t, here);
  const [before, after] = [endpoint(3), endpoint(3, { id: 'of the next daemon' })];
  tell(before, 'create');
  tell(before, 'left');
  tell(after, 'create');
  tell(after, 'deleted');
  assert.deepEqual(await addressesAfter(0), []);

  tell(before, 'create');
  tell(after, 'create');
  tell(before, 'left');
  assert.deepEqual(await addressesAfter(11), ['10.0.1.3']);
  tell(after, 'deleted');
  assert.deepEqual(await addressesAfter(0), [], 'the news came in the other order');

  tell(before, 'create');
  tell(before, 'left');
  here.discovery.publish({ ...after, local: true });
  here.discovery.withdraw(after.id);
  assert.deepEqual(await addressesAfter(0), [], 'the task is of this host');
});
