import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../base/index.ts';
import { joinTimeoutMs, Members, type MembersOptions } from './members.ts';

test('a new manager that does not become ready is removed after its time, and no other', async (context) => {
  let now = 0;
  context.mock.method(performance, 'now', () => now);
  let list = ['own', 'other', 'new'].map((nodeId) => ({ id: nodeId, nodeId, isLearner: nodeId === 'new' }));
  const heads: unknown[] = [];
  const remove = async (id: string) => {
    list = list.filter((member) => member.id !== id);
  };
  const members = new Members({
    nodeId: 'own',
    client: { members: async () => list, remove },
    peers: { heard: () => false },
    journal: () => ({ writeHead: async (head: unknown) => heads.push(head) }),
    logger: silentLogger(),
  } as unknown as MembersOptions);
  await members.refresh(context.signal);
  now = joinTimeoutMs - 1;
  await members.removeLate(context.signal);
  assert.deepEqual(heads, []);
  now += 1;
  await members.removeLate(context.signal);
  now += joinTimeoutMs;
  await members.removeLate(context.signal);
  assert.deepEqual(heads, [{ managers: ['own', 'other'] }]);
});
