import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Wait } from '../../../base/containers/task-waits.ts';
import { waitsOf } from '../../../base/swarmkit/waits.ts';
import { explainWait } from '../model/tasks.ts';
import { serviceSpec, TestCluster } from '../testing/cluster.ts';
import { MovingCluster } from '../testing/moving-cluster.ts';
import { constrain, withVolumes } from '../testing/volume-specs.ts';
import { expectsTask } from './expected-task.ts';

test('connections wait for the next task throughout a move', async () => {
  await using cluster = await MovingCluster.with(withVolumes('db', ['data'], { policy: 'wait' }));
  const { id } = cluster.store.view((tx) => tx.findByName('service', 'db')) ?? assert.fail();
  cluster.nodes.transferMs = 1_500;
  const [answers, kinds] = [new Set<boolean>(), new Set<string>()];
  cluster.store.watch(() => {
    answers.add(cluster.store.view((tx) => expectsTask(tx, id)));
    for (const { kind } of cluster.tasks(id).flatMap(({ status }) => waitsOf(status))) kinds.add(kind);
  });
  await cluster.startMove('n2');
  await cluster.until('the move ends', () => cluster.isQuiet, 50);
  assert.deepEqual([[...answers], kinds.has('volume-moving')], [[true], true]);
});

test('a pending task is expected only if its wait ends by itself', async () => {
  await using cluster = new TestCluster();
  const { id } = cluster.control.createService(serviceSpec('web', { change: constrain('node.id==none') }));
  cluster.run(100);
  const isExpected = (wait: Wait): boolean =>
    cluster.store.update((tx) => {
      explainWait(tx, tx.tasksByService(id)[0] ?? assert.fail(), 0, wait);
      return expectsTask(tx, id);
    });
  const kinds = ['volume-moving', 'predecessor', 'last-writer', 'lost-writer', 'data-node', 'unclear-copy'] as const;
  assert.deepEqual(
    kinds.filter((kind) => isExpected({ kind, detail: 'the same words' })),
    ['volume-moving', 'predecessor', 'last-writer'],
  );
  assert.equal(isExpected({ kind: 'no-node', refusals: [] }), false);
});
