import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { errorText, silentLogger } from '../../../base/index.ts';
import { clonedId, contestedId } from '../../../base/swarmkit/clone.ts';
import { NodeSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { NodeDescriptionSchema, NodeStatus_State } from '../../../base/swarmkit/gen/types_pb.js';
import { TestClock } from '../../../base/time/testing-clock.ts';
import { openStore } from '../../store/index.ts';
import { Clones } from './clones.ts';

const { READY, DOWN, UNKNOWN } = NodeStatus_State;
const original = { hostId: 'original', address: '10.0.0.2' };
const copy = { hostId: 'copy', address: '10.0.0.3' };

function setUp(t: TestContext, hostId = original.hostId) {
  const [clock, logger] = [new TestClock(), silentLogger()];
  const store = openStore({ path: ':memory:', logger });
  t.after(() => store[Symbol.dispose]());
  const status = { state: READY, addr: original.address };
  store.update((tx) => tx.create('node', create(NodeSchema, { id: 'node', description: { hostId }, status })));
  const node = () => store.view((tx) => tx.get('node', 'node')) ?? assert.fail('no node');
  let clones = new Clones({ store, clock, logger, nodeId: 'leader' });
  t.after(() => clones.close());
  const ask = ({ hostId, address }: typeof original, { isClone = false, isConnected = true } = {}): string => {
    const request = { description: create(NodeDescriptionSchema, { hostId }), isClone };
    try {
      clones.admit(node(), { request, address, isConnected });
      return 'admitted';
    } catch (error) {
      if (errorText(error).includes(clonedId)) return 'clone';
      if (errorText(error).includes(contestedId)) return 'waits';
      throw error;
    }
  };
  const becomes = (state: NodeStatus_State): void =>
    void store.update((tx) => {
      const { status = assert.fail('no status') } = node();
      tx.update('node', { ...node(), status: { ...status, state } });
    });
  const beatAfter = async (ms: number): Promise<void> => {
    await clock.advanceAsync(ms);
    clones.heard('node');
  };
  const elect = (): void => {
    clones.close();
    becomes(UNKNOWN);
    clones = new Clones({ store, clock, logger, nodeId: 'leader' });
  };
  return { clock, ask, becomes, beatAfter, elect, named: () => node().status?.clones };
}

test('a second host is a clone once the first has sent a later heartbeat, and is named while it keeps asking', async (t) => {
  const { clock, ask, beatAfter, named } = setUp(t);
  assert.equal(ask(copy), 'waits');
  await beatAfter(10);
  assert.deepEqual([ask(copy), named()], ['waits', []]);
  await beatAfter(5_000);
  assert.deepEqual([ask(copy), named()], ['clone', [copy.address]]);
  assert.equal(ask(original), 'admitted');
  await clock.advanceAsync(30_000);
  assert.deepEqual(named(), []);
});

test('a new address, a restart, new hardware and an earlier release make no clone', (t) => {
  const { ask, becomes } = setUp(t);
  assert.equal(ask(original), 'admitted');
  assert.equal(ask({ ...original, address: '10.0.0.9' }), 'admitted');
  assert.equal(ask({ ...original, hostId: 'repaired' }, { isConnected: false }), 'admitted');
  assert.equal(ask({ hostId: '', address: '127.0.0.1' }, { isConnected: false }), 'admitted');
  assert.equal(ask(copy), 'waits');
  becomes(DOWN);
  assert.equal(ask(copy), 'admitted');
  assert.equal(setUp(t, '').ask(original), 'admitted');
});

test('a clone behind the same NAT address waits too', (t) => {
  assert.equal(setUp(t).ask({ ...copy, address: original.address }), 'waits');
});

test('a new leader waits for the original, and forgets a clone that has gone', async (t) => {
  const { clock, ask, elect, named } = setUp(t);
  assert.equal(ask(copy, { isClone: true }), 'clone');
  elect();
  assert.equal(ask({ hostId: 'third', address: '10.0.0.4' }, { isConnected: false }), 'waits');
  assert.deepEqual([ask(original, { isConnected: false }), named()], ['admitted', [copy.address]]);
  await clock.advanceAsync(30_000);
  assert.deepEqual(named(), []);
});

test('a clone replaces the original only when the user has removed its mark, and the original is down', (t) => {
  const { ask, becomes, named } = setUp(t);
  becomes(DOWN);
  assert.equal(ask(copy, { isClone: true }), 'clone');
  becomes(READY);
  assert.equal(ask(copy), 'waits');
  becomes(DOWN);
  assert.deepEqual([ask(copy), named()], ['admitted', []]);
});
