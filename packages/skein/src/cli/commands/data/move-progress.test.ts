import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { VolumeMove } from '../../../base/engine-api/index.ts';
import { partOf } from '../../../base/testing.ts';
import { describeMove } from './move-progress.ts';

const move = { From: 'a', To: 'b', Phase: 'copying', Error: '', Bytes: 2e9, Copied: 3e9 } as const;
const line = (more: Partial<VolumeMove>, isTerminal = false): string =>
  describeMove(partOf<VolumeMove>({ ...move, ...more }), isTerminal);

test('the progress names the round, how far it is, and when the tasks are stopped', () => {
  const round = (number: number) => ({ Number: number, Copied: 5e6, Percent: 47 });
  assert.equal(line({ Round: round(1) }), 'round 1: copying 2GB from a to b, 25%');
  assert.equal(line({ Round: round(2) }, true), 'round 2: copying what has changed, 47%, 5MB sent');
  assert.equal(line({ Round: { Number: 2, Copied: 5e6 } }), 'round 2: copying what has changed');
  assert.equal(line({ Phase: 'stopping' }), 'stopping the tasks');
  assert.equal(
    line({ Phase: 'stopping', Round: round(3) }),
    'last round, the tasks are stopped: copying the rest, 25%',
  );
  assert.equal(line({ Phase: 'installing' }), 'switching to b');
});

test('the progress of an earlier leader has no percentage, because its bytes are those of all rounds', () => {
  assert.equal(line({}), 'copying 2GB from a to b');
});
