import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SimulatedCluster } from './index.ts';

/** A process that ends soon after its start, such as a keeper that a starting daemon kills. */
const shortLife = fc.record({
  pauseMs: fc.nat(3_000),
  lifeMs: fc.nat(300),
  announces: fc.boolean(),
  answers: fc.boolean(),
});

test('after several quick restarts, only the last name lives at the address', async () => {
  const property = fc.property(
    fc.noShrink(fc.nat(1_000)),
    fc.array(shortLife, { minLength: 1, maxLength: 3 }),
    async (seed, lives) => {
      await using cluster = new SimulatedCluster(seed, 'objects');
      const { db: observer } = await cluster.add(0);
      void observer.joinNetwork('net');
      const start = async () => {
        const node = await cluster.add(1);
        void node.db.bootstrap([observer.address.host]);
        void node.db.joinNetwork('net');
        node.db.createEntry('table', 'net', node.db.nodeName, Buffer.from('1'));
        return node;
      };
      const first = await start();
      await cluster.clock.advance(3_000);
      await Promise.all([first.db.announceRestart(), cluster.clock.advance(1_000)]);
      await cluster.crash(first);
      for (const { pauseMs, lifeMs, announces, answers } of lives) {
        await cluster.clock.advance(pauseMs);
        // Only datagrams are lost, so it still joins.
        cluster.network.conditions.loss = answers ? 0 : 1;
        const node = await start();
        if (announces) void node.db.announceRestart();
        await cluster.clock.advance(lifeMs);
        await cluster.crash(node);
        cluster.network.conditions.loss = 0;
      }
      const { db: last } = await start();
      await cluster.clock.advance(5_000);
      const notGone = observer.peers().filter(({ state }) => state !== 'left');
      assert.deepEqual(
        notGone.map(({ name, state }) => [name, state]),
        [[last.nodeName, 'alive']],
      );
      assert.deepEqual(
        [...observer.entries('table', 'net')].map(({ owner }) => owner),
        [last.nodeName],
      );
    },
  );
  await fc.assert(property, { numRuns: 100 });
});

// The daemon keeps the records of its former life for a minute. A node that joins later loses its peers' containers.
test('a node that finds no bootstrap address joins soon after one starts', async () => {
  const property = fc.property(fc.nat(90_000), async (lateMs) => {
    await using cluster = new SimulatedCluster(1, 'bytes');
    const { db } = await cluster.add(1);
    void db.bootstrap([cluster.addressOf(0).host]);
    await cluster.clock.advance(lateMs);
    const { db: other } = await cluster.add(0);
    assert.ok(await cluster.clock.until(() => other.peers().some(({ name }) => name === db.nodeName), 20_000));
  });
  await fc.assert(property, { numRuns: 20 });
});
