import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { isRefusedBy } from '../containers/task-waits.ts';
import { TaskStatusSchema, UpdateStatusSchema } from './gen/types_pb.js';
import { setbackOf, storedWaits, waitsOf, withSuccessorWait } from './waits.ts';

const inWords = (err: string, message = '') => waitsOf(create(TaskStatusSchema, { err, message }));

test('the words of dockerd and of 0.5.0 have their kinds', () => {
  for (const [err, message, kinds] of [
    ['task: non-zero exit (1)', 'started', ''],
    ['', 'preparing: pulling nginx: 3MB of 70MB', 'step'],
    ['', 'started: it does not listen yet', 'not-listening-yet'],
    ['', 'started: it listens on 80/tcp only at localhost, not at 0.0.0.0', 'only-at-localhost'],
    ['not ready: it does not listen; waits for its successor: n2 is pulling', 'started', 'late successor'],
    ['runs on a new volume: the old data is on n1', 'started', 'new-volume'],
    ['volume data is on n1, so the task would miss data: change its constraints', '', 'data-elsewhere'],
  ] as const)
    assert.equal(
      inWords(err, message)
        .map(({ kind }) => kind)
        .join(' '),
      kinds,
    );
  const [unplaced] = inWords('no suitable node (insufficient resources on 2 nodes)');
  assert.deepEqual([isRefusedBy(unplaced, 'resources'), isRefusedBy(unplaced, 'platform')], [true, false]);
  const detail = 'volume data on n1 belongs to shop_db.1, and a second writer could destroy it: remove it';
  assert.deepEqual(inWords(detail), [{ kind: 'second-writer', service: 'shop_db', detail }]);
  const rollbackCause = 'update rolled back before it stopped a task: No such image';
  assert.deepEqual(setbackOf(create(UpdateStatusSchema, { message: `rollback completed: ${rollbackCause}` })), {
    rollbackCause,
    lackedSuccessor: true,
  });
});

test('a wait is over when a daemon of 0.5.0 has changed its words and kept the field', () => {
  const waits = storedWaits({ kind: 'step', detail: 'pulling' });
  assert.equal(waitsOf(create(TaskStatusSchema, { message: 'preparing: pulling', waits })).length, 1);
  assert.deepEqual(waitsOf(create(TaskStatusSchema, { message: 'started', waits })), []);
});

test("the wait for a successor comes and goes beside the task's own error", () => {
  const waiting = withSuccessorWait(withSuccessorWait(create(TaskStatusSchema, { err: 'own' }), 'one'), 'two');
  assert.equal(waiting.err, 'own; waits for its successor: two');
  assert.deepEqual(withSuccessorWait(waiting, undefined), create(TaskStatusSchema, { err: 'own' }));
});
