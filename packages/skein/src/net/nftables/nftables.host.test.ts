import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { mock, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type NetworkNamespace, Nftables, type NftObject } from '@skein/netlink';
import { TestNamespaces } from '../../../../netlink/src/testing.ts';
import { silentLogger } from '../../base/index.ts';
import { eventually } from '../../base/testing.ts';
import { ManagedTable, type TableShape, TableWatch } from './index.ts';

const table = { family: 'ip', name: 'ours' } as const;
const chain: NftObject = {
  chain: { family: 'ip', table: 'ours', name: 'input', type: 'filter', hook: 'input', prio: 0, policy: 'accept' },
};
/** A table that drops packets to these ports. */
const shape: TableShape<readonly number[]> = {
  table,
  objects: (ports) => [
    chain,
    ...ports.map(
      (port): NftObject => ({
        rule: {
          family: 'ip',
          table: 'ours',
          chain: 'input',
          expr: [
            { match: { op: '==', left: { payload: { protocol: 'tcp', field: 'dport' } }, right: port } },
            { drop: null },
          ],
        },
      }),
    ),
  ],
};

test('a table is repaired from the first apply until its removal, and other tables are not changed', () => {
  using namespaces = new TestNamespaces('managed');
  const namespace = namespaces.create('host');
  using nft = Nftables.open(namespace);
  nft.run([{ add: { table: { family: 'ip', name: 'foreign' } } }]);
  const foreign = JSON.stringify(nft.list({ family: 'ip', name: 'foreign' }));
  using ours = ManagedTable.open(namespace, shape);
  assert.ok(!ours.repair());
  ours.apply([80, 81]);
  const made = JSON.stringify(nft.list(table));
  ours.apply([80, 81]);
  assert.equal(JSON.stringify(nft.list(table)), made, 'a correct table is not touched');
  assert.ok(!ours.repair());
  nft.change([{ flush: { chain: { family: 'ip', table: 'ours', name: 'input' } } }]);
  assert.ok(ours.repair());
  assert.equal(nft.list(table).filter((object) => 'rule' in object).length, 2);
  nft.change([{ add: { chain: { family: 'ip', table: 'ours', name: 'theirs' } } }]);
  assert.ok(ours.repair());
  assert.ok(!nft.list(table).some((object) => 'chain' in object && object.chain.name === 'theirs'));
  ours.remove();
  assert.ok(!ours.repair());
  assert.deepEqual(nft.list(table), []);
  assert.equal(JSON.stringify(nft.list({ family: 'ip', name: 'foreign' })), foreign);
});

test('foreign changes are noticed between two changes of another table by Skein', () => {
  using namespaces = new TestNamespaces('neighbours');
  const namespace = namespaces.create('host');
  using nft = Nftables.open(namespace);
  using ours = ManagedTable.open(namespace, shape);
  using second = ManagedTable.open(namespace, { table: { family: 'ip6', name: 'second' }, objects: () => [] });
  ours.apply([80]);
  second.apply(1);
  assert.ok(!ours.repair());
  nft.change([{ flush: { chain: { family: 'ip', table: 'ours', name: 'input' } } }]);
  second.remove();
  second.apply(2);
  assert.ok(ours.repair());
  assert.equal(nft.list(table).filter((object) => 'rule' in object).length, 1);
  assert.ok(!ours.repair());
});

test('the watch checks all tables, even if one cannot be repaired, and ignores released ones', async () => {
  using watch = new TableWatch(silentLogger(), 10);
  const looks = new Map<string, number>();
  const looked = (name: string): (() => boolean) => {
    return () => {
      looks.set(name, (looks.get(name) ?? 0) + 1);
      if (name === 'broken') throw new Error('no such namespace');
      return false;
    };
  };
  const released = { repair: looked('released') };
  watch.keep({ repair: looked('broken') }, 'of the broken one');
  watch.keep({ repair: looked('whole') }, 'of the whole one');
  watch.keep(released, 'of the released one');
  watch.release(released);
  for (let tries = 0; tries < 500 && (looks.get('whole') ?? 0) < 3; tries++) await sleep(10);
  assert.ok((looks.get('whole') ?? 0) >= 3 && (looks.get('broken') ?? 0) >= 3, JSON.stringify([...looks]));
  assert.equal(looks.get('released'), undefined);
});

/** A kept table that counts its checks. */
function kept(stack: DisposableStack, namespace: NetworkNamespace, ports: readonly number[]) {
  const ours = stack.use(ManagedTable.open(namespace, shape));
  const watch = stack.use(new TableWatch(silentLogger()));
  const repair = mock.fn(() => ours.repair());
  watch.keep({ repair }, 'of the test');
  ours.apply(ports);
  return { ours, watch, checks: () => repair.mock.callCount() };
}

/** Less than the time between two checks without a reason. */
const repairTimeoutMs = 20_000;

test('the watch checks a table after a change by another program, but not after one by Skein', async () => {
  using stack = new DisposableStack();
  const namespace = stack.use(new TestNamespaces('events')).create('host');
  const { ours, watch, checks } = kept(stack, namespace, [80]);
  ours.apply([80, 81]);
  await sleep(600);
  assert.equal(checks(), 0);
  stack.use(Nftables.open(namespace)).deleteTable(table);
  await eventually('the table is restored', () => ours.exists(), repairTimeoutMs);
  assert.equal(watch.repairs().length, 1);
});

test('a table is restored even if the kernel drops the notification of its change', async () => {
  using stack = new DisposableStack();
  const namespace = stack.use(new TestNamespaces('overrun')).create('host');
  const nft = stack.use(Nftables.open(namespace));
  const { ours } = kept(stack, namespace, [80]);
  for (const round of [1, 2]) {
    // Nothing reads the notifications meanwhile, and the socket has room for a few.
    for (let port = 1; port <= 30; port++) ours.apply([port]);
    nft.deleteTable(table);
    await eventually(`the table is restored in round ${round}`, () => ours.exists(), repairTimeoutMs);
  }
});

test('a table that the kernel has refused is tried again without a notification', async () => {
  using stack = new DisposableStack();
  const namespace = stack.use(new TestNamespaces('refused')).create('host');
  const { ours, checks } = kept(stack, namespace, [80]);
  assert.throws(() => ours.apply([100_000]));
  await eventually('the watch has tried twice', () => checks() >= 2, repairTimeoutMs);
});

test('the tables of a namespace share their descriptors, and the last one closes them', async () => {
  using namespaces = new TestNamespaces('shared');
  const namespace = namespaces.create('host');
  const netfilterSockets = () =>
    namespace
      .run(() => readFileSync('/proc/thread-self/net/netlink', 'utf8'))
      .split('\n')
      .filter((line) => line.split(/\s+/)[1] === '12').length;
  const before = netfilterSockets();
  {
    using stack = new DisposableStack();
    const tables = [1, 2, 3].map(() => stack.use(ManagedTable.open(namespace, shape)));
    // The kernel lists a socket after its first request.
    for (const each of tables) assert.ok(!each.exists());
    assert.equal(netfilterSockets(), before + 1, 'nothing listens until a table is applied');
    for (const each of tables) each.apply([80]);
    tables[0]?.[Symbol.dispose]();
    // libnftables closes its own sockets a moment later.
    await eventually('one more socket listens', () => netfilterSockets() === before + 2);
  }
  assert.equal(netfilterSockets(), before);
});
