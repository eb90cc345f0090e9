import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dependentsFirst, tasksGone } from './remove.ts';

const waves = (needs: Record<string, string>) =>
  dependentsFirst(
    Object.entries(needs).map(([Name, on]) => ({
      Spec: { Name, ...(on && { Labels: { 'skein.stack.depends-on': on } }) },
    })),
  ).map((wave) => wave.map(({ Spec }) => Spec?.Name).join());

test('a service stops before those that it depends on', () => {
  assert.deepEqual(waves({ a: '', b: '' }), ['a,b']);
  assert.deepEqual(waves({ api: 'db,gone', db: '', other: '', web: 'api,db' }), ['other,web', 'api', 'db']);
  assert.deepEqual(waves({ a: 'b', b: 'a', c: 'a' }), ['c', 'a,b']);
});

test('a long wait for the tasks names their node once', async (t) => {
  let rounds = 0;
  t.mock.method(performance, 'now', () => rounds * 15_000);
  const tasks = () => (++rounds < 4 ? [{ NodeID: 'b', Status: { State: 'running' } }] : []);
  const nodes = ['a', 'b'].map((ID) => ({ ID, Description: { Hostname: `node-${ID}` }, Status: { State: 'down' } }));
  const warnings: string[] = [];
  const client = { list: async (path: string) => (path === '/nodes' ? nodes : tasks()) };
  await tasksGone({ client, stack: 'shop', reporter: { warn: (line: string) => warnings.push(line) } } as never);
  assert.deepEqual(warnings, ['Still waiting for tasks on node-b (down). Ctrl-C ends the wait, but not the removal']);
});
